"""Turns a result into facts: a tree of texts with every member's value and type."""

import dataclasses
import inspect
import json
import pickle
import re
from collections.abc import Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import cache

import msgspec
import numpy as np
import pandas as pd
import yaml

import grail
from grail.errors import GrailError, Unsatisfied

PLAIN = (bool, int, float, str, bytes, type(None), list, tuple, dict, set, frozenset)
WRITERS = {"json": json.dumps, "msgspec": msgspec.json.encode, "yaml": yaml.safe_dump}

CALLED = {"as_dict", "to_frame", "columns", "held", "table"}
"""The methods that are read like attributes. Others may send, wait or draw."""

AMOUNTS = {"gets", "holds", "paid", "held", "wrote", "waiting"}
"""A new key in these mappings is another result. In others, it is a new member."""

RANDOM = re.compile(
    r"signed:\S+|bcrt1[\w.…]+|simulated:\w+|[0-9a-f]{64,}(:\d+)?|[0-9a-f]{4,}(\.\.|…)[0-9a-f]*"
    r"|[\d.]+ m?s\b"
)
"""Ids, addresses and durations inside texts. Keys are new in each run, and so are these."""

MACHINERY = {
    "session",
    "inner",
    "portal",
    "world",
    "labels",
    "fill",
    "market",
    "port",
    "tx",
    "handle",
}
"""Members that lead into the SDK's own objects."""


def attempt(call):
    """Return the call's facts, or a text for its error. What follows ` # ` is not compared."""
    try:
        return call()
    except Unsatisfied as error:
        return f"refused at line {error.line}"
    except GrailError as error:
        kinds = (kind.__name__ for kind in type(error).__mro__)
        return f"raises {' '.join(kinds).partition(' GrailError')[0]} # {error!s:.200}"
    except Exception as error:  # noqa: BLE001 -- it is an answer too
        return f"crashes with {type(error).__name__} # {error!s:.200}"


@cache
def _public_bases(kind):
    exported = {name: getattr(grail, name) for name in grail.__all__} | vars(grail.errors)
    names = [name for name, each in exported.items() if any(each is base for base in kind.__mro__)]
    bases = (*PLAIN, Mapping, Sequence, AbstractSet)
    return names + [base.__name__ for base in bases if issubclass(kind, base)]


def _scalar(value):
    if isinstance(value, float):
        return "0" if abs(value) < 1e-14 else f"{value:.9g}"
    if isinstance(value, bytes):
        return value.hex() if len(value) < 16 else "#"
    if isinstance(value, int) and not isinstance(value, bool):
        return int.__repr__(value) if abs(value) < 2**200 else "#"
    return RANDOM.sub("#", "".join(value) if isinstance(value, str) else str(value))


def facts_of(value, depth=3, name=""):
    """What a program can read of a value, down to `depth` objects. `name` is the member's."""
    kind = type(value)
    is_ours = kind.__module__.startswith("grail")
    facts = {f" is {base}": "yes" for base in _public_bases(kind)}
    if not is_ours:
        facts[" type"] = kind.__name__
    elif isinstance(value, PLAIN):
        failing = [each for each, write in WRITERS.items() if not _works(write, value)]
        facts[" type"] = f"a subclass, not for {' '.join(failing)}" if failing else "a subclass"
    if name in MACHINERY and is_ours:
        return facts
    if isinstance(value, pd.DataFrame):
        facts[".index"] = facts_of(value.index, 0)
        facts |= _items(value.items(), 0)
    elif isinstance(value, pd.Series | pd.Index | np.ndarray | pd.api.extensions.ExtensionArray):
        facts |= {".dtype": str(value.dtype), " values": _cells(value.tolist())}
    elif isinstance(value, Mapping):
        facts |= _items(value.items(), depth)
        facts |= {" length": str(len(value))} if name in AMOUNTS else {}
    elif isinstance(value, AbstractSet):
        facts[" values"] = ", ".join(sorted(map(_scalar, value)))
    elif isinstance(value, Sequence) and not isinstance(value, str | bytes):
        facts |= {" length": str(len(value))} | _items(enumerate(value), depth)
    elif isinstance(value, PLAIN) or not (is_ours or callable(value) or " at 0x" in repr(value)):
        facts[" value"] = _scalar(value)
    is_handle = any(hasattr(kind, each) for each in ("deploy", "mine", "positions"))
    if is_ours and depth and not is_handle:
        facts |= _members(value, depth - 1)
    return facts


def _cells(cells):
    return ", ".join(map(_scalar, cells)) if isinstance(cells, list) else _scalar(cells)


def _works(use, value):
    return attempt(lambda: (use(value), True)[1]) is True


def _items(pairs, depth):
    items = [(f"[{_scalar(key)}]", facts_of(each, depth, str(key))) for key, each in pairs]
    by_id = sorted((item for item in items if "#" in item[0]), key=str)
    named = {key: facts for key, facts in items if "#" not in key}
    return named | {f"{key}[{at}]": facts for at, (key, facts) in enumerate(by_id)}


def _members(value, depth):
    def read(name):
        member = getattr(value, name)
        if inspect.isroutine(member):
            return facts_of(member(), depth, name) if name in CALLED else "a method"
        return facts_of(member, depth, name)

    inherited = {name for base in PLAIN if isinstance(value, base) for name in dir(base)}
    listed = sorted({*dir(value), *object.__dir__(value)})  # a class may hide members that it has
    names = (name for name in listed if name[0] != "_" and name not in inherited)
    return {f".{name}": attempt(lambda name=name: read(name)) for name in names}


def with_copies(result):
    """The facts of a result, and of what `pickle` and `dataclasses` make of it."""
    facts = facts_of(result)
    facts[" pickled"] = attempt(lambda: facts_of(pickle.loads(pickle.dumps(result)), 1))
    if dataclasses.is_dataclass(result):
        names = (each.name for each in dataclasses.fields(result) if each.name[0] != "_")
        facts[" fields"] = {f".{name}": "yes" for name in names}
        facts[" replaced"] = attempt(lambda: facts_of(dataclasses.replace(result), 1))
    return facts
