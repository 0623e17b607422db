"""Calls through an interface, and `tx.deploy`.

`signatures` reads the author's classes, and `rules` has what tracing and concrete execution share:
see `traced.interfaces` and `plain.interfaces`. docs/internals/protocol.md, section 6, has the
facts.
"""
