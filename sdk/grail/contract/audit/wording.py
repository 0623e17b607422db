"""Sentences of reports that programs read in their released words, and people in plainer ones."""

from __future__ import annotations

from typing import Any, Self


class Reworded(str):
    """A string as attributes and JSON have it. Only a display shows `displayed` in its place."""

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


def drop_display_texts(data: Any) -> Any:
    """Return JSON data with plain strings, since serializers such as PyYAML reject a subclass."""
    if isinstance(data, dict):
        return {key: drop_display_texts(value) for key, value in data.items()}
    if isinstance(data, list):
        return list(map(drop_display_texts, data))
    return str(data) if isinstance(data, Reworded) else data
