"""Tells whether a class was edited between the deploy of an app and the load of its pickle.

A pickle names an imported class, and has no copy of it. Bytecode is the best evidence, since it is
what has run. But each version of Python has its own, so the syntax trees are compared too.
"""

from __future__ import annotations

import ast
import hashlib
import sys
from collections.abc import Iterable, Iterator, Mapping
from copy import deepcopy
from types import FunctionType
from typing import NamedTuple

from grail.calls.user_warnings import warn_once
from grail.contract.app_class.old_swaps import name_classes_without_partial
from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.circuits.compiler import compute_compiler_digest
from grail.contract.execution.plain.frozen import Code, Constants
from grail.contract.execution.plain.summary import ClassSummary
from grail.contract.reflection import source
from grail.contract.reflection.instructions import iter_code_objects
from grail.contract.reflection.missing_code import find_missing_code, list_missing_cells
from grail.contract.reflection.source_match import (
    get_first_line,
    list_functions_at,
    match_source,
    parse_text,
)
from grail.contract.reflection.source_text import STORED_SOURCE_PREFIX, unwrap_code
from grail.runtime.code_origin import (
    Origin,
    find_origin,
)

PYTHON_VERSION = sys.version_info[:2]

_HASHED_NAMES = {
    "grail.apps.batch.rules": {"args": "given"},
    "grail.apps.lending.bank": {"args": "given"},
}
"""The names that the hashes in pickles have for those in a shipped app's module.

A subclass's hashes cover its inherited invariants, so our own rename would look like an edit.
"""


class Rules(NamedTuple):
    """The class, constants and code hashes that rebuild a `PlainApp` in another process."""

    app: type[MainUtxo]
    constants: Constants
    code: bytes
    python: tuple[int, int] | None = None
    """The version that has compiled `code`. Pickles of 0.5.0 lack it."""
    syntax: bytes | None = None
    """Only pickles have it, and only if all functions have their source."""
    summary: ClassSummary | None = None
    """The summary of the deployed copy. Only pickles of 0.11.0 or later have it."""
    compiler: bytes | None = None
    """The hash of the SDK that has made `summary`, whose code part names the SDK's functions."""
    knows_whole_swaps: bool = False
    """False in pickles up to version 11, whose apps were deployed with partial swaps only."""


class RulesWarning(UserWarning):
    """An app that was rebuilt from its class may have other rules than it was deployed with."""


def hash_bytecode(code: Code) -> bytes:
    """Hash the bytecode of an app's functions, ignoring line numbers."""
    summaries = []
    for function in _list_hashed_functions(code):
        hashed_names = _get_hashed_names(function)
        for part in iter_code_objects(function.__code__):
            constants = [value for value in part.co_consts if isinstance(value, int | str | tuple)]
            names = tuple(hashed_names.get(name, name) for name in part.co_names)
            summaries.append((part.co_code, names, constants))
    return _hash_unordered(summaries)


def hash_syntax_trees(codes: Iterable[Code], *, omits_partial: bool = False) -> bytes | None:
    """Hash the functions' syntax trees, alike on all Python versions. None without source.

    With `omits_partial`, the hash is that of the same code without each swap's `partial=True`.
    """
    serialized_trees = []
    for code in codes:
        for function in filter(_is_portable, _list_hashed_functions(code)):
            running = unwrap_code(function.__code__)
            verified = match_source(running, code.texts[running.co_filename])
            if verified is None:
                return None
            # The hashes in pickles cover the first of several lambdas on a line.
            tree = list_functions_at(parse_text(verified.text), get_first_line(verified.tree))[0]
            if omits_partial:
                tree = _copy_without_partial(tree)
            serialized_trees.append(list(_serialize_syntax_tree(tree, _get_hashed_names(function))))
    return _hash_unordered(serialized_trees)


def _copy_without_partial[Tree: ast.AST](tree: Tree) -> Tree:
    tree = deepcopy(tree)  # `parse_text` caches the original
    for node in ast.walk(tree):
        match node:
            case ast.Call(func=ast.Attribute(attr="swap")):
                keywords = node.keywords
                node.keywords = [each for each in keywords if ast.unparse(each) != "partial=True"]
    return tree


def _list_hashed_functions(code: Code) -> list[FunctionType]:
    """Omit the invariants that an upgrade may add to a shipped app: they are not an edit."""
    return [function for function in code.functions if not hasattr(function, "follows_from")]


def _get_hashed_names(function: FunctionType) -> Mapping[str, str]:
    return _HASHED_NAMES.get(function.__module__, {})


def _is_portable(function: FunctionType) -> bool:
    """Return False for code that differs between versions, such as a dataclass's `__repr__`."""
    module = function.__globals__.get("__name__", "")
    file = function.__code__.co_filename
    is_generated = source.is_generated(function) or module.startswith("namedtuple_")
    return not is_generated and not source.is_foreign(module, file)


def _serialize_syntax_tree(node: object, hashed_names: Mapping[str, str]) -> Iterator[object]:
    """Yield a syntax tree without its empty parts, of which later versions of Python have more."""
    if isinstance(node, ast.Constant):
        if node.value != "":
            yield ascii(node.value)
    elif isinstance(node, ast.AST):
        yield type(node).__name__
        for name, part in ast.iter_fields(node):
            if tokens := list(_serialize_syntax_tree(part, hashed_names)):
                yield name, tokens
    elif isinstance(node, list):
        for child in node:
            yield from _serialize_syntax_tree(child, hashed_names)
    elif isinstance(node, str):
        yield hashed_names.get(node, node)
    elif node is not None:
        yield node


def _hash_unordered(parts: Iterable[object]) -> bytes:
    return hashlib.sha256("".join(sorted(map(repr, parts))).encode()).digest()


def is_comparable(saved: Rules, codes: Iterable[Code]) -> bool:
    """Return False if a difference of the hashes would say nothing about an edit."""
    functions = [function for code in codes for function in code.functions]
    if any(find_missing_code(function.__code__) for function in functions):
        return False  # a call of that function says so
    if saved.syntax is not None or saved.python == PYTHON_VERSION:
        return True
    return not all(
        function.__code__.co_filename.startswith(STORED_SOURCE_PREFIX)
        for function in filter(_is_portable, functions)
    )


def has_only_gained_partial(saved: Rules, codes: Iterable[Code]) -> bool:
    """Return whether the one edit since 0.16.0 is `partial=True`, which keeps the app's rules."""
    if saved.knows_whole_swaps or saved.syntax is None:
        return False
    return saved.syntax == hash_syntax_trees(codes, omits_partial=True)


def warn_if_swaps_became_whole(saved: Rules) -> None:
    """Warn if an app of 0.16.0 runs an imported class, whose swaps now have another rule."""
    if saved.knows_whole_swaps:
        return
    for name in name_classes_without_partial([saved.app]):
        message = (
            f"{name} was deployed when tx.swap accepted a partial sale, but here it must sell the "
            f"whole amount. Hint: add partial=True to each tx.swap of {name}, and load again"
        )
        warn_once(RulesWarning(message), stacklevel=4)


def warn_if_unchecked(saved: Rules, codes: Iterable[Code]) -> None:
    """Warn if an app runs cells that its hashes cannot confirm, since other code is missing."""
    functions = [function for code in codes for function in code.functions]
    has_cell = any(
        function.__module__ == "__main__"
        and find_missing_code(function.__code__) is None
        and not function.__code__.co_filename.startswith(STORED_SOURCE_PREFIX)
        for function in filter(_is_portable, functions)
    )
    if has_cell and (missing := list_missing_cells(functions)):
        message = (
            f"{saved.app.__name__} runs the code of your cells, which may have been edited after "
            f"its deploy. Hint: to check that, also run the cells of {', '.join(missing)}"
        )
        warn_once(RulesWarning(message), stacklevel=4)


def warn_if_edited(saved: Rules, current: Rules) -> bool:
    """Warn of rules whose bytecode differs, unless their syntax trees are the same.

    Bytecode also depends on the version of Python, and on which prints the SDK has guarded.
    Returns whether it has warned.
    """
    if find_origin(current.app.__module__) is Origin.SHIPPED_APP:
        return False  # users do not edit it, and an upgrade may only restate its invariants
    is_same_python = saved.python == current.python
    if saved.syntax is not None and saved.syntax == current.syntax:
        return False
    is_certain = is_same_python or None not in (saved.syntax, current.syntax)
    caveat = "" if is_certain else ", or pickled by another version of Python"
    message = (
        f"{current.app.__name__} was edited after it was deployed{caveat}: its new methods run here"
    )
    warn_once(RulesWarning(message), stacklevel=4)
    return True


def warn_if_summary_differs(saved: Rules, current: Rules, summary: ClassSummary) -> None:
    """Warn of what the hashes of bytecode miss: types, bases, and constants that are not saved."""
    if saved.summary is None or find_origin(saved.app.__module__) is Origin.SHIPPED_APP:
        return
    name = saved.app.__name__
    has_same_bytecode = (saved.python, saved.code) == (current.python, current.code)
    is_code_comparable = has_same_bytecode and saved.compiler == compute_compiler_digest()
    hint = "Hint: keep such a value in a field, or in a global int, str, list or dict"
    if changed := summary.list_changed_constants(saved.summary):
        message = (
            f"{name} was deployed with a different value of {', '.join(changed)}, which cannot be "
            f"restored: it runs here with the current value. {hint}"
        )
    elif is_code_comparable and saved.summary.code != summary.code:
        message = f"{name} was edited after it was deployed: its new code and types apply here"
    elif summary.unknown:
        message = (
            f"{name} reads {', '.join(summary.unknown)}, which cannot be compared with its value "
            f"at the deploy: the app may behave differently here. {hint}"
        )
    else:
        return
    warn_once(RulesWarning(message), stacklevel=4)
