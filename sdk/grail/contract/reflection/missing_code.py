"""Replaces the code of a loaded function whose file has neither source nor usable bytecode."""

from __future__ import annotations

import builtins
import inspect
import keyword
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from types import CellType, CodeType, FunctionType
from typing import Any, NamedTuple

from grail.contract.reflection.instructions import iter_code_objects, summarize_bytecode
from grail.contract.reflection.source_text import unwrap_code
from grail.errors import InvalidInput


class CodeHeader(NamedTuple):
    """What every version of Python says alike about a function's code. Pickles hold it."""

    qualname: str
    first_line: int
    parameters: str
    """As in a `def`, without defaults and annotations."""
    free_variables: tuple[str, ...]
    names: tuple[str, ...]
    """The globals and attributes that it uses."""


def format_parameters(code: Any) -> str:
    """Return the `parameters` of a `CodeHeader`, for a code object or its stored fields."""
    count = code.co_argcount + code.co_kwonlyargcount
    names = iter(code.co_varnames[count:])
    parts = list(code.co_varnames[: code.co_argcount])
    if code.co_posonlyargcount:
        parts.insert(code.co_posonlyargcount, "/")
    if code.co_flags & inspect.CO_VARARGS:
        parts.append(f"*{next(names)}")
    elif code.co_kwonlyargcount:
        parts.append("*")
    parts += code.co_varnames[code.co_argcount : count]
    if code.co_flags & inspect.CO_VARKEYWORDS:
        parts.append(f"**{next(names)}")
    return ", ".join(parts)


@dataclass(eq=False)
class MissingCode:
    """A constant of the placeholder's code. It runs the program's function of that name, if any."""

    header: CodeHeader
    is_rule: bool = False
    """Whether an app was built around the placeholder. Then the app must be built again."""

    def run(self, *args: object, **kwargs: object) -> object:
        """Call the program's code with the variables of the placeholder, which is the caller."""
        frame = sys._getframe(1)  # noqa: SLF001 -- a constant cannot refer to its function
        code = None if self.is_rule else adopt_program_code(self.header, frame.f_globals)
        if code is None:
            raise InvalidInput(
                f"{self.header.qualname} cannot run: its pickle has no source for it, and no "
                "bytecode of this Python",
                hint=f"run the cell that defines {self.header.qualname.partition('.')[0]}, and "
                "repeat this call",
            )
        cells = tuple(CellType(frame.f_locals.get(name)) for name in code.co_freevars)
        return FunctionType(code, frame.f_globals, None, None, cells)(*args, **kwargs)


def build_placeholder(header: CodeHeader) -> CodeType:
    """Return code with the header's parameters and free variables, which calls `MissingCode`."""
    positional, _, keywords = header.parameters.partition("*")
    arguments = [name for name in positional.split(", ") if name not in ("", "/")]
    others = [name for name in f"*{keywords}".split(", ") if name != "*"]
    arguments += [name if name.startswith("*") else f"{name}={name}" for name in others]
    # The lambda never runs. It names the variables, so that a new pickle stores them again.
    names = [name for name in header.names if name.isidentifier() and not keyword.iskeyword(name)]
    variables = [*header.free_variables, *(name for name in names if not hasattr(builtins, name))]
    text = (
        f"def outer({', '.join(header.free_variables)}):\n"
        f" def inner({header.parameters}):\n"
        f"  lambda: [{', '.join(variables)}]\n"
        f"  return 'missing'.run({', '.join(arguments)})\n"
    )
    _, _, code, *_ = iter_code_objects(compile(text, "<missing>", "exec", dont_inherit=True))
    return code.replace(
        co_name=header.qualname.rpartition(".")[2],
        co_qualname=header.qualname,
        co_firstlineno=header.first_line,
        co_consts=tuple(MissingCode(header) if c == "missing" else c for c in code.co_consts),
    )


def find_missing_code(code: CodeType) -> MissingCode | None:
    """Return the constant of a placeholder, or None for other code."""
    return next((each for each in code.co_consts if isinstance(each, MissingCode)), None)


def replace_placeholder(function: FunctionType) -> None:
    """Give a loaded function without code that of `__main__`, if its cell has run by now."""
    if missing := find_missing_code(function.__code__):
        code = adopt_program_code(missing.header, function.__globals__)
        function.__code__ = code or function.__code__


def list_missing_cells(functions: Iterable[FunctionType]) -> list[str]:
    """Return the names that `__main__` must define to replace the placeholders among these."""
    placeholders = filter(None, (find_missing_code(function.__code__) for function in functions))
    return sorted({each.header.qualname.partition(".")[0] for each in placeholders})


def adopt_program_code(header: CodeHeader, namespace: dict[str, Any]) -> CodeType | None:
    """Return the code that `__main__` has under a header's name, if there is exactly one.

    `namespace` has the loaded function's globals. It gets those that only this code reads.
    """
    program = vars(sys.modules["__main__"])
    if namespace.get("__name__") != "__main__":
        return None
    functions = _iter_functions([program.get(header.qualname.partition(".")[0])])
    codes = {
        code
        for function in functions
        for code in iter_code_objects(unwrap_code(function.__code__))
        if (code.co_qualname, code.co_freevars) == (header.qualname, header.free_variables)
        and find_missing_code(code) is None
    }
    if len(codes) > 1:  # such as a property's getter and setter
        codes = {code for code in codes if code.co_firstlineno == header.first_line}
    if len(codes) != 1:
        return None
    [code] = codes
    for name in program.keys() & summarize_bytecode(code).globals:
        namespace.setdefault(name, program[name])
    return code


def _iter_functions(values: Iterable[object]) -> Iterator[FunctionType]:
    """Yield the functions among these values, in their classes, and below their decorators."""
    pending = list(values)
    seen = set()
    for value in pending:  # the list grows meanwhile
        if value is None or id(value) in seen:
            continue
        seen.add(id(value))
        if isinstance(value, FunctionType):
            yield value
        if not isinstance(value, type):
            wrappers = "__wrapped__", "func", "function"
            pending += (inspect.getattr_static(value, name, None) for name in wrappers)
            if isinstance(value, property):
                pending += value.fget, value.fset
            elif isinstance(value, staticmethod | classmethod):
                pending.append(value.__func__)
        elif value.__module__ == "__main__":
            pending += vars(value).values()
