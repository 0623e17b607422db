"""Checks the names that people choose, and finds the known name that is nearest to a wrong one."""

from __future__ import annotations

import re
from collections.abc import Iterable

from grail.errors import InvalidInput
from grail.user_input.pasted_text import clean_pasted_text
from grail.user_input.short_repr import SHOWN

_LOOKALIKES = str.maketrans("01i", "oll")
_INVISIBLE_NAME_PARTS = ("FILLER", "VARIATION SELECTOR", "GRAPHEME JOINER", "VOWEL INHERENT")
"""Parts of the Unicode names of invisible characters that Python allows in identifiers."""
_EAST_ASIAN = {"LATIN", "CJK", "HIRAGANA", "KATAKANA", "HANGUL", "BOPOMOFO"}
"""Alphabets that may be mixed in one word. Their letters do not look alike."""


def class_name(name: str) -> str:
    """Check the name of an app's class. Raises `InvalidInput`.

    The app's author has chosen this name, and all users see it. With spaces or letters of other
    alphabets, it could look like the name of another app.
    """
    if name.isascii() and name.isidentifier():
        return name
    raise InvalidInput(
        f"the class of this app is called {name[:SHOWN]!a}, which can look like another app's name"
        f"{describe_non_ascii(name)}",
        hint="use only letters from A to Z, digits and underscores in the name",
    )


def describe_non_ascii(name: object) -> str:
    """Describe the first non-ASCII character by its Unicode name, for an error message.

    It is empty if all characters are ASCII. Without the Unicode name, people cannot tell a Latin
    letter from a Cyrillic one that looks the same.
    """
    import unicodedata

    for char in name if isinstance(name, str) else "":
        if not char.isascii():
            char_name = unicodedata.name(char, "an unnamed character")
            return f": {char!a} is {char_name}"
    return ""


def check_alphabet(name: str) -> None:
    """Raise `InvalidInput` for a Python identifier that can look like another one.

    All characters must be visible, and the letters of each word must belong to one alphabet.
    Alphabets may be combined as in Unicode's level "highly restrictive" (UTS 39).
    """
    import unicodedata

    for word in re.split(r"[_\d]+", name):
        first_alphabet = ""
        for char in word:
            char_name = unicodedata.name(char, "")
            alphabet = char_name.partition(" ")[0]
            if any(part in char_name for part in _INVISIBLE_NAME_PARTS):
                raise InvalidInput(
                    f"{name!a} has an invisible character: {char_name}",
                    hint="remove that character",
                )
            if char.isalpha():
                if (
                    first_alphabet
                    and {first_alphabet, alphabet} != {first_alphabet}
                    and not {first_alphabet, alphabet} <= _EAST_ASIAN
                ):
                    raise InvalidInput(
                        f"{name!a} can look like another name: {char!a} is {char_name}, but other "
                        f"letters of the word are {first_alphabet}",
                        hint="write each word in one alphabet",
                    )
                first_alphabet = first_alphabet or alphabet


def fold_lookalikes(name: str) -> str:
    """Map names that look alike to one text: lower case, 0 becomes o, and 1 and i become l."""
    return name.lower().translate(_LOOKALIKES)


def suggest_nearest_name(name: str, known: Iterable[str]) -> str:
    """The hint "did you mean ...?" with the most similar known name, or "" if none is similar."""
    import difflib

    by_lower = {candidate.lower(): candidate for candidate in known}
    matches = difflib.get_close_matches(clean_pasted_text(name).lower(), by_lower, n=1)
    return f"did you mean {by_lower[matches[0]]}?" if matches else ""
