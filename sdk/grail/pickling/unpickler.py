"""Loads any release's pickle, and migrates the classes and functions that cloudpickle stored.

`grail.dump` used cloudpickle's format up to 0.15.0. Such a file has bytecode, which runs only if
the file names this Python. Else the code comes from the source that an app's class carries.
"""

from __future__ import annotations

import io
import types
from collections.abc import Callable
from types import CellType, CodeType, FunctionType
from typing import Any, NamedTuple

from grail.contract.reflection.missing_code import CodeHeader, format_parameters
from grail.contract.reflection.source import unwrap_function
from grail.contract.reflection.source_text import Carried, CodeKey, Text
from grail.errors import InvalidInput
from grail.pickling import classes, functions
from grail.storage.pickles import RenamingUnpickler, load_code


def load_pickle(data: bytes) -> Any:
    """Load a trusted pickle of any release and any version of Python."""
    return _Unpickler(io.BytesIO(data)).load()


class ForeignCode(NamedTuple):
    """The arguments of a `CodeType` of an unknown Python. Even to create it can crash this one."""

    co_argcount: int
    co_posonlyargcount: int
    co_kwonlyargcount: int
    co_nlocals: int
    co_stacksize: int
    co_flags: int
    co_code: bytes
    co_consts: tuple[object, ...]
    co_names: tuple[str, ...]
    co_varnames: tuple[str, ...]
    co_filename: str
    co_name: str
    co_qualname: str
    co_firstlineno: int
    co_linetable: bytes
    co_exceptiontable: bytes
    co_freevars: tuple[str, ...]
    co_cellvars: tuple[str, ...]

    def list_names(self) -> list[str]:
        """Return the globals and attributes that it uses, also in the functions inside it."""
        inner = (each for each in self.co_consts if isinstance(each, ForeignCode))
        return [*self.co_names, *(name for code in inner for name in code.list_names())]


class _Unpickler(RenamingUnpickler):
    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file)
        self._sources = _CarriedSources()

    def find_class(self, module: str, name: str) -> Any:
        if "cloudpickle" in module:
            if name == "_make_function":
                return self._sources.make_function
            if name in _CLOUDPICKLE_FUNCTIONS:
                return _CLOUDPICKLE_FUNCTIONS[name]
        if module == "dataclasses" and name in _DATACLASS_PARTS:
            return _DATACLASS_PARTS[name]
        try:
            value = super().find_class(module, name)
        except InvalidInput:
            # The methods that Python has generated use its private names. They are generated anew.
            if module in ("dataclasses", "typing") and name.startswith("_"):
                return _Discarded
            raise
        if value is Carried:
            return self._sources.make_carried
        return _load_versioned_code if value is load_code else value


class _CarriedSources:
    """Gives functions their source. A pickle may have a function before its class, or after it."""

    def __init__(self) -> None:
        self._texts: dict[CodeKey, Text] = {}
        self._pending: list[tuple[FunctionType, ForeignCode]] = []

    def make_function(
        self,
        code: CodeType | ForeignCode,
        namespace: dict[str, Any],
        _name: None,
        _defaults: None,
        cells: tuple[CellType, ...] | None,
    ) -> FunctionType:
        if isinstance(code, CodeType):
            return FunctionType(code, namespace, None, None, cells)
        stored = functions.StoredCode(_read_header(code))
        function = functions.make_function(stored, namespace, cells or ())
        if not self._compile(function, code):
            self._pending.append((function, code))
        return function

    def make_carried(self, *arguments: Any) -> Carried:
        carried = Carried(*arguments)
        self._texts |= carried.known
        self._pending = [entry for entry in self._pending if not self._compile(*entry)]
        return carried

    def _compile(self, function: FunctionType, code: ForeignCode) -> bool:
        """Give a function the code of its source, and return whether there is one."""
        header = _read_header(code)
        own_text = self._texts.get((code.co_qualname, code.co_firstlineno, code.co_code))
        if own_text is not None:
            candidates = _list_candidates(header, own_text, code)
        else:
            # The text of a class also has its metrics and invariants, for which it has no keys.
            owner = code.co_qualname.rpartition(".")[0]
            texts = {t for key, t in self._texts.items() if key[0].rpartition(".")[0] == owner}
            candidates = [
                candidate
                for text in (texts if owner else ())
                for candidate in _list_candidates(header, text, code)
                if candidate.co_qualname == code.co_qualname
            ]
        if len(set(candidates)) != 1:  # a cell's versions, or lambdas on one line
            return False
        function.__code__ = candidates[0]
        return True


def _read_header(code: ForeignCode) -> CodeHeader:
    names = tuple(dict.fromkeys(code.list_names()))
    parameters = format_parameters(code)
    return CodeHeader(code.co_qualname, code.co_firstlineno, parameters, code.co_freevars, names)


def _list_candidates(header: CodeHeader, text: Text, code: ForeignCode) -> list[CodeType]:
    candidates = functions.list_candidates(header, functions.StoredSource(*text, code.co_flags))
    if len(candidates) > 1:
        return [each for each in candidates if _describe_lambda(each) == _describe_lambda(code)]
    return candidates


def _describe_lambda(code: CodeType | ForeignCode) -> object:
    """Return the columns of a lambda's first and last value, which tell it from its neighbours."""
    # The table of positions has had one format since Python 3.11, and reading it runs nothing.
    reader = _describe_lambda.__code__.replace(
        co_linetable=code.co_linetable, co_firstlineno=code.co_firstlineno
    )
    return min(
        ((line, start, end) for line, _, start, end in reader.co_positions() if end),
        key=lambda span: (span[0], span[1], -span[2]),
        default=None,
    )


def _load_versioned_code(
    python: tuple[int, int], _make: Callable[..., object], arguments: tuple[Any, ...]
) -> CodeType | ForeignCode:
    return CodeType(*arguments) if python == functions.PYTHON_VERSION else ForeignCode(*arguments)


def _get_builtin_type(name: str) -> object:
    if name == "CodeType":
        return ForeignCode
    return type if name == "ClassType" else getattr(types, name)


def _fill_function(function: FunctionType, state: tuple[dict[str, Any], dict[str, Any]]) -> None:
    attributes, slots = state
    closure = {}
    cells = slots.pop("__closure__") or ()
    for name, cell in zip(function.__code__.co_freevars, cells, strict=True):
        if cell != CellType():
            closure[name] = cell.cell_contents
    variables = slots.pop("__globals__")
    del slots["_cloudpickle_submodules"]
    functions.fill_function(
        function, functions.FunctionState(slots | attributes, variables, closure)
    )


def _make_class(
    metaclass: type, name: str, bases: tuple[Any, ...], namespace: dict[str, Any], *_: object
) -> type:
    return classes.make_class(metaclass, name, bases, namespace, None)


def _make_enum(
    bases: tuple[Any, ...],
    _name: str,
    qualname: str,
    values: dict[str, object],
    module: str,
    *_: object,
) -> type:
    return classes.make_enum(bases, values, classes.ClassIdentity(module, qualname), may_share=True)


def _fill_class(class_: type, state: tuple[dict[str, Any], object]) -> None:
    members, _ = state
    # From Python 3.14 on, cloudpickle stores a class's annotations only if they have been read.
    if "__annotations_cache__" in members:
        members["__annotations__"] = members.pop("__annotations_cache__")
    elif "_fields" in members and (constructor := unwrap_function(members.get("__new__"))):
        members.setdefault("__annotations__", constructor.__annotations__)
    classes.restore_members(class_, members)


class _Discarded:
    """Replaces a private name of another Python."""


class _StoredOptions:
    """Takes the slots of `dataclasses._DataclassParams`, of which later versions have more."""


_CLOUDPICKLE_FUNCTIONS: dict[str, object] = {
    "_builtin_type": _get_builtin_type,
    "_class_setstate": _fill_class,
    "_function_setstate": _fill_function,
    "_make_cell": CellType,
    "_make_empty_cell": CellType,
    "_make_skeleton_class": _make_class,
    "_make_skeleton_enum": _make_enum,
}

_DATACLASS_PARTS = {
    "Field": classes.StoredField,
    "_DataclassParams": _StoredOptions,
    "_MISSING_TYPE": classes.NoDefault,
    "_HAS_DEFAULT_FACTORY_CLASS": classes.NoDefault,
    "MISSING": classes.NO_DEFAULT,
}
