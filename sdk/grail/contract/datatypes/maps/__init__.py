"""Maps, sets, hashes and events of apps.

See docs/how-to/maps-and-events.md; docs/internals/protocol.md, section 15.
"""
