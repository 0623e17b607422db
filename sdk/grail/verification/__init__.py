"""`grail.verify`: proves an app's invariants for all inputs and any number of calls.

Start at `induction`, which is the proof. The author's code never runs on terms itself. The
`interpreter` reads its source, and raises `Unreadable` for each form, function and type that it
does not list. Two rules keep proofs true:

- The model of a method may allow calls that the app refuses, but never the reverse.
- The model of an invariant may be false where the invariant is true, but never the reverse.
"""
