"""Calls through an interface, and `tx.deploy`.

`signatures` reads the author's classes, and `rules` has what both ways to run a method share. These
ways are `traced.interfaces` and `plain.interfaces`. docs/protocol.md, section 6, has the facts.
"""
