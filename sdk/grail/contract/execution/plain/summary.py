"""`ClassSummary` answers whether a class has changed, without the compiler.

A summary covers all that the class's functions can reach by name. It ignores comments, line numbers
and the names of locals. Equal classes have equal summaries in every process.
"""

from __future__ import annotations

import inspect
import re
import sys
import typing
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from types import CodeType, FunctionType, ModuleType
from typing import Any, NamedTuple

from grail.contract.app_class.swaps import PARTIAL_SWAPS_MARK
from grail.contract.app_class.utxo_classes import Held
from grail.contract.datatypes.declarations.methods import is_action, is_invariant
from grail.contract.datatypes.declarations.metrics import MetricMethod
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.execution.debug import printing
from grail.contract.execution.plain.frozen import is_python_class
from grail.contract.execution.plain.value_hash import ValueHash, hash_parts
from grail.contract.reflection import source
from grail.contract.reflection.instructions import normalize, summarize_bytecode
from grail.contract.reflection.source_text import unwrap_code
from grail.contract.reflection.value_parts import is_definition, is_reserved
from grail.runtime.code_origin import SDK, Origin, find_module_origin, find_origin

Variable = tuple[str, object]

_REFLECTION = frozenset({"eval", "exec", "globals", "__import__"})
"""Built-in functions that reach globals which no code names."""

OPENED_FILES = "open()"
"""Is among a summary's unknown values if a function opens a file."""


class ClassSummary(NamedTuple):
    """A class's code with its types, and its constants. Pickles hold it.

    `==` compares only what is known. A cache asks `matches`, for which unknown counts as changed.
    """

    code: bytes
    """The hash of the functions, the base classes and all types, also those of the constants."""
    constants: tuple[tuple[str, bytes], ...]
    """The hash of the globals, attributes, closure variables and defaults of each name."""
    unknown: tuple[str, ...]
    """The names of the values whose state cannot be read."""
    has_unknown_code: bool
    """Whether one of those values can be called."""

    def matches(self, other: ClassSummary | None) -> bool:
        """Return whether both summaries certainly have the same code and constants."""
        return self == other and not self.unknown

    def list_changed_constants(self, other: ClassSummary) -> list[str]:
        """Return the names that both summaries have, with different values."""
        digests = dict(other.constants)
        return [name for name, digest in self.constants if digests.get(name, digest) != digest]


def summarize_class(app: type) -> ClassSummary:
    """Summarise a class as it is now, with the classes of the apps that it calls or deploys."""
    return _ClassWalk([app]).summarize([("", app)], app.__qualname__)


def summarize_without_bodies(app: type, functions: Collection[FunctionType]) -> ClassSummary:
    """As `summarize_class`, but take only the annotations of these functions."""
    return _PartialWalk(app, functions).summarize([("", app)], app.__qualname__)


def summarize_copy(
    roots: Iterable[Variable], types: object, texts: Mapping[str, str], classes: Iterable[type]
) -> ClassSummary:
    """Summarise the copies of `classes` that a simulation runs. `texts` has their source files.

    Like an app's id, the result ignores invariants and prints, with all that only they use. The
    names of the `types` stand for the annotations, which lead back to the original classes.
    """
    return _CopyWalk(classes, texts).summarize(roots, types)


class _Walk:
    """Describes each function and class once. They refer to each other by number."""

    def __init__(self, classes: Iterable[type]) -> None:
        self._modules = source.find_defining_modules(classes)
        self._definitions: list[object] = []
        self._numbers: dict[object, int] = {}
        self._hashes: dict[int, ValueHash] = {}
        self._constants: dict[str, list[bytes]] = {}
        self._unknown: set[str] = set()
        self._has_unknown_code = False
        self._used_names: set[str] = set()
        self._optional_members: list[Variable] = []
        """The attributes of modules and functions. Each counts once any function names it."""

    def summarize(self, roots: Iterable[Variable], types: object) -> ClassSummary:
        code = [types, self._add_variables(roots)]
        for definition in self._definitions:  # the list grows meanwhile
            code.append(self._describe(definition))
            if definition is self._definitions[-1]:
                code.append(self._add_variables(self._pop_used_members()))
        constants = [(name, hash_parts(digests)) for name, digests in self._constants.items()]
        return ClassSummary(
            hash_parts(code),
            tuple(sorted(constants)),
            tuple(sorted(self._unknown)),
            self._has_unknown_code,
        )

    def _pop_used_members(self) -> list[Variable]:
        members = self._optional_members
        self._optional_members = [member for member in members if member[0] not in self._used_names]
        return [member for member in members if member[0] in self._used_names]

    def _register(self, definition: object) -> int:
        if definition not in self._numbers:
            self._numbers[definition] = len(self._definitions)
            self._definitions.append(definition)
        return self._numbers[definition]

    def _hash_value(self, name: str, value: object) -> tuple[bytes, list[int]]:
        """Return the hash of a value's data, and the numbers of its types and functions."""
        if is_definition(value):
            return b"", [self._register(value)]
        if id(value) not in self._hashes:
            self._hashes[id(value)] = ValueHash(value, self._modules)
        hashed = self._hashes[id(value)]
        if hashed.unknown:
            self._unknown.add(name)
            self._has_unknown_code |= any(map(callable, hashed.unknown))
        return hashed.digest, list(map(self._register, hashed.definitions))

    def _add_variables(self, variables: Iterable[Variable]) -> object:
        """Add the data of variables to the constants, and return what belongs to the code."""
        code = []
        for name, value in variables:
            digest, numbers = self._hash_value(name, value)
            if digest:
                self._constants.setdefault(name, []).append(digest)
            if type(value) is str:  # it may be for `getattr`
                self._used_names.add(value)
            code.append((name, numbers))
        return code

    def _describe(self, definition: Any) -> object:
        if isinstance(definition, ModuleType):
            if source.is_user_module(definition.__name__, self._modules):
                self._optional_members += _list_attributes(definition)
            return definition.__name__
        module = definition.__module__
        is_authors = source.is_user_module(module, self._modules)
        if isinstance(definition, FunctionType):
            if is_authors:
                return self._describe_function(definition)
            if find_module_origin(module) is Origin.LIBRARY:  # it may wrap the author's function
                names = definition.__code__.co_freevars
                cells = [(name, source.resolve_name(definition, name)) for name in names]
                return module, definition.__qualname__, self._add_variables(cells)
        elif is_authors and isinstance(definition, type) and is_python_class(definition):
            return self._describe_class(definition)
        return module, definition.__name__

    def _describe_class(self, class_: type) -> object:
        members = [member for member in sorted(vars(class_).items()) if self._is_covered(*member)]
        bases = list(map(self._register, class_.__bases__))
        if source.is_user_module(type(class_).__module__, self._modules):
            members.append(("metaclass", type(class_)))
        order = list(vars(class_).get("_member_map_", ()))  # of an enum
        return bases, order, self._add_variables(members)

    def _is_covered(self, name: str, member: object) -> bool:
        """Return False for metrics, and for the records that Python and the SDK keep in a class."""
        if isinstance(member, MetricMethod):
            return False
        if name.startswith(("_grail_", "_abc_")):
            return type(member) is bool  # an option of the class
        if not is_reserved(name):
            return True
        function = source.unwrap_function(member)
        if function is None or name == "__repr__" or function.__name__ == "__annotate__":
            return False
        return source.is_user_module(function.__module__, self._modules)

    def _select_code(self, function: FunctionType) -> CodeType:
        return unwrap_code(function.__code__)

    def _describe_function(self, function: FunctionType) -> object:
        code = self._select_code(function)
        bytecode = summarize_bytecode(code)
        self._used_names.update(bytecode.names)
        self._used_names.update(text for text in bytecode.constants if type(text) is str)
        for name in _REFLECTION.intersection(bytecode.globals):
            self._unknown.add(f"{name}()")
            self._has_unknown_code = True
        if opens_files(function, code):
            self._unknown.add(OPENED_FILES)
        variables = [*_iter_variables(function, code), *_iter_defaults(function)]
        self._optional_members += _list_attributes(function)
        if bytecode.imports:
            imported = source.iter_imported_values(function, self._modules)
            variables.append((f"an import in {code.co_name}", list(imported)))
        return _hash_code(code), is_action(function), self._add_variables(variables)


class _ClassWalk(_Walk):
    """Walks the author's own classes, with their names, annotations and docstrings."""

    def _describe_class(self, class_: type) -> object:
        scope = getattr(sys.modules.get(class_.__module__), "__dict__", {})
        return class_.__name__, super()._describe_class(class_), self._describe_types(class_, scope)

    def _describe_function(self, function: FunctionType) -> object:
        if is_invariant(function):  # the data that it reads is no part of the app
            return _hash_code(self._select_code(function))
        types = self._describe_types(function, function.__globals__)
        texts = function.__code__.co_name, str(function.__doc__)
        return super()._describe_function(function), types, texts

    def _describe_types(self, annotated: object, scope: Mapping[str, object]) -> object:
        return [
            (name, self._hash_value(name, _resolve_annotation(hint, scope)))
            for name, hint in get_own_annotations(annotated).items()
        ]


class _PartialWalk(_ClassWalk):
    """Leaves out the code of some functions, and all that only this code reaches."""

    def __init__(self, app: type, skipped: Collection[FunctionType]) -> None:
        super().__init__([app])
        self._skipped = skipped

    def _describe_function(self, function: FunctionType) -> object:
        if function in self._skipped:
            return is_action(function), self._describe_types(function, function.__globals__)
        return super()._describe_function(function)


class _CopyWalk(_Walk):
    """Walks the classes that `ClassCopier` has made."""

    def __init__(self, classes: Iterable[type], texts: Mapping[str, str]) -> None:
        super().__init__(classes)
        self._texts = texts

    def _describe_class(self, class_: type) -> object:
        if issubclass(class_, Held):  # the original of a child's class, whose copy is a root
            return class_.__name__
        return super()._describe_class(class_)

    def _is_covered(self, name: str, member: object) -> bool:
        if name == PARTIAL_SWAPS_MARK:  # `PlainApp` adds it, if the class has a swap
            return False
        return super()._is_covered(name, member) and not is_invariant(
            source.unwrap_function(member)
        )

    def _select_code(self, function: FunctionType) -> CodeType:
        text = self._texts.get(function.__code__.co_filename, "")
        return printing.strip_debug_statements(function.__code__, text)


def opens_files(function: FunctionType, code: CodeType) -> bool:
    """Return whether code of a function names the built-in `open`, or IPython's wrapper of it."""
    is_named = "open" in summarize_bytecode(code).globals
    return is_named and inspect.unwrap(function.__globals__.get("open", open)) is open


@lru_cache(2048)
def _hash_code(code: CodeType) -> bytes:
    return hash_parts(normalize(code))


def _list_attributes(owner: ModuleType | FunctionType) -> list[Variable]:
    return [member for member in sorted(vars(owner).items()) if not is_reserved(member[0])]


def _iter_variables(function: FunctionType, code: CodeType) -> Iterator[Variable]:
    """Yield the globals and closure variables that code reads; of a module, the attributes."""
    bytecode = summarize_bytecode(code)
    for name in sorted({*bytecode.globals, *code.co_freevars}):
        value = source.resolve_name(function, name)
        if isinstance(value, ModuleType):
            for path in sorted({path for path in bytecode.paths if path[0] == name}):
                yield _follow_modules(value, path)
        elif value is not None:
            yield name, value


def _follow_modules(value: object, path: Sequence[str]) -> Variable:
    """Follow a path such as `package.config.FEE.numerator` as long as it leads through modules."""
    name = path[0]
    for attribute in path[1:]:
        if not isinstance(value, ModuleType) or find_origin(value.__name__) in SDK:
            break
        value = getattr(value, attribute, None)
        name += f".{attribute}"
    return name, value


def _iter_defaults(function: FunctionType) -> Iterator[Variable]:
    names = function.__code__.co_varnames[: function.__code__.co_argcount]
    yield from zip(reversed(names), reversed(function.__defaults__ or ()), strict=False)
    yield from (function.__kwdefaults__ or {}).items()


def _resolve_annotation(hint: object, scope: Mapping[str, object]) -> object:
    """Evaluate a quoted annotation, as `typing` would. `%autoreload` quotes all of a class's."""
    if (text := _get_quoted_text(hint)) is not None:
        try:
            hint = eval(_compile_annotation(text), {}, scope)  # noqa: S307 -- the author's own code
        except Exception:  # noqa: BLE001 -- it may name an inner class, which is a member anyway
            return text, _list_quoted_values(text, scope)
    quoted_values = _list_quoted_values(hint, scope)
    return (hint, quoted_values) if quoted_values else hint


def _get_quoted_text(hint: object) -> str | None:
    if isinstance(hint, typing.ForwardRef):
        return hint.__forward_arg__
    return hint if isinstance(hint, str) else None


def _list_quoted_values(hint: object, scope: Mapping[str, object]) -> list[object]:
    """Return the values of the names in an annotation's quotes, as in `list["shop.Order"]`."""
    values = []
    texts = set()
    parts = [hint]
    for part in parts:  # the list grows meanwhile
        if (text := _get_quoted_text(part)) is None:
            origin = typing.get_origin(part)
            if origin is typing.Annotated:  # its other arguments are data
                parts.append(typing.get_args(part)[0])
            elif origin is not typing.Literal:
                parts += typing.get_args(part)
        elif text not in texts:  # an alias may quote itself
            texts.add(text)
            paths = [name.split(".") for name in re.findall(r"[\w.]+", text)]
            named_values = [_follow_modules(scope.get(path[0]), path)[1] for path in paths]
            values += named_values
            parts += named_values
    return values


@lru_cache(1024)
def _compile_annotation(text: str) -> CodeType:
    return compile(text, "<annotation>", "eval")
