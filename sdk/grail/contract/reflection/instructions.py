"""Summarises what a function's bytecode uses, in the same terms on every version of Python.

Bytecode is there even where the source is not. Other modules ask `summarize_bytecode`, and read
none.
"""

from __future__ import annotations

import dis
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import pairwise
from types import CodeType, TracebackType
from typing import Any, NamedTuple

AttributePath = tuple[str, ...]
"""A variable and its attributes: `self.pool.fee` is ("self", "pool", "fee"), `f(tx)` has ("tx",).

It begins with "" if its first value is computed, or is a variable of an inner function.
"""

_GLOBAL_LOADS = ("LOAD_GLOBAL", "LOAD_NAME")
_VARIABLE_LOADS = ("LOAD_FAST", "LOAD_DEREF", "STORE_FAST_LOAD_FAST", *_GLOBAL_LOADS)
_WITHOUT_EFFECT = ("NOP", "EXTENDED_ARG")
_COMMON_LITERALS = ("None", "True", "False", "''", "-1")
"""Python 3.15 loads these with `LOAD_COMMON_CONSTANT`, and omits them from `co_consts`."""


class Import(NamedTuple):
    """An `import` statement. `module` begins with dots if it is relative."""

    module: str
    names: tuple[str, ...]


class BytecodeSummary(NamedTuple):
    """What some code uses, in the order of its instructions."""

    names: tuple[str, ...]
    """All globals, attributes and imports."""
    globals: tuple[str, ...]
    """The globals and built-ins that it reads. `self.fee` reads no global `fee`."""
    stored_globals: tuple[str, ...]
    cells: tuple[str, ...]
    """The variables that it reads, and shares with an inner or an outer function."""
    stored_cells: tuple[str, ...]
    paths: tuple[AttributePath, ...]
    constants: tuple[object, ...]
    imports: tuple[Import, ...]
    opnames: tuple[str, ...]

    @property
    def attributes(self) -> set[str]:
        """The attributes that it reads or assigns, of any object."""
        return {name for path in self.paths for name in path[1:]}

    @property
    def has_loop(self) -> bool:
        """Whether it has a `for`, a `while` or a comprehension."""
        return any("BACKWARD" in opname for opname in self.opnames)

    @property
    def has_handler(self) -> bool:
        """Whether it has a `try` or a `with`."""
        return "PUSH_EXC_INFO" in self.opnames


def iter_code_objects(code: CodeType) -> Iterator[CodeType]:
    """Yield a function's code, and the code of all functions inside it."""
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from iter_code_objects(constant)


@lru_cache(2048)
def summarize_bytecode(code: CodeType) -> BytecodeSummary:
    """Summarise a function's code, with that of the functions inside it."""
    combined = summarize_own_bytecode(code)
    for inner in (constant for constant in code.co_consts if isinstance(constant, CodeType)):
        part = summarize_bytecode(inner)
        local = {*inner.co_varnames, *inner.co_cellvars}
        paths = tuple(("", *path[1:]) if path[0] in local else path for path in part.paths)
        pairs = zip(combined, part._replace(paths=paths), strict=True)
        combined = BytecodeSummary._make((*first, *second) for first, second in pairs)
    return combined


@lru_cache(2048)
def summarize_own_bytecode(code: CodeType) -> BytecodeSummary:
    """Summarise a function's code, without that of the functions inside it."""
    instructions = [
        instruction
        for instruction in dis.get_instructions(code)
        if instruction.opname != "EXTENDED_ARG"
    ]

    def collect_operands(*opnames: str) -> tuple[str, ...]:
        return tuple(
            dict.fromkeys(
                instruction.argval for instruction in instructions if instruction.opname in opnames
            )
        )

    common_literals = [step.argval for step in instructions if _loads_common_literal(step)]
    return BytecodeSummary(
        names=code.co_names,
        globals=collect_operands(*_GLOBAL_LOADS),
        stored_globals=collect_operands("STORE_GLOBAL"),
        cells=collect_operands("LOAD_DEREF"),
        stored_cells=collect_operands("STORE_DEREF"),
        paths=tuple(
            dict.fromkeys(path for path in _iter_attribute_paths(instructions) if path != ("",))
        ),
        constants=(*code.co_consts, *collect_operands("LOAD_SMALL_INT"), *common_literals),
        imports=tuple(_iter_imports(instructions)),
        opnames=tuple(dict.fromkeys(instruction.opname for instruction in instructions)),
    )


def _loads_common_literal(instruction: dis.Instruction) -> bool:
    return instruction.opname == "LOAD_COMMON_CONSTANT" and instruction.argrepr in _COMMON_LITERALS


def _loads_constant(instruction: dis.Instruction) -> bool:
    return instruction.opname == "LOAD_CONST" or _loads_common_literal(instruction)


def find_first_strings(code: CodeType, method: str) -> Iterator[str]:
    """Yield each string literal that begins the arguments of a call of this method."""
    instructions = [
        instruction
        for instruction in dis.get_instructions(code)
        if instruction.opname != "EXTENDED_ARG"
    ]
    for load, argument in pairwise(instructions):
        is_method = load.opname == "LOAD_ATTR" and load.argval == method
        if is_method and _loads_constant(argument) and isinstance(argument.argval, str):
            yield argument.argval


def normalize(code: CodeType) -> list[object]:
    """Return what a function does, without its lines, its docstring and the names of its locals."""
    steps = [each for each in dis.get_instructions(code) if each.opname not in _WITHOUT_EFFECT]
    offsets = [each.offset for each in steps]
    parameters = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    normalized: list[object] = [parameters, code.co_argcount, code.co_freevars]
    for step in steps:
        operand: object = step.arg
        if step.opcode in dis.hasconst:
            constant = code.co_consts[step.arg or 0]
            operand = _normalize_constant(constant)
        elif step.opcode in dis.hasname:
            operand = step.argrepr
        elif step.opcode in dis.hasjrel:
            operand = bisect_left(offsets, step.argval)
        normalized.append((step.opname, operand))
    return normalized


def _normalize_constant(constant: object) -> object:
    if isinstance(constant, frozenset):  # the order of strings differs between processes
        return sorted(map(repr, constant))
    return normalize(constant) if isinstance(constant, CodeType) else repr(constant)


def list_operations(code: CodeType, *, positions: bool = True) -> list[object]:
    """Return a function's instructions, in a form that the rest of its module does not affect.

    Python compiles `math.isqrt(n)` differently if it sees the import, which a notebook does not.
    """
    bytecode: Any = dis.Bytecode(code)
    steps = [each for each in bytecode if each.opname not in (*_WITHOUT_EFFECT, "PUSH_NULL")]
    offsets = [each.offset for each in steps]
    operations: list[object] = [code.co_varnames, code.co_argcount, code.co_kwonlyargcount]
    operations.append(code.co_firstlineno if positions else None)
    for step in steps:
        operand = step.argval
        constant: Any = None
        if step.opcode in dis.hasconst:
            constant = code.co_consts[step.arg]
            is_code = isinstance(constant, CodeType)
            value = list_operations(constant, positions=positions) if is_code else constant
            operand = type(constant), repr(value) if isinstance(value, float) else value  # a NaN
        elif step.opcode in dis.hasjrel:
            operand = bisect_left(offsets, operand)
        name = step.opname.replace("_BORROW", "")
        end = step.positions.end_lineno, step.positions.end_col_offset
        # The positions of a global and of keywords' names also depend on the import.
        has_position = positions and name != "LOAD_GLOBAL" and type(constant) is not tuple
        operations.append((name, operand, end if has_position else None))
    for entry in bytecode.exception_entries:
        operations += [bisect_left(offsets, at) for at in (entry.start, entry.end, entry.target)]
    return operations


def is_at_raise(step: TracebackType) -> bool:
    """Return whether a step of a traceback stands at a `raise` or at a failed `assert`."""
    return step.tb_frame.f_code.co_code[step.tb_lasti] == dis.opmap["RAISE_VARARGS"]


def _iter_attribute_paths(instructions: Sequence[dis.Instruction]) -> Iterator[AttributePath]:
    path: AttributePath = ("",)
    for instruction in instructions:
        name = instruction.opname
        operand = instruction.argval
        if name == "LOAD_ATTR":
            path += (operand,)
        elif (name, operand) != ("COPY", 1):  # `self.n += 1` copies `self`
            yield (*path, operand) if name == "STORE_ATTR" else path
            path = ("", operand) if name == "LOAD_SUPER_ATTR" else ("",)
            # since Python 3.13, one step may have two variables
            if name.startswith(_VARIABLE_LOADS):
                *first, last = operand if isinstance(operand, tuple) else (operand,)
                yield from ((variable,) for variable in first if name.startswith("LOAD"))
                path = (last,)


def _iter_imports(instructions: Sequence[dis.Instruction]) -> Iterator[Import]:
    for level, names, instruction in zip(
        instructions, instructions[1:], instructions[2:], strict=False
    ):
        if instruction.opname == "IMPORT_NAME":
            dots = "." * level.argval if isinstance(level.argval, int) else ""
            yield Import(
                dots + instruction.argval, names.argval if type(names.argval) is tuple else ()
            )


def discards_comparison(code: CodeType) -> bool:
    """Return whether a function ignores the result of a comparison or of `not`."""
    variables = {path[0] for path in summarize_bytecode(code).paths}
    return any(
        test.opname in {"COMPARE_OP", "CONTAINS_OP", "UNARY_NOT"}
        and (
            use.opname == "POP_TOP" or (use.opname == "STORE_FAST" and use.argval not in variables)
        )
        for test, use in pairwise(dis.get_instructions(code))
    )


def has_assert(code: CodeType) -> bool:
    """Return whether a function's own code has an `assert` that can fail."""
    return any(
        step.opname == "LOAD_ASSERTION_ERROR"
        or (step.opname, step.argrepr) == ("LOAD_COMMON_CONSTANT", "AssertionError")
        for step in dis.get_instructions(code)
    )


def can_return_value(code: CodeType) -> bool:
    """Return whether a function's own code returns anything but the constant None."""
    for previous, step in pairwise(dis.get_instructions(code)):
        if step.opname == "RETURN_CONST" and step.argval is not None:
            return True
        follows_none = _loads_constant(previous) and previous.argval is None
        if step.opname == "RETURN_VALUE" and (step.is_jump_target or not follows_none):
            return True
    return False


def list_code_parts(code: CodeType) -> tuple[object, ...]:
    """Return what decides the behavior and the relative lines of code, wherever it is defined."""
    names = code.co_names, code.co_varnames, code.co_freevars
    signature = code.co_argcount, code.co_kwonlyargcount, code.co_flags
    tables = code.co_exceptiontable, code.co_linetable
    return code.co_code, code.co_consts, names, signature, tables
