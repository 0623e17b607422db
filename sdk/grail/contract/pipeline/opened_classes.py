"""Remembers that a class has compiled to a deployed app, so that opening it again needs no trace.

An entry has no rule. The rules come from the deployed description, whose hash is in the app's id.
The entry adds what only the class knows: source lines, result types, the reasons of free facts,
and which maps remove keys. It is written only if the compilation gave no warning, and if the
deployed description with these additions equals the compiled one.

Only the opening of an app reads an entry. A deploy and `verify_app` always compile.
"""

from __future__ import annotations

import warnings
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, fields, replace
from functools import partial
from typing import Any

from grail.contract.app_class import key_removal
from grail.contract.app_class.call import check_asserts
from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    get_app_fields,
    get_unused_token_names,
    refresh_class_caches,
)
from grail.contract.checks.function_values import list_local_types
from grail.contract.checks.size_limits import list_size_limits
from grail.contract.circuits.compiler import PACKAGE
from grail.contract.circuits.zkapp import TracedAction
from grail.contract.compiled.app_bytes import list_execution_paths
from grail.contract.compiled.cache_entry import CacheEntry
from grail.contract.compiled.description import Description
from grail.contract.compiled.description_checks.sales import attach_trades, find_declared_trades
from grail.contract.compiled.execution_paths import ExecutionPath, FailingPath
from grail.contract.datatypes.own_tokens import identity
from grail.contract.execution import app_cache, branches
from grail.contract.execution.plain.outline import describe_without_circuits
from grail.contract.pipeline.pooled_compiler import describe, describe_unless_warned
from grail.contract.pipeline.traced_app import hash_class
from grail.contract.reflection.dependencies import UnknownDependency
from grail.contract.reflection.source_text import read_file
from grail.errors import InvalidInput
from grail.runtime.code_origin import SDK, find_origin

_MUST_COMPILE: list[object] = []
"""The entry of a class that has a warning. It saves the silent compilation that finds this out."""

_Path = ExecutionPath | FailingPath


@dataclass(frozen=True)
class OpenedClass:
    """The cache entry for one version of a class and one vk."""

    family: Sequence[type[MainUtxo]]
    """The class, and then those that it calls or deploys."""
    files: Sequence[str]
    """Their files. An entry has the files' numbers, because a new kernel renames its cells."""
    entry: CacheEntry

    @classmethod
    def of(cls, app: type[MainUtxo], vk: bytes) -> OpenedClass | None:
        """Return None if anything is unknown on which the class's id or warnings may depend."""
        # Any other error is a bug in the class, which the compiler reports better.
        with suppress(Exception), warnings.catch_warnings(action="ignore"):
            check_asserts()
            layouts = _lay_out_family(app)
            versions = list(map(_describe_version, layouts))
            codes = sorted(
                (function.__code__ for layout in layouts for function in layout.code.reachable),
                key=lambda code: (code.co_qualname, code.co_firstlineno),
            )
            files = list(dict.fromkeys(code.co_filename for code in codes))
            lines = [
                (code.co_qualname, files.index(code.co_filename), list(code.co_lines()))
                for code in codes
            ]
            texts = list(map(read_file, files))
            options = str(PACKAGE), list_size_limits(), branches.list_search_options(app)
            entry = CacheEntry("opened", (vk, versions, lines, texts, options))
            return cls([layout.app for layout in layouts], files, entry)
        return None

    def load(self) -> Any:
        """Return the value for `restore`. It is empty if the class must compile, None if new."""
        return self.entry.load()

    def compile(self) -> Description | None:
        """Compile the class silently. Returns None if it has a warning. Raises `InvalidInput`."""
        description = describe_unless_warned(self.family[0])
        if description is None:
            self.entry.store(_MUST_COMPILE)
        return description

    def store(self, compiled: Description, deployed: Description) -> None:
        """Record that `compile` has just given the deployed app."""
        with suppress(ValueError):  # a rule is in an unknown file
            paths = {
                name: list(map(self._encode_path, method.paths))
                for name, method in compiled.methods.items()
            }
            if _strip_circuits(self._add_class_data(deployed, paths)) == _strip_circuits(compiled):
                free = {name: circuit.free for name, circuit in compiled.compiled.circuits.items()}
                removing = list(map(key_removal.list_removing_maps, self.family))
                self.entry.store([paths, free, removing])
                return
        self.entry.store(_MUST_COMPILE)

    def restore(self, value: Any, deployed: Description) -> Description:
        """Return the description that was given to `store` as the compiled one."""
        paths, free, removing = value
        circuits = {}
        for name, circuit in deployed.compiled.circuits.items():
            retrace = partial(_retrace, self.family[0], name)
            circuits[name] = replace(
                app_cache.with_cached_files(circuit, circuit.raw, retrace),
                free=tuple(map(tuple, free[name])),
            )
        for path in list_execution_paths(deployed):
            path.raw.is_own = True  # this user's compiler has written the same bytes
        for app, maps in zip(self.family, removing, strict=True):
            key_removal.restore_removing_maps(app, maps)
        compiled = replace(deployed.compiled, circuits=circuits)
        return replace(self._add_class_data(deployed, paths), compiled=compiled)

    def _encode_path(self, path: _Path) -> list[Any]:
        rules = [path] if isinstance(path, FailingPath) else path.claims
        lines = [(self._encode_file(rule.file), rule.line) for rule in rules]
        return [getattr(path, "answer_type", ""), lines]

    def _encode_file(self, file: str) -> int | str:
        is_in_sdk = file not in self.files and file.startswith(str(PACKAGE))
        return file if is_in_sdk or not file else self.files.index(file)

    def _add_class_data(self, deployed: Description, paths: Any) -> Description:
        """Add each execution path's source lines and result type, and the class's `Trades`."""

        def add_to_path(path: _Path, encoded: Any) -> _Path:
            answer_type, places = encoded
            lines = [
                (self.files[file] if isinstance(file, int) else file, line) for file, line in places
            ]
            if isinstance(path, FailingPath):
                [(file, line)] = lines
                return replace(path, file=file, line=line)
            return replace(app_cache.replace_source_lines(path, lines), answer_type=answer_type)

        methods = {
            name: replace(method, paths=tuple(map(add_to_path, method.paths, paths[name])))
            for name, method in deployed.methods.items()
        }
        # A deployed `Trades` lacks the options that no id covers, such as the fee.
        app = self.family[0]
        return attach_trades(replace(deployed, methods=methods), find_declared_trades(app), app)


def _lay_out_family(app: type[MainUtxo]) -> list[Layout]:
    """Return the layouts of a class and of all that it names. The compiler's hash covers ours."""
    family = [app]
    layouts = []
    for member in family:
        refresh_class_caches(member)
        layouts.append(layout := Layout(member))
        named = (
            *get_app_fields(member).values(),
            *find_child_classes(member),
            *layout.code.other_apps,
        )
        for other in dict.fromkeys(named):
            is_ours = find_origin(other.__module__) in SDK
            if issubclass(other, MainUtxo) and not is_ours and other not in family:
                family.append(other)
    return layouts


def _describe_version(layout: Layout) -> object:
    """Return a value that changes with each edit of a class. Raises `UnknownDependency`."""
    if identity.needs_trace(layout.code, get_unused_token_names(layout.app)):
        raise UnknownDependency("the name of the app's token")
    if (digest := hash_class(layout)) is None:
        raise UnknownDependency(layout.app.__name__)
    # The outline has the types as the compiler resolves them, whatever scope their names are in.
    key_removal.resolve_maps(layout, ())
    outline = describe_without_circuits(layout)
    return digest, outline, outline.maps, list_local_types(layout.code)


def _strip_circuits(description: Description) -> object:
    """Return all of a description but its circuits, which its vk stands for."""
    paths = [
        [getattr(path, field.name) for field in fields(path) if field.name != "raw"]
        for method in description.methods.values()
        for path in method.paths
    ]
    signatures = {name: replace(method, paths=()) for name, method in description.methods.items()}
    no_circuits: Any = None
    rest = replace(description, methods=signatures, compiled=no_circuits)
    return description.compiled.vk, paths, rest


def _retrace(app: type[MainUtxo], action: str) -> TracedAction:
    circuits = describe(app, warns=False).compiled.circuits
    if action not in circuits:
        raise InvalidInput(f"{action} has changed since it was compiled", hint="compile it again")
    return circuits[action].traced
