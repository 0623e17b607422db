"""Hashes all that decides the result of a check of one method, for checks that have no trace.

`sim.check()` adds a method's trace to each key of the method cache. A simulated deploy wants to
skip that trace, so its keys add what the method's own hash leaves out.
"""

from __future__ import annotations

import ast
import hashlib

from grail.contract.app_class.method_cache import MethodCache
from grail.contract.datatypes.declarations.app_code import AppCode
from grail.contract.execution.plain.summary import summarize_without_bodies
from grail.contract.reflection import source


def hash_method_context(code: AppCode, cache: MethodCache, method: str) -> bytes:
    """Hash a method's source, and the class without the code that only other methods run.

    The types of all methods count: one `U128` parameter changes how every method is traced.
    """
    functions = cache.methods[method].functions
    others = {function for each in cache.methods.values() for function in each.functions}
    summary = summarize_without_bodies(code.app, others.difference(functions))
    trees = [(source.parse_function(function), function in code.named) for function in functions]
    sources = [(tree and ast.dump(tree), is_named) for tree, is_named in trees]
    # Tracing and `SourceIndex` read these facts from the code of all methods.
    object_types = sorted({type(value).__qualname__ for value in code.objects})
    has_own_require = any(function.__name__ == "require" for function in code.functions)
    parts = summary, sources, code.has_enums, object_types, has_own_require
    return hashlib.sha256(repr(parts).encode()).digest()
