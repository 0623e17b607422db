"""An independent operator's folder, and the `grail operator` commands (docs/operators.md)."""
