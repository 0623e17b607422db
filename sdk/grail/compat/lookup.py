"""Looks up old names in the tables of this package, and warns of each use."""

from __future__ import annotations

import sys
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial, reduce
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec
from inspect import getattr_static, signature, unwrap
from types import FrameType, ModuleType
from typing import Any

from grail import errors
from grail.compat.modules import MODULES, SPLIT, TAUGHT
from grail.compat.names import ARGUMENTS, MEMBERS, MOVED, NAMES
from grail.compat.removed import REMOVED
from grail.runtime.old_names import old_members

Row = str | tuple[str, str]

_OURS = ("grail", "grail_devnet", "grail_enclave", "grail_host", "importlib")
_LOOKUP_BUILTINS = frozenset({"getattr", "hasattr"})


def find(name: str) -> ModuleSpec | None:
    """The import spec for an old module name, or None if `name` is not an old name."""
    package = any(old.startswith(f"{name}.") for old in (*MODULES, *SPLIT, *REMOVED))
    if package or name in MODULES or name in SPLIT or name in REMOVED or _has_rows(name):
        return ModuleSpec(name, _Loader(), is_package=package)
    return None


def _is_error_class(name: str) -> bool:
    value = vars(errors).get(name)
    return isinstance(value, type) and issubclass(value, errors.GrailError)


def name_in(module: str, name: str) -> object:
    """What `name` meant in `module`.

    Raises `ImportError` if the name was removed, and `AttributeError` if it never existed.
    """
    home = _home(module, name)
    if home is None:
        if find(f"{module}.{name}") is not None:
            return import_module(f"{module}.{name}")
        error = AttributeError(f"module {module!r} has no attribute {name!r}")
        if module == "grail" and _is_error_class(name):
            error.add_note(f"hint: write grail.errors.{name}")
        raise error
    target, advice = home
    # The import of an old module has already warned.
    is_silent = module in MODULES or f"{module}:{name}" in MOVED
    if (advice or not is_silent) and not _is_unpickling():
        warn(f"{module}.{name}", advice or target.replace(":", "."))
    return resolve(target)


def member_of(owner: type, name: str, instance: object, kind: type) -> object:
    """What the attribute `name` of `instance` meant, or of the class `kind` if that is None."""
    old = f"{owner.__name__}.{name}"
    if key := _key(MEMBERS, owner, name):
        target, advice = _parts(MEMBERS[key])
        warn(old, advice or f"{owner.__name__}.{target}")
        if ":" not in target:
            return reduce(getattr, target.split("."), kind if instance is None else instance)
        shim = resolve(target)
        return shim.__get__(instance, kind) if hasattr(shim, "__get__") else shim
    key = _key(REMOVED, owner, name)
    assert key, f"{old} has a hook, but no row"
    raise AttributeError(f"{old} was removed: {REMOVED[key]}")


def shim_for(
    new: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> Callable[..., Any] | None:
    """The function that makes this call of `new` in the old way. None if it never fitted."""
    keys = sorted(ARGUMENTS, key=lambda key: not key.endswith(new.__name__))  # imports less
    target, advice = next(ARGUMENTS[key] for key in keys if _plain(resolve(key)) is _plain(new))
    shim: Callable[..., Any] = resolve(target)
    try:
        signature(shim).bind(*args[isinstance(new, type) :], **kwargs)
    except TypeError:
        return None
    warn(f"this form of {new.__qualname__}()", advice)
    if isinstance(new, type):
        init = vars(new)["__init__"]
        return lambda made, /, *given, **named: init(made, **shim(*given, **named))
    return shim


def resolve(name: str) -> Any:
    """The object that `module:name` or `module:Class.member` means today, without a warning."""
    module, _, path = name.partition(":")
    first, *rest = path.split(".")
    home = _home(module, first)
    if home is None:
        raise AttributeError(f"module {module!r} has no attribute {first!r}")
    module, _, first = home[0].partition(":")
    return reduce(getattr_static, rest, getattr(sys.modules[module], first))


def warn(old: str, new: str) -> None:
    """Warn at the innermost line outside this project that `old` is an old name."""
    frame, level = sys._getframe(), 1  # noqa: SLF001 -- Python 3.11 has no `skip_file_prefixes`
    while frame.f_back and frame.f_globals.get("__name__", "").partition(".")[0] in _OURS:
        # `warnings` does not count the frames of the import system.
        level += "importlib._bootstrap" not in frame.f_code.co_filename
        frame = frame.f_back
    warnings.warn(f"{old} is deprecated: use {new}", DeprecationWarning, stacklevel=level)


def _is_unpickling() -> bool:
    """Whether a pickle, and not a program's own text, has the name that is being looked up.

    The unpickler is written in C, so it has no frame. It shows as a call in the program that
    reaches the import system, or a module's attribute, without one of Python's functions for that.
    """
    frame = sys._getframe()  # noqa: SLF001 -- `inspect.stack()` would read source files
    while frame.f_back and _is_lookup_frame(frame):
        frame = frame.f_back
    module = str(frame.f_globals.get("__name__"))
    if module in {"pickle", "importlib"}:
        return module == "pickle"
    from grail.contract.reflection.instructions import is_calling_other_than

    return is_calling_other_than(frame, _LOOKUP_BUILTINS)


def _is_lookup_frame(frame: FrameType) -> bool:
    module = frame.f_globals.get("__name__", "")
    return module in {__name__, old_members.__module__} or module.startswith("importlib._bootstrap")


def _parts(row: Row) -> tuple[str, str]:
    return (row, "") if isinstance(row, str) else row


def _plain(function: Any) -> Any:
    return unwrap(getattr(function, "__func__", function))


def _chain(module: str) -> Iterator[str]:
    """The names that a module has had since it was called `module`."""
    yield module
    while module in MODULES:
        module = _parts(MODULES[module])[0]
        yield module


def _has_rows(module: str) -> bool:
    """Whether names of this module have rows of their own."""
    keys = (key for key in (*NAMES, *REMOVED) if key.startswith(f"{module}:"))
    return module in SPLIT or any("." not in key.partition(":")[2] for key in keys)


def _home(module: str, name: str) -> tuple[str, str] | None:
    """Where `module:name` is today, and the advice if a row gives any or changes the name."""
    if module in REMOVED:
        raise ImportError(f"{module} was removed: {REMOVED[module]}", name=module)
    present = module not in MODULES and not isinstance(import_module(module), _OldModule)
    if present and name in vars(sys.modules[module]):
        return f"{module}:{name}", ""
    if (key := f"{module}:{name}") in REMOVED:
        raise ImportError(f"{module}.{name} was removed: {REMOVED[key]}", name=module)
    if key in MOVED:
        return _home(MOVED[key], name)
    if key in NAMES:
        target, advice = _parts(NAMES[key])
        home = _home(*target.split(":"))
        assert home, f"{key} leads to {target}, which does not exist"
        return home[0], advice or home[1] or home[0].replace(":", ".")
    moved = [_parts(MODULES[module])[0]] if module in MODULES else []
    return next(filter(None, (_home(m, name) for m in (*moved, *SPLIT.get(module, ())))), None)


def _key(table: Mapping[str, object], owner: type, name: str) -> str | None:
    """The key of the row for a member of `owner`, under any name that the class has had."""
    keys = (key for key in table if ":" in key and key.endswith(f".{name}"))
    return next((key for key in keys if resolve(key.rpartition(".")[0]) is owner), None)


class _OldModule(ModuleType):
    """An old module that is not simply another name of one of today's modules."""

    def __getattr__(self, name: str) -> object:
        if name == "__all__":
            return [each for each in dir(self) if not each.startswith("_")]
        if name == "__file__" and self.__name__ in MODULES:
            return import_module([*_chain(self.__name__)][-1]).__file__
        if name.startswith("__"):
            raise AttributeError(f"module {self.__name__!r} has no attribute {name!r}")
        return name_in(self.__name__, name)

    def __setattr__(self, name: str, value: object) -> None:
        """Change the name where it is today, so that a test's patch still takes effect."""
        submodule = sys.modules.get(f"{self.__name__}.{name}") is value
        if name.startswith("__") or submodule or not (home := _home(self.__name__, name)):
            super().__setattr__(name, value)
            return
        module, _, today = home[0].partition(":")
        undo = partial(setattr, sys.modules[module], today, resolve(home[0]))
        vars(self).setdefault("__undo__", {}).setdefault(name, []).append(undo)
        setattr(sys.modules[module], today, value)

    def __delattr__(self, name: str) -> None:
        """Undo the last change: `mock.patch` ends by deleting a name that the module lacked."""
        if undo := vars(self).get("__undo__", {}).get(name):
            undo.pop()()
        else:
            super().__delattr__(name)

    def __dir__(self) -> list[str]:
        names = set[str]()
        for module in _chain(self.__name__):
            names |= {key.partition(":")[2] for key in NAMES if key.startswith(f"{module}:")}
            for part in (module, *SPLIT.get(module, ())):
                names |= set(vars(import_module([*_chain(part)][-1])))
        return sorted(names)


class _Loader(Loader):
    """Loads a module by its old name."""

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _OldModule(spec.name)

    def exec_module(self, module: ModuleType) -> None:
        chain = [*_chain(module.__name__)]
        for name in chain:
            if name in REMOVED:
                raise ImportError(f"{chain[0]} was removed: {REMOVED[name]}", name=chain[0])
        if len(chain) == 1:
            return  # each of its names and modules warns by itself
        advice = (_parts(MODULES[name])[1] for name in chain[:-1])
        if chain[0] not in TAUGHT and not _is_unpickling():
            warn(chain[0], next(filter(None, advice), chain[-1]))
        if "__path__" not in vars(module) and not any(map(_has_rows, chain[:-1])):
            sys.modules[chain[0]] = import_module(chain[-1])
        _add_members(chain)


def _add_members(modules: Sequence[str]) -> None:
    """Give the classes of old modules their old members, so that they need no hook for them."""
    for key in (*MEMBERS, *REMOVED):
        owner, _, name = key.rpartition(".")
        if ":" in owner and owner.partition(":")[0] in modules:
            with suppress(ImportError):  # the whole class has been removed
                if getattr_static(kind := resolve(owner), name, None) is None:
                    old_members(name)(kind)
