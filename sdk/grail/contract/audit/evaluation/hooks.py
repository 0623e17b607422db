"""Inserts calls of hooks into a function's bytecode."""

from __future__ import annotations

import re
import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum, auto
from functools import lru_cache
from types import CodeType
from typing import Any, cast

from bytecode import BinaryOp, Bytecode, Instr


class Operation(Enum):
    """What a hook stands at."""

    # The hook gets a value, and returns its replacement.
    VALUE = auto()
    CALLEE = auto()
    ATTRIBUTE = auto()
    INVERT = auto()
    # The hook only observes a tuple of operands.
    EQUALITY = auto()
    ORDER = auto()
    IDENTITY = auto()
    MEMBERSHIP = auto()
    SUBSCRIPT = auto()
    ARITHMETIC = auto()
    TRUTH = auto()
    UNUSED_COMPARISON = auto()


@dataclass(frozen=True)
class HookSite:
    """An operation at a file and a line. `attribute` is the one that it reads or tests, if any."""

    operation: Operation
    line: tuple[str, int]
    attribute: str = ""


HookFactory = Callable[[HookSite], Callable[[Any], Any]]


class _OperatorHook:
    """Is called as `hook @ value`: a call has other instructions in each version of Python."""

    __slots__ = ("__matmul__",)  # Python finds an operator in a slot too, which saves a call

    def __init__(self, function: Callable[[Any], Any]) -> None:
        self.__matmul__ = function


_ATTRIBUTE_LOADS = frozenset({"LOAD_ATTR", "LOAD_METHOD"})
_COMPARISONS = frozenset({"COMPARE_OP", "IS_OP", "CONTAINS_OP"})
_CALLS = frozenset({"CALL", "CALL_KW", "CALL_FUNCTION_EX"})
_IS_NULL_BELOW_CALLEE = sys.version_info < (3, 13)
_TRUTH_TEST = re.compile(
    "UNARY_NOT|.*JUMP.*_IF_(TRUE|FALSE).*" if sys.version_info < (3, 13) else "TO_BOOL"
)


def insert_hooks(code: CodeType, make_hook: HookFactory, *, observes: bool) -> CodeType:
    """Return code that calls a hook at each site, as do the functions inside it."""
    return _bind_hooks(_build_template(code, code.co_filename, observes), make_hook)


def _bind_hooks(template: CodeType, make_hook: HookFactory) -> CodeType:
    def bind_constant(constant: object) -> object:
        if isinstance(constant, CodeType):
            return _bind_hooks(constant, make_hook)
        return _OperatorHook(make_hook(constant)) if isinstance(constant, HookSite) else constant

    return template.replace(co_consts=tuple(map(bind_constant, template.co_consts)))


@lru_cache(1024)
def _build_template(code: CodeType, file: str, observes: bool) -> CodeType:
    """Return code with a `HookSite` for each hook. Equal code objects may differ in their file."""
    bytecode = Bytecode.from_code(code)
    items: list[Any] = list(bytecode)
    rewritten = []
    previous = padding = Instr("NOP")
    for item, following in zip(items, [*items[1:], padding], strict=True):
        if not isinstance(item, Instr):  # a label, or the bounds of a `try`
            rewritten.append(item)
            continue
        if isinstance(item.arg, CodeType):
            item.arg = _build_template(item.arg, file, observes)
        line = file, item.lineno if isinstance(item.lineno, int) else code.co_firstlineno
        rewriter = _InstructionRewriter(item, previous, getattr(following, "name", ""), line)
        if observes:
            rewritten += rewriter.emit_observers()
        rewritten += rewriter.emit_replacement()
        if item.name != "COPY":  # `a and b` tests a copy of `a`
            previous = item
    bytecode[:] = rewritten
    return bytecode.to_code()


def _get_loaded_name(instruction: Instr) -> str:
    argument: Any = instruction.arg
    return str(argument[1] if isinstance(argument, tuple) else argument)


@dataclass
class _InstructionRewriter:
    instruction: Instr
    previous: Instr
    next_name: str
    line: tuple[str, int]

    def emit_observers(self) -> Iterator[Instr]:
        """Yield the instructions that show the operands to a hook, and leave the stack as it is."""
        name = self.instruction.name
        if operation := self._find_binary_operation():
            yield from self._emit_observer(operation, 2)
        if name in _COMPARISONS and self.next_name == "POP_TOP":
            yield from self._emit_observer(Operation.UNUSED_COMPARISON, 0)
        if _TRUTH_TEST.fullmatch(name) and self.previous.name not in _COMPARISONS:
            is_attribute = self.previous.name in _ATTRIBUTE_LOADS
            attribute = _get_loaded_name(self.previous) if is_attribute else ""
            yield from self._emit_observer(Operation.TRUTH, 1, attribute)

    def emit_replacement(self) -> Iterator[Instr]:
        """Yield the instruction, or its replacement, and the hook for its result."""
        name = self.instruction.name
        if name == "UNARY_INVERT":
            yield from self._emit_hook(Operation.INVERT)
        elif name == "LOAD_GLOBAL" or name in _ATTRIBUTE_LOADS:
            yield from self._emit_named_load()
        else:
            yield self.instruction
            is_subscript = self._find_binary_operation() is Operation.SUBSCRIPT
            is_variable = name == "LOAD_DEREF" or "LOAD_FAST" in name
            neighbor = self.previous.name if _IS_NULL_BELOW_CALLEE else self.next_name
            if is_variable and neighbor == "PUSH_NULL":
                yield from self._emit_callee_hook()
            elif is_subscript or name in _CALLS or name == "LOAD_DEREF":
                yield from self._emit_hook(Operation.VALUE)

    def _emit_named_load(self) -> Iterator[Instr]:
        instruction = self.instruction
        name = _get_loaded_name(instruction)
        # Such a load also pushes a null pointer for a call, which must not reach a hook.
        has_null_flag = isinstance(instruction.arg, tuple) and instruction.arg[0]
        prepares_call = has_null_flag or instruction.name == "LOAD_METHOD"
        if instruction.name == "LOAD_GLOBAL":
            yield self._build("LOAD_GLOBAL", (False, name))
            if not prepares_call:
                yield from self._emit_hook(Operation.VALUE)
        else:
            yield from self._emit_hook(Operation.ATTRIBUTE, name)
        if prepares_call:
            yield from self._emit_callee_hook()
            yield self._build("PUSH_NULL")
            if _IS_NULL_BELOW_CALLEE:
                yield self._build("SWAP", 2)

    def _emit_callee_hook(self) -> Iterator[Instr]:
        # In `curve.price(*args)`, Python 3.11 prepares the call when it loads `curve`.
        if self.next_name not in _ATTRIBUTE_LOADS:
            yield from self._emit_hook(Operation.CALLEE)

    def _find_binary_operation(self) -> Operation | None:
        argument = cast(Any, self.instruction.arg)
        match self.instruction.name:
            case "COMPARE_OP":
                return Operation.EQUALITY if argument.name[:2] in {"EQ", "NE"} else Operation.ORDER
            case "IS_OP":
                return Operation.IDENTITY
            case "CONTAINS_OP":
                return Operation.MEMBERSHIP
            case "BINARY_SUBSCR":
                return Operation.SUBSCRIPT
            case "BINARY_OP":
                is_subscript = BinaryOp(argument).name == "SUBSCR"  # since Python 3.14
                return Operation.SUBSCRIPT if is_subscript else Operation.ARITHMETIC
        return None

    def _emit_observer(
        self, operation: Operation, count: int, attribute: str = ""
    ) -> Iterator[Instr]:
        for _ in range(count):
            yield self._build("COPY", count)
        yield self._build("BUILD_TUPLE", count)
        yield from self._emit_hook(operation, attribute)
        yield self._build("POP_TOP")

    def _emit_hook(self, operation: Operation, attribute: str = "") -> Iterator[Instr]:
        yield self._build("LOAD_CONST", HookSite(operation, self.line, attribute))
        yield self._build("SWAP", 2)
        yield self._build("BINARY_OP", BinaryOp.MATRIX_MULTIPLY)

    def _build(self, name: str, *argument: Any) -> Instr:
        return Instr(name, *argument, location=self.instruction.location)
