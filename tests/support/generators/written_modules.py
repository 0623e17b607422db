"""Imports apps whose source a test has generated."""

import linecache
import sys
from itertools import count
from types import ModuleType

IMPORTS = """\
from dataclasses import dataclass, field
from enum import Enum, Flag
from typing import Annotated, NamedTuple
import grail
from grail import I64, U64, Bytes32, Guarded, Length, Map, MaxBytes, OracleKey, Owner, PooledApp
from grail import Price, PublicKey, Signed, Token, action
"""

_numbers = count()


def import_source(source: str) -> ModuleType:
    """Run source after the usual imports, as a module whose text the compiler can find."""
    module = ModuleType(f"generated{next(_numbers)}")
    file = f"{module.__name__}.py"
    text = IMPORTS + source
    linecache.cache[file] = (len(text), None, text.splitlines(keepends=True), file)
    sys.modules[module.__name__] = module
    exec(compile(text, file, "exec", dont_inherit=True), vars(module))
    return module
