"""Runs an app's methods on the wires of a circuit, for the compiler.

One run of a method, on one execution path:

- `call`: `TracedCall`, which the method gets as `tx`. Start here.
- `inputs`: reads facts, coins and arguments. `protocols`: the interfaces that provide them.
- `results`: what the method returns. `refusals`: the errors with which it rejects every call.

Its use of other apps:

- `other_apps`, `other_coins`: fields and arguments that name another app, or its coins.
- `callee_runs`: runs a callee's method in the caller's circuit. `changes`: what that leaves alone.
- `settling`: applies the callee's payments to the caller.
- `interfaces`: calls through an interface, `tx.deploy`, and external actions.

What becomes of a finished run:

- `path_actions`: an action of a `ZkApp`, which constrains the transaction's outputs.
- `path_data`: the execution path as data, for the app's description.
- `payments`: finds payments that cancel each other, for a warning.
"""
