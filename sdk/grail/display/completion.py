"""Tab completion in IPython for names that it cannot find itself, as after `app.state.`.

IPython sees only the declared type of a property, which does not have an app's fields. It also
reads each name in `dir()` that the class lacks, so a name that asks the network must not be there.
A `Renderable` offers such names with `_list_completions(path)`, which does no I/O. `path` is
the text between the variable and the name: `.`, `.state.` or `.gets[`.
"""

from __future__ import annotations

import re
from typing import Any

from grail.display import Renderable

_ATTRIBUTE_OR_KEY = re.compile(
    r"""(?<![\w.]) (?P<variable>\w+) (?P<path>(?:\.\w+)? (?:\.|\[["'])) (?P<prefix>\w*) $""",
    re.VERBOSE,
)
_PLAIN_KEY = re.compile(r"[\w ,./\[\]-]+")


class NameMatcher:
    """A matcher for IPython's completer. Its names are added to those of other matchers."""

    matcher_api_version = 2
    matcher_identifier = "grail"

    def __init__(self, shell: Any) -> None:
        self._shell = shell
        self.__qualname__ = type(self).__qualname__  # IPython expects a function

    def __call__(self, context: Any) -> dict[str, Any]:
        """Return the completions for the text before the cursor."""
        from IPython.core.completer import SimpleCompletion

        match = _ATTRIBUTE_OR_KEY.search(context.text_until_cursor)
        value = self._shell.user_ns.get(match["variable"]) if match else None
        if match is None or not isinstance(value, Renderable):
            return {"completions": []}
        path = match["path"].rstrip("\"'")
        is_key = path.endswith("[")
        completions = [
            SimpleCompletion(name, type="dict key" if is_key else "property")
            for name in value._list_completions(path)  # noqa: SLF001 -- public names belong to apps
            # Names come from an app's author, and Tab inserts them into the user's code.
            if name.startswith(match["prefix"])
            and (_PLAIN_KEY.fullmatch(name) if is_key else name.isidentifier())
        ]
        return {"completions": completions, "matched_fragment": match["prefix"], "suppress": is_key}


def install_matcher(shell: Any) -> None:
    """Add the matcher to an IPython shell, once. IPython before 8.6 lacks the API for it."""
    completer: Any = getattr(shell, "Completer", None)
    if not hasattr(completer, "suppress_competing_matchers"):
        return
    if not any(isinstance(matcher, NameMatcher) for matcher in completer.custom_matchers):
        completer.custom_matchers.append(NameMatcher(shell))
