"""Takes guards out of the packages, one at a time, and sees a test of the threat fail.

    python tests/scripts/guards.py [S24 ...]

`guards.txt` has a line for each: a threat, a function, and what it refuses there, which is the rule's
name, words of the error's text, or the function that is called to check. A threat's tests are those
with its id in their names.
"""

from __future__ import annotations

import ast
import inspect
import os
import pkgutil
import re
import subprocess
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from types import CodeType, FunctionType
from typing import Any

TESTS = Path(__file__).resolve().parents[1]


class _Pass(ast.NodeTransformer):
    """Puts `pass` in the place of each statement that refuses so."""

    def __init__(self, refusal: str) -> None:
        self.refusal, self.found = refusal, False

    def _passed(self, statement: Any) -> ast.stmt:
        done = statement.exc if isinstance(statement, ast.Raise) else statement.value
        done = done.value if isinstance(done, ast.Await) else done
        if not isinstance(done, ast.Call | ast.Tuple):
            return statement
        called = ast.unparse(done.func).rpartition(".")[2] if isinstance(done, ast.Call) else ""
        words = (str(node.value) for node in ast.walk(done) if isinstance(node, ast.Constant))
        if self.refusal != called and not any(self.refusal in word for word in words):
            return statement
        self.found = True
        return ast.copy_location(ast.Pass(), statement)

    visit_Raise = visit_Return = visit_Expr = _passed


def _codes(code: CodeType) -> Iterator[CodeType]:
    yield code
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from _codes(inner)


@contextmanager
def without(guard: str) -> Iterator[None]:
    """This process without a guard, as `guards.txt` names it. Raises `LookupError` if there is none.

    The function gets other code and stays the same object, so that whoever imported it has it too.
    """
    name, refusal = guard.split(" ", 1)
    function: Any = pkgutil.resolve_name(name)
    while not isinstance(function, FunctionType):
        around = ("__func__", "__wrapped__", "fget", "func", "check")  # of a property, a rule, ...
        function = next(getattr(function, each) for each in around if hasattr(function, each))
    function = inspect.unwrap(function)
    kept = function.__code__
    tree = ast.parse(Path(kept.co_filename).read_text())
    taking = _Pass(refusal)
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name == kept.co_name:
            first = min([node, *node.decorator_list], key=lambda each: each.lineno)
            if first.lineno == kept.co_firstlineno:
                taking.generic_visit(node)
    if not taking.found:
        raise LookupError(f"{name} refuses nothing with {refusal!r}")
    made = _codes(compile(tree, kept.co_filename, "exec", dont_inherit=True))
    place = kept.co_qualname, kept.co_firstlineno
    function.__code__ = next(c for c in made if (c.co_qualname, c.co_firstlineno) == place)
    try:
        yield
    finally:
        function.__code__ = kept


def guards(threats: Sequence[str] = ()) -> list[tuple[str, str]]:
    """The guards of these threats, or all, each after its threat."""
    lines = (TESTS / "guards.txt").read_text().splitlines()
    found = [(threat, guard) for threat, _, guard in (line.partition(" ") for line in lines)]
    return [(threat, guard) for threat, guard in found if not threats or threat in threats]


def run_tests_without(threat: str, guard: str, *, stops_early: bool = True) -> str:
    """Run the threat's tests without the guard, and return pytest's output."""
    files = [str(p) for p in sorted(TESTS.rglob("test_*.py")) if f"_{threat}_" in p.read_text()]
    chosen = ["-k", f"_{threat}_", "-m", "not devnet and not docs and not ext and not nightly"]
    done = subprocess.run(
        [
            sys.executable,
            "-m",
            "pytest",
            "-xq" if stops_early else "-q",
            "--tb=no",
            "-p",
            "no:cacheprovider",
            *chosen,
            *files,
        ],
        cwd=TESTS.parent,
        env={**os.environ, "WITHOUT": guard},  # tests/conftest.py takes it out
        capture_output=True,
        text=True,
        check=False,
        timeout=600,  # without a guard, a test may never end
    )
    failed = find_failed_test(done.stdout)
    if not failed and stops_early and "\nERROR " in done.stdout:  # a fixture has ended the run
        return run_tests_without(threat, guard, stops_early=False)
    return done.stdout


def find_failed_test(output: str) -> str:
    """The first test that has failed in pytest's output; empty when none has."""
    failed = re.search(r"^FAILED \S+::(\w+)", output, re.MULTILINE)
    return failed[1] if failed else ""


def main(threats: Sequence[str]) -> int:
    """Print for each guard which test notices that it is gone. 1 when none does."""
    wanted, missed = guards(threats), 0
    with ThreadPoolExecutor(2) as pool:
        found = pool.map(lambda one: find_failed_test(run_tests_without(*one)), wanted)
        for (threat, guard), test in zip(wanted, found, strict=True):
            print(f"{threat} {guard}: {test or 'NO TEST FAILS'}", flush=True)
            missed += not test
    return 1 if missed or not wanted else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
