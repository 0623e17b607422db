"""The data flow of one execution path: each operation, with its operands and its uses."""

from __future__ import annotations

import ast
from collections import ChainMap
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import Enum, auto
from types import FunctionType
from typing import Any


class Opcode(Enum):
    """What an operation does. The comments give its operands."""

    CONSTANT = auto()
    PARAMETER = auto()
    ATTRIBUTE = auto()  # owner
    ITEM = auto()  # container, key
    ARITHMETIC = auto()
    COMPARISON = auto()
    CALL = auto()  # the positional arguments, of a function that is not the author's
    STORE = auto()  # attribute or item, value
    BRANCH = auto()  # test
    RESULT = auto()  # what the method returns
    COLLECTION = auto()  # items
    FUNCTION = auto()  # bound arguments
    UNKNOWN = auto()


@dataclass(eq=False)
class Invocation:
    """One call of an author's function. `call_nodes` lead to it from the method."""

    function: FunctionType
    caller: Invocation | None = None
    call_nodes: tuple[ast.AST, ...] = ()
    variables: ChainMap[str, TracedOperation] = field(default_factory=ChainMap)
    values: dict[ast.AST, TracedOperation] = field(default_factory=dict)
    result: TracedOperation | None = None

    def locate(self, node: ast.AST) -> tuple[str, int]:
        """Return the file and the line of one of the function's nodes."""
        return self.function.__code__.co_filename, getattr(node, "lineno", 0)


@dataclass(eq=False, repr=False, slots=True)
class TracedOperation:
    """An operation and its result. Operations with the same `key` compute the same value.

    `name` is that of the attribute, the parameter, the callee, or the operator's class in `ast`.
    """

    opcode: Opcode
    name: str
    operands: tuple[TracedOperation, ...]
    keywords: dict[str, TracedOperation]
    key: int
    node: ast.AST
    invocation: Invocation
    constant: Any = None
    receiver: TracedOperation | None = None
    uses: list[TracedOperation] = field(default_factory=list)

    @property
    def line(self) -> tuple[str, int]:
        """The file and the line."""
        return self.invocation.locate(self.node)

    @property
    def operator(self) -> str:
        """The `name` of an operator. Empty for other operations, which the author names."""
        return self.name if self.opcode in (Opcode.ARITHMETIC, Opcode.COMPARISON) else ""

    @property
    def inputs(self) -> list[TracedOperation]:
        """The operands, the keyword arguments, and the object whose method is called."""
        return [*self.operands, *self.keywords.values(), *filter(None, [self.receiver])]

    @property
    def access_chain(self) -> list[TracedOperation]:
        """For `a.b[c]`, the operations `a.b[c]`, `a.b` and `a`."""
        chain = [self]
        while chain[-1].opcode in (Opcode.ATTRIBUTE, Opcode.ITEM):
            chain.append(chain[-1].operands[0])
        return chain

    @property
    def field_name(self) -> str:
        """The last attribute in the `access_chain`, or an empty string."""
        return next((op.name for op in self.access_chain if op.opcode is Opcode.ATTRIBUTE), "")

    def is_call(self, *names: str) -> bool:
        """Return whether this calls a function or a method with one of these names."""
        return self.opcode is Opcode.CALL and self.name in names

    def get_argument(self, position: int, name: str) -> TracedOperation | None:
        """Return an argument of a call."""
        return self.operands[position] if position < len(self.operands) else self.keywords.get(name)


BranchSite = tuple[ast.AST, ...]
"""The node of a test, after the calls that lead to it."""


@dataclass
class SourcePath:
    """The operations of one execution path, in order, and the side that it takes at each branch."""

    operations: list[TracedOperation] = field(default_factory=list)
    sides: dict[BranchSite, bool] = field(default_factory=dict)
    branches: dict[BranchSite, TracedOperation] = field(default_factory=dict)
    zeros: list[TracedOperation] = field(default_factory=list)
    """The values that a rule or a branch has shown to be 0."""


def collect_reachable(
    start: TracedOperation, list_neighbors: Callable[[TracedOperation], list[TracedOperation]]
) -> set[TracedOperation]:
    """Return an operation, its neighbors, their neighbors, and so on."""
    reached = set()
    pending = [start]
    while pending:
        if (operation := pending.pop()) not in reached:
            reached.add(operation)
            pending += list_neighbors(operation)
    return reached


def collect_inputs(operation: TracedOperation) -> set[TracedOperation]:
    """Return an operation, and all from which it is computed."""
    return collect_reachable(operation, lambda op: op.inputs)
