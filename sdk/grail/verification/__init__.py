"""`grail.verify`: proves an app's invariants for all inputs and any number of calls.

- `smt`: formulas over integers, and the queries to z3.
- `paths`, `numbers`, `values`, `loops`, `containers`: Python's values, made of terms.
- `stored`, `coins`, `maps`: what an app stores.
- `operators`, `functions`, `objects`, `trees`, `interpreter`: the Python that the model reads.
- `reach`: prints and copied classes, by which a simulation may differ from a circuit.
- `arguments`, `calls`, `steps`: one call, and what an invariant sees of it.
- `induction`: the proof. `samples`: the model's check against plain Python.
- `counterexamples`, `program`: calls that break an invariant. `report`: the verdicts.

The author's code never runs on terms itself. The interpreter reads its source, and raises
`Unreadable` for each form, function and type that it does not list. Two rules keep proofs true:

- The model of a method may allow calls that the app refuses, but never the reverse.
- The model of an invariant may be false where the invariant is true, but never the reverse.
"""
