"""Checks of a whole app class: its limits, its pitfalls, and that circuits and Python agree.

docs/internals/compiler.md says which check catches each kind of lost rule.

`review` runs the checks of a class that compiles. It warns of doubts, and returns the flaws.

Whether the running class is the one that its author sees:

- `edited_source`, `snapshots`: compare it with its files, also under `%autoreload`.
- `stale_cells`: compares it with a notebook's cells.

Whether each rule has an effect:

- `ignored_code`: hooks, decorators and methods that never run.
- `dead_rules`: rules that no call reaches. `constant_tests`: tests with one outcome.
- `ignored_results`: a helper's yes or no that nobody reads.
- `formatted_text`: comparisons and lookups with a string that only a message may use.
- `source_index`: what a name in an app's source stands for, and who calls a helper.
- `record_writes`, `shared_lists`: writes and aliases that stored state would lose.

Whether the circuits do what Python does:

- `same_meaning`: compares both on sample calls.
- `samples`, `draws`: generate these calls. `sample_runs`: runs one in both forms.
- `sample_coverage`: the branches and rules that they have reached.

Warnings about code that compiles, but probably is a mistake:

- `pitfalls`: issues the warnings that need a trace. `privacy`: arguments that the chain shows.
- `departures`, `constant_quotients`: rounding and elapsed blocks. `branch_advice`: unsafe `where`.
- `unsigned_differences`, `signed_targets`, `wrapping_differences`: differences that underflow.
- `sampled_underflows`: those that only sample calls show. `dead_handlers`: a futile `except`.
- `function_values`, `earlier_checks`, `inequalities`: what the source shows about such a value.

Limits and errors:

- `limits`: the protocol's limits. `size_limits`, `size_bounds`: the size of circuits.
- `budget`, `limit_forecast`, `removal_forecast`: keep the check at a simulated deploy quick.
- `survey`, `method_versions`: whether a large class needs more, and what an edit must repeat.
- `all_mistakes`: reports all of a class's errors at once.
- `python_version`: warns of a Python that is newer than the compiler's tests.
"""
