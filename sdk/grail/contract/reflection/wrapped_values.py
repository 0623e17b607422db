"""Passes the values of a function that has no source through a hook, by changing its bytecode."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from types import CodeType
from typing import Any, cast

from bytecode import BinaryOp, Bytecode, Instr

_PUSH_ONE_VALUE = frozenset({
    "BINARY_OP", "BINARY_SUBSCR", "BUILD_SET", "CALL", "CALL_FUNCTION_EX", "CALL_KW", "LOAD_ATTR",
    "LOAD_CONST", "LOAD_DEREF", "LOAD_FAST", "LOAD_FAST_BORROW", "LOAD_FAST_CHECK", "LOAD_GLOBAL",
    "STORE_FAST_LOAD_FAST",
})  # fmt: skip
_SET_METHODS = {"SET_ADD": "add", "SET_UPDATE": "update"}
_PUSH_TWO_VALUES = frozenset({"LOAD_FAST_LOAD_FAST", "LOAD_FAST_BORROW_LOAD_FAST_BORROW"})


class _Hook:
    """Is called as `hook @ value`: a call has other instructions in each version of Python."""

    def __init__(self, function: Callable[[Any], Any]) -> None:
        self._function = function

    def __matmul__(self, value: Any) -> Any:
        return self._function(value)


def instrument_values(code: CodeType, hook: Callable[[Any], Any]) -> CodeType:
    """Return code that uses `hook(value)` for each value that it loads or computes.

    The functions inside it do so too. `hook` must return Python's own objects, such as cells, as
    they are.
    """
    instructions = Bytecode.from_code(code)
    instructions[:] = [
        new for instruction in instructions for new in _instrument_instruction(instruction, hook)
    ]
    return instructions.to_code()


def _instrument_instruction(instruction: Any, hook: Callable[[Any], Any]) -> Iterator[Any]:
    if not isinstance(instruction, Instr):  # a label, or the bounds of a `try`
        yield instruction
        return
    name = instruction.name
    argument = instruction.arg
    position = instruction.location
    swap = Instr("SWAP", 2, location=position)
    apply = swap, Instr("BINARY_OP", BinaryOp.MATRIX_MULTIPLY, location=position)

    def emit_hook_call(function: Callable[[Any], Any]) -> tuple[Instr, ...]:
        return Instr("LOAD_CONST", cast("Any", _Hook(function)), location=position), *apply

    if method := _SET_METHODS.get(name):  # these refuse a subclass, which the hook may have made
        yield Instr("COPY", cast("int", argument) + 1, location=position)
        yield from emit_hook_call(lambda target: _Hook(getattr(target, method)))
        yield from (*apply, Instr("POP_TOP", location=position))
        return
    yield instruction
    call = emit_hook_call(hook)
    # With this flag the instruction prepares a call, and may leave a null pointer on the stack.
    is_callee = name != "LOAD_CONST" and isinstance(argument, tuple) and argument[0] is True
    if isinstance(argument, CodeType):
        instruction.arg = instrument_values(argument, hook)
    elif name in _PUSH_TWO_VALUES:
        yield from (*call, swap, *call, swap)
    elif name in _PUSH_ONE_VALUE and not is_callee:
        yield from call
