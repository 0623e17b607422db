"""An independent operator: his folder, and the verbs of `grail operator` (docs/operators.md)."""
