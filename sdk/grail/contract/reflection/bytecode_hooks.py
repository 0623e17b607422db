"""Inserts calls of hooks into a function's bytecode."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from enum import Enum, auto
from functools import lru_cache
from types import CodeType
from typing import Any, cast

from bytecode import BinaryOp, Bytecode, Instr


class HookedOperation(Enum):
    """What a hook stands at."""

    # The hook gets a value, and returns its replacement.
    VALUE = auto()
    CALLEE = auto()
    ATTRIBUTE = auto()
    INVERT = auto()
    # The hook gets a tuple of operands, and returns their replacements in reverse order.
    ESCAPE = auto()
    ARGUMENTS = auto()  # the callee is the last item, and has no replacement
    # The hook only observes a tuple of operands.
    EQUALITY = auto()
    ORDER = auto()
    IDENTITY = auto()
    MEMBERSHIP = auto()
    SUBSCRIPT = auto()
    ARITHMETIC = auto()
    TRUTH = auto()
    NONE_TEST = auto()
    UNUSED_COMPARISON = auto()


@dataclass(frozen=True)
class HookSite:
    """An operation at a file and a line. `attribute` is the one that it reads or tests, if any."""

    operation: HookedOperation
    line: tuple[str, int]
    attribute: str = ""


HookFactory = Callable[[HookSite], Callable[[Any], Any]]


class _OperatorHook:
    """Is called as `hook @ value`: a call has other instructions in each version of Python."""

    __slots__ = ("__matmul__",)  # Python finds an operator in a slot too, which saves a call

    def __init__(self, function: Callable[[Any], Any]) -> None:
        self.__matmul__ = function


_COMPARISONS = frozenset({"COMPARE_OP", "IS_OP", "CONTAINS_OP"})
_CALLS = frozenset({"CALL", "CALL_KW", "CALL_FUNCTION_EX"})
_SET_OPERATORS = frozenset({"AND", "OR", "XOR", "SUBTRACT"})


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
    previous = Instr("NOP")
    for index, item in enumerate(items):
        if not isinstance(item, Instr):  # a label, or the bounds of a `try`
            rewritten.append(item)
            continue
        if isinstance(item.arg, CodeType):
            item.arg = _build_template(item.arg, file, observes)
        line = file, item.lineno if isinstance(item.lineno, int) else code.co_firstlineno
        rewriter = _InstructionRewriter(item, previous, items[index + 1 : index + 3], line)
        if observes:
            rewritten += rewriter.emit_observers()
        rewritten += rewriter.emit_operand_hook()
        rewritten += rewriter.emit_replacement()
        if item.name != "COPY":  # `a and b` tests a copy of `a`
            previous = item
    bytecode[:] = rewritten
    return bytecode.to_code()


def _get_loaded_name(instruction: Instr) -> str:
    argument: Any = instruction.arg
    return str(argument[1] if isinstance(argument, tuple) else argument)


def _loads_none(instruction: Instr) -> bool:
    if instruction.name == "LOAD_COMMON_CONSTANT":  # None is one of these since Python 3.15
        return cast(Enum, instruction.arg).name == "CONSTANT_NONE"
    return instruction.name == "LOAD_CONST" and instruction.arg is None


@dataclass
class _InstructionRewriter:
    instruction: Instr
    previous: Instr
    following: list[Any]
    line: tuple[str, int]

    @property
    def next_name(self) -> str:
        """The name of the next instruction. It is empty before a label."""
        return getattr(self.following[0], "name", "") if self.following else ""

    def emit_observers(self) -> Iterator[Instr]:
        """Yield the instructions that show the operands to a hook, and leave the stack as it is."""
        name = self.instruction.name
        if operation := self._find_binary_operation():
            yield from self._emit_observer(operation, 2)
        if name in _COMPARISONS and self.next_name == "POP_TOP":
            yield from self._emit_observer(HookedOperation.UNUSED_COMPARISON, 0)
        if name == "TO_BOOL" and self.previous.name not in _COMPARISONS:
            is_attribute = self.previous.name == "LOAD_ATTR"
            attribute = _get_loaded_name(self.previous) if is_attribute else ""
            yield from self._emit_observer(HookedOperation.TRUTH, 1, attribute)
        if name == "LOAD_ATTR" and self._is_compared_with_none():
            attribute = _get_loaded_name(self.instruction)
            yield from self._emit_observer(HookedOperation.NONE_TEST, 1, attribute)
        elif operation is HookedOperation.SUBSCRIPT and self._is_compared_with_none():
            yield from self._emit_observer(HookedOperation.NONE_TEST, 2)

    def _is_compared_with_none(self) -> bool:
        if self.next_name and _loads_none(self.following[0]):
            return getattr(self.following[1], "name", "") in {"IS_OP", "COMPARE_OP"}
        return self.next_name.endswith("_NONE")

    def emit_operand_hook(self) -> Iterator[Instr]:
        """Yield the hook for operands that may reach code without hooks."""
        count = self._count_arguments()
        if count is not None:
            yield from self._emit_call_hooks(count)
        elif count := self._count_escaping_operands():
            yield self._build("BUILD_TUPLE", count)
            yield from self._emit_hook(HookedOperation.ESCAPE)
            yield self._build("UNPACK_SEQUENCE", count)

    def _emit_call_hooks(self, count: int) -> Iterator[Instr]:
        callee_depth = count + 2  # a null pointer or `self` is between the callee and its arguments
        yield self._build("COPY", callee_depth)
        yield from self._emit_hook(HookedOperation.CALLEE)
        yield self._build("SWAP", callee_depth + 1)
        yield self._build("POP_TOP")
        if count and self.instruction.name != "CALL_FUNCTION_EX":
            yield self._build("COPY", callee_depth)
            yield self._build("BUILD_TUPLE", count + 1)
            yield from self._emit_hook(HookedOperation.ARGUMENTS)
            yield self._build("UNPACK_SEQUENCE", count)

    def _count_arguments(self) -> int | None:
        """Return the number of stack items for arguments, if a call begins here."""
        call: Any = self.instruction
        match call.name:
            case "CALL":
                return int(call.arg)
            case "CALL_KW":  # the keywords' names are on the stack too
                return int(call.arg) + 1
            case "CALL_FUNCTION_EX":  # since Python 3.14, it always has an item for keywords
                return 1 + (call.arg & 1) if sys.version_info < (3, 14) else 2
        return None

    def _count_escaping_operands(self) -> int:
        argument = cast(int, self.instruction.arg)
        match self.instruction.name:
            case "BUILD_LIST" | "BUILD_TUPLE" | "BUILD_SET":
                return argument
            case "BUILD_MAP":
                return 2 * argument
            case "BUILD_CONST_KEY_MAP":
                return argument + 1
            case "LIST_APPEND" | "SET_ADD" | "STORE_GLOBAL":
                return 1
            case "YIELD_VALUE" if self.previous.name != "SEND":  # `yield from` needs them adjacent
                return 1
            case "MAP_ADD" | "STORE_ATTR":
                return 2
            case "BINARY_OP" if BinaryOp(argument).name.removeprefix("INPLACE_") in _SET_OPERATORS:
                return 2
            case "STORE_SUBSCR":
                return 3
        return 0

    def emit_replacement(self) -> Iterator[Instr]:
        """Yield the instruction, or its replacement, and the hook for its result."""
        name = self.instruction.name
        if name == "UNARY_INVERT":
            yield from self._emit_hook(HookedOperation.INVERT)
        elif self._is_guard_of_inlined_builtin():
            yield self.instruction
            yield self._build("POP_TOP")
            yield self._build("LOAD_CONST", False)
        elif name in {"LOAD_GLOBAL", "LOAD_ATTR"}:
            yield from self._emit_named_load()
        elif name == "LOAD_SUPER_ATTR":  # binds the method, so that `self` is not taken for it
            prepares_call, *rest = cast(Any, self.instruction.arg)
            yield self._build(name, (False, *rest))
            if prepares_call:
                yield self._build("PUSH_NULL")
        else:
            yield self.instruction
            is_subscript = self._find_binary_operation() is HookedOperation.SUBSCRIPT
            if is_subscript or name in _CALLS or name == "LOAD_DEREF":
                yield from self._emit_hook(HookedOperation.VALUE)

    def _is_guard_of_inlined_builtin(self) -> bool:
        """Whether this tests that a name such as `all` is still the builtin.

        If so, Python 3.14 runs `all(x for x in xs)` as a loop, in which no hook sees the call.
        """
        if self.instruction.name != "IS_OP" or self.previous.name != "LOAD_COMMON_CONSTANT":
            return False
        return cast(Enum, self.previous.arg).name.startswith("BUILTIN_")

    def _emit_named_load(self) -> Iterator[Instr]:
        instruction = self.instruction
        # Such a load also pushes a null pointer for a call, which must not reach a hook.
        prepares_call, name = cast(tuple[bool, str], instruction.arg)
        if instruction.name == "LOAD_GLOBAL":
            yield self._build("LOAD_GLOBAL", (False, name))
            if not prepares_call and name != "NotImplemented":  # no operator can return that
                yield from self._emit_hook(HookedOperation.VALUE)
        else:
            yield from self._emit_hook(HookedOperation.ATTRIBUTE, name)
        if prepares_call:
            yield self._build("PUSH_NULL")

    def _find_binary_operation(self) -> HookedOperation | None:
        argument = cast(Any, self.instruction.arg)
        match self.instruction.name:
            case "COMPARE_OP":
                return (
                    HookedOperation.EQUALITY
                    if argument.name[:2] in {"EQ", "NE"}
                    else HookedOperation.ORDER
                )
            case "IS_OP":
                return HookedOperation.IDENTITY
            case "CONTAINS_OP":
                return HookedOperation.MEMBERSHIP
            case "BINARY_SUBSCR":
                return HookedOperation.SUBSCRIPT
            case "BINARY_OP":
                is_subscript = BinaryOp(argument).name == "SUBSCR"  # since Python 3.14
                return HookedOperation.SUBSCRIPT if is_subscript else HookedOperation.ARITHMETIC
        return None

    def _emit_observer(
        self, operation: HookedOperation, count: int, attribute: str = ""
    ) -> Iterator[Instr]:
        for _ in range(count):
            yield self._build("COPY", count)
        yield self._build("BUILD_TUPLE", count)
        yield from self._emit_hook(operation, attribute)
        yield self._build("POP_TOP")

    def _emit_hook(self, operation: HookedOperation, attribute: str = "") -> Iterator[Instr]:
        yield self._build("LOAD_CONST", HookSite(operation, self.line, attribute))
        yield self._build("SWAP", 2)
        yield self._build("BINARY_OP", BinaryOp.MATRIX_MULTIPLY)

    def _build(self, name: str, *argument: Any) -> Instr:
        return Instr(name, *argument, location=self.instruction.location)
