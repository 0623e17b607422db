"""Reads the defaults of a dataclass's fields, also after cloudpickle has copied the class."""

from __future__ import annotations

from dataclasses import MISSING, Field


def is_missing(default: object) -> bool:
    """Return whether a field's `default` or `default_factory` is unset.

    cloudpickle copies `MISSING` with a notebook's dataclass, so `is MISSING` would be false.
    """
    return isinstance(default, type(MISSING))


def resolve_field_specifiers(class_: type) -> bool:
    """Replace each `field(..)` in a class's body by its default. Returns whether there was one."""
    specifiers = {name: value for name, value in vars(class_).items() if type(value) is Field}
    for name, specifier in specifiers.items():
        if callable(specifier.default_factory):
            setattr(class_, name, specifier.default_factory())
        elif is_missing(specifier.default):
            delattr(class_, name)
        else:
            setattr(class_, name, specifier.default)
    return bool(specifiers)
