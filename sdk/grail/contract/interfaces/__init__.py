"""Apps as values, calls through an interface, and `tx.deploy`.

`values` and `signatures` read the author's classes. `rules` has what both ways to run a method
share, and `traced` and `plain` are these ways. docs/protocol.md, section 6, has the facts.
"""
