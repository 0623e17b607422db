"""Blocking calls over async code: the event loop's thread, Ctrl-C, and unfinished payments."""
