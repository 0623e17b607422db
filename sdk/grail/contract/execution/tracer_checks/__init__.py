"""Watches a method while it runs, for code that would mean something else in a circuit.

A traced method gets placeholders instead of values. Code that notices the difference takes one
branch for all calls, and leaves no mark in the trace.

Code that inspects a placeholder:

- `watched_code`: finds type checks, `is`, clocks and randomness. Start here.
- `plain_dataclasses`: the dataclasses that have none of those, and so need no watching.
- `stand_ins`: mocks of those, with which a second trace shows whether their result matters.
- `caught_errors`: finds code that has caught one of the compiler's errors.
- `duck_typing`: finds code that has caught an `AttributeError` or a `TypeError`.
- `type_errors`, `python_values`, `unknown_results`: what real values would have done there.
- `observations`: records the values of tests and lookups, for checks of the whole class.

Code that depends on its process:

- `outside`: changes of containers outside the app. `set_order`: the order of a set.

Code that does not finish:

- `endless_loops`: loops that exceed their budget. `mistakes`: explains Python's own errors.
"""
