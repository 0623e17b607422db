"""Text for an output that may not be UTF-8, such as a pipe on Windows."""

import sys


def escape_for_stdout(text: str) -> str:
    """Replace the characters that stdout cannot encode with backslash escapes."""
    encoding = getattr(sys.stdout, "encoding", None) or "utf-8"
    return text.encode(encoding, "backslashreplace").decode(encoding)


def can_print(text: str) -> bool:
    """Return whether stdout can encode this text."""
    return escape_for_stdout(text) == text
