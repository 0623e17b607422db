"""Maps, sets, hashes and events of apps.

See docs/how-to/maps-and-events.md; docs/reference/protocol.md, section 15.
"""
