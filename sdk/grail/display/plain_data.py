"""Lets serializers write this SDK's subclasses of `str`, `int`, `float` and `dict` as plain data.

`json` does that by itself. PyYAML needs a representer. msgspec has no registry, and the only
subclasses of texts and numbers that it takes are enums, which it writes as their values.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from enum import Enum, EnumType
from importlib import import_module
from typing import TYPE_CHECKING, Any


def register_yaml_representer(kind: type, plain: Callable[[Any], object]) -> None:
    """If PyYAML is installed, let its dumpers write `kind` and its subclasses as `plain(value)`."""

    def represent_as_plain(dumper: Any, value: object) -> object:
        return dumper.represent_data(plain(value))

    with suppress(ImportError, AttributeError):  # a user's own module may be called yaml
        yaml = import_module("yaml")
        representers = yaml.representer.SafeRepresenter, yaml.representer.Representer
        for dumper in (*representers, yaml.SafeDumper, yaml.Dumper):
            dumper.yaml_multi_representers[kind] = represent_as_plain


def builtin(value: Any) -> Any:
    """Convert an instance of a subclass to an exact `str`, `int` or `float`."""
    return value.__getnewargs__()[0]


if TYPE_CHECKING:

    class PlainScalar:
        """The last base of a subclass of `str`, `int` or `float`, which must define `__new__`."""

else:

    class _WithoutMembers(EnumType):
        def __call__(cls, *args, **kwargs):  # noqa: ANN002, ANN003, ANN204
            return cls.__new_member__(cls, *args, **kwargs)  # `EnumType` keeps `__new__` there

    class PlainScalar(Enum, metaclass=_WithoutMembers):
        """An enum without fixed members, whose objects otherwise act as their builtin type."""

        __dir__ = object.__dir__

        def __repr__(self) -> str:
            return repr(builtin(self))

        def __str__(self) -> str:
            return str(builtin(self))

        def __format__(self, spec: str) -> str:
            return format(builtin(self), spec)

        def __reduce_ex__(self, _protocol: object) -> Any:
            return self.__reduce__()

    PlainScalar._value_, PlainScalar._name_ = property(builtin), property(str)

register_yaml_representer(PlainScalar, builtin)
