"""An independent operator's folder, and the `grail operator` commands.

See docs/how-to/run-an-operator.md.
"""
