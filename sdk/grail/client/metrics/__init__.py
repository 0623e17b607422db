"""An app's metrics: the numbers that its author declares for displays.

- `specs` reads a class's declarations, and `runner` runs them on one of an app's `moments`.
  `program` caches both.
- `evaluator` lists a moment's `values`, in the `units` of the app's tokens. They run when read,
  and know how far they are from their `limits`.
- `source` is what displays ask. `chain_source` implements it with `chain_state`;
  `grail.simulation.metrics` implements it for simulations.
- `holdings` adds a wallet's coins and map entries, and `changes` compares two moments.
- `handles` gives users `calls` of one metric, and `results` and `history`. A history has `steps`,
  and reports their `extremes`.
- `tables` and `charts` lay them out for a notebook.
"""
