"""Sentences of reports that programs read in their released words, and people in plainer ones."""

from __future__ import annotations

from copy import copy
from typing import Any, Self


class Reworded(str):
    """A released text with its `displayed` form, on its way to a report. Old pickles have it."""

    __slots__ = ("displayed",)

    displayed: str

    def __new__(cls, released: str, displayed: str) -> Self:
        """The result equals `released`."""
        text = super().__new__(cls, released)
        text.displayed = displayed
        return text

    def __reduce__(self) -> tuple[Any, ...]:
        return Reworded, (str(self), self.displayed)


def get_display_text(text: str) -> str:
    """Return the words that people read."""
    return text.displayed if isinstance(text, Reworded) else text


def fill_template(template: str, *parts: str) -> Reworded:
    """Return `template.format(*parts)` in both wordings."""
    displayed = get_display_text(template).format(*map(get_display_text, parts))
    return Reworded(template.format(*parts), displayed)


class ReportPart:
    """Base of a record inside a report, whose texts `PlainTexts` converts too."""


class PlainTexts:
    """Base of a report dataclass whose fields have plain strings: PyYAML rejects a subclass."""

    _display_texts: tuple[tuple[str, str], ...]

    def __post_init__(self) -> None:
        texts = dict(self._display_texts)
        values = _extract_display_texts(vars(self), texts)
        vars(self).update(values, _display_texts=tuple(texts.items()))

    def __setstate__(self, state: dict[str, Any]) -> None:
        vars(self).update(state)
        self.__post_init__()

    def _reword(self, text: str) -> str:
        """Return the words that people read for one of the report's texts."""
        return next((shown for released, shown in self._display_texts if released == text), text)


def _extract_display_texts(value: Any, texts: dict[str, str]) -> Any:
    """Return a value with plain strings, and add their displayed forms to `texts`."""
    if isinstance(value, Reworded):
        if value != value.displayed:
            texts[str(value)] = value.displayed
        return str(value)
    if type(value) is tuple:
        return tuple(_extract_display_texts(item, texts) for item in value)
    if type(value) is dict:
        return {key: _extract_display_texts(item, texts) for key, item in value.items()}
    if isinstance(value, ReportPart):
        part = copy(value)
        vars(part).update(_extract_display_texts(vars(value), texts))
        return part
    return value
