"""Lists the compiler variants with which earlier releases may have compiled a class."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from enum import IntFlag
from itertools import combinations, product

from grail.contract.app_class.interfaces.signatures import find_child_classes
from grail.contract.app_class.utxo_classes import Pooled, collect_app_code, get_app_fields
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.datatypes.declarations.methods import read_docstring
from grail.contract.edition import Correction, Edition, Variant, list_distinct_editions
from grail.contract.execution import syntax
from grail.contract.reflection.instructions import summarize_bytecode
from grail.contract.reflection.source_text import list_definitions
from grail.errors import InvalidInput

_MAX_FLAG_CLASSES = 3
"""Each subset of up to this many `IntFlag` classes is tried. Each costs one compilation."""


def list_compilers(app: type[Pooled], deployed_by: int | None = None) -> Iterator[Variant]:
    """Yield each earlier edition, the newest first, in the variants that may affect this class.

    If the edition `deployed_by` is known, only that one is yielded; none if it compiles as today's.
    Today's edition is yielded too, in the variants that edits and reloads can cause.
    """
    editions = list_distinct_editions()
    if deployed_by is not None:
        # An edition that is not listed gives the results of the next one.
        editions = [edition for edition in editions if edition >= deployed_by][-1:]
    codes = _collect_code(app)
    enums = dict.fromkeys(enum for code in codes for enum in code.enums)
    flags = [enum for enum in enums if issubclass(enum, IntFlag)]
    may_test_enums = any(map(_may_test_enum, codes))
    is_reordered = any(map(_is_reordered, {app, *(code.app for code in codes)}))
    for edition in editions:
        orders = [True, False] if is_reordered and edition <= Edition.SIXTH else [False]
        subsets = _list_subsets(flags) if edition is Edition.SIXTH else []
        for uses_pickled_order, forked_flags in product(orders, [(), *subsets]):
            variant = Variant(edition, forked_flags, uses_pickled_order=uses_pickled_order)
            yield variant
            if may_test_enums and edition < Correction.CAUGHT_ERRORS.since:
                yield variant._replace(drops_enum_tests=True)
    if any(map(_may_fail_source_checks, codes)):
        for edition in editions if deployed_by and editions else (Edition.CURRENT, *editions):
            yield Variant(edition, checks_source=False)
    for inherits in (True, False):
        if any(_changes_docstrings(code, inherits=inherits) for code in codes):
            yield Variant(Edition.CURRENT, inherits_docstrings=inherits)


def _changes_docstrings(code: AppCode, *, inherits: bool) -> bool:
    return any(
        read_docstring(code.app, function, inherits=inherits)
        != read_docstring(code.app, function, inherits=None)
        for function in code.functions
    )


def _may_fail_source_checks(code: AppCode) -> bool:
    """Return whether a class has a syntax error, or an `is` or a type check that is watched."""
    summaries = (summarize_bytecode(function.__code__) for function in code.functions)
    return any(syntax.find_errors(code)) or any(
        "IS_OP" in bytecode.opnames or {"isinstance", "type", "hasattr"} & {*bytecode.globals}
        for bytecode in summaries
    )


def _collect_code(app: type[Pooled]) -> list[AppCode]:
    """Return the code of a class, and of the callees and children that its id covers."""
    classes = [app]
    codes = []
    for app_class in classes:
        with suppress(InvalidInput):  # an earlier release may have accepted the class
            codes.append(collect_app_code(app_class))
            others = dict.fromkeys(
                [*get_app_fields(app_class).values(), *find_child_classes(app_class)]
            )
            classes += [other for other in others if other not in classes]
    return codes


def _is_reordered(app: type) -> bool:
    """Return whether cloudpickle has sorted the attributes of a class, or of one of its bases."""
    return any(list(own) != list(vars(base)) for base, own in list_definitions(app))


def _may_test_enum(code: AppCode) -> bool:
    summaries = (summarize_bytecode(function.__code__) for function in code.functions)
    return code.has_enums and any(
        "CONTAINS_OP" in bytecode.opnames
        or "contains" in bytecode.names
        or "__contains__" in bytecode.names
        for bytecode in summaries
    )


def _list_subsets(flags: list[type[IntFlag]]) -> list[tuple[type, ...]]:
    """Return the sets of flags that may have been simulated before, the most likely first."""
    if len(flags) > _MAX_FLAG_CLASSES:
        return [tuple(flags), *combinations(flags, 1)]
    return [subset for size in range(len(flags), 0, -1) for subset in combinations(flags, size)]
