"""Runs z3. Each query is an SMT-LIB script, solved in a new process with a step limit."""

from __future__ import annotations

import re
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from functools import cache, lru_cache
from importlib import metadata
from pathlib import Path
from typing import NamedTuple

from grail import browser
from grail.errors import Unavailable
from grail.verification.smt import terms as t
from grail.verification.smt.quantifiers import loop_facts
from grail.verification.smt.terms import Term

STEPS = 200_000
"""The solver's steps for one try, with an effort of 1."""

SECONDS = 10
"""The CPU time after which such a try is ended, because z3 does not count all its work."""

SMALL = 1 << 16
"""A loose query lacks the limits above this. They slow the solver, and few proofs need them."""

_START_FAILURES = {1, 126, 127, 0xC0000135}
"""Exit codes of a program that cannot start. The last one is that of a missing DLL."""

_TACTIC = "(then simplify propagate-values solve-eqs smt)"
_INSTALL = 'install the extra: pip install "grail-pro[verify]"'


class SolverAnswer(NamedTuple):
    """Whether facts contradict each other; or values for which they hold; or neither."""

    is_impossible: bool = False
    example: Mapping[Term, int] | None = None


@cache
def find_z3() -> Path:
    """Return the path of z3. Raises `Unavailable`."""
    browser.reject_in_browser("grail.verify", "search for bugs with the class's audit()")
    try:
        files = metadata.files("z3-solver") or []
    except metadata.PackageNotFoundError:
        files = []
    for path in (Path(file.locate()) for file in files if file.name in {"z3", "z3.exe"}):
        if path.is_file():
            return path
    raise Unavailable("grail.verify needs the package z3-solver", hint=_INSTALL)


@lru_cache(1024)
def _run_z3(text: str, seconds: int) -> str:
    """Run z3 on a query, and return its output."""
    # `subprocess.run` ends the solver at Ctrl-C. The CPU limit ends it if Python is killed.
    if sys.platform == "win32":  # it has no `ulimit`, so z3 limits its own wall time
        command = [str(find_z3()), "-in", "-memory:2048", f"-T:{seconds}"]
    else:
        script = f'ulimit -c 0; ulimit -t {seconds}; exec "$0" -in -memory:2048'
        command = ["/bin/sh", "-c", script, str(find_z3())]
    process = subprocess.run(
        command, input=text, capture_output=True, encoding="utf-8", errors="replace", check=False
    )
    if process.returncode in _START_FAILURES and not process.stdout:
        raise Unavailable(
            f"the solver does not start: {process.stderr.strip():.200}", hint=_INSTALL
        )
    return process.stdout if process.returncode >= 0 else ""


def _format_number(value: float) -> str:
    return str(value) if value >= 0 else f"(- {-value})"


def _with_function_facts(facts: Sequence[Term]) -> list[Term]:
    known = dict.fromkeys(facts)
    pending = facts
    while pending:
        new_facts: list[Term] = []
        for term in t.walk(pending, t.is_no_loop):
            if term.op == "apply" and term.data.facts:
                fact = term.data.facts(term, *term.args)
                if fact not in known:
                    new_facts.append(fact)
        known |= dict.fromkeys(new_facts)
        pending = new_facts  # these may apply further functions
    return list(known)


def _format_query(
    facts: Sequence[Term], names: dict[Term, str], *, is_loose: bool
) -> Iterator[str]:
    """Yield a query. It has none of the author's names, so they cannot change its meaning."""
    functions: dict[object, str] = {}
    for term in t.walk(facts, t.is_no_loop):
        op = term.op
        sort = "Bool" if term.op in t.CONDITIONS else "Int"
        assert not term.free
        if op in {"int", "bool"}:
            names[term] = _format_number(term.data) if op == "int" else str(term.data).lower()
            continue
        name = f"t{len(names)}"
        names[term] = name
        args = [names[operand] for operand in term.args] if t.is_no_loop(term) else []
        if op in {"//", "%"} and term.args[1].op == "int" and term.args[1].data > 0:
            op = "div" if op == "//" else "mod"
        is_unknown = not args or op in {"apply", "//", "root"}
        head = op
        if args and is_unknown:
            key = (term.data or op, len(args))
            if key not in functions:
                functions[key] = f"f{len(functions)}"
                yield f"(declare-fun {functions[key]} ({' Int' * len(args)}) Int)"
            head = functions[key]
        if args:
            yield f"(define-fun {name} () {sort} ({head} {' '.join(args)}))"
        else:
            yield f"(declare-const {name} {sort})"
        if op == "//":
            a, b = args
            product = f"(* {name} {args[1]})"
            yield f"(assert (=> (> {b} 0) (and (<= {product} {a}) (< {a} (+ {product} {b})))))"
            yield f"(assert (=> (< {b} 0) (and (>= {product} {a}) (> {a} (+ {product} {b})))))"
            yield f"(assert (=> (and (>= {a} 0) (>= {b} 0)) (>= {name} 0)))"
        elif op == "root":
            [a] = args
            square = f"(* {name} {name})"
            yield f"(assert (and (>= {name} 0) (<= {a} (+ {square} {name} {name}))))"
            yield f"(assert (=> (>= {a} 0) (<= {square} {a})))"
        elif is_unknown:
            for sign, limit in (">=", term.low), ("<=", term.high):
                if abs(limit) < (SMALL if is_loose else t.INFINITY):
                    yield f"(assert ({sign} {name} {_format_number(limit)}))"
    yield from (f"(assert {names[fact]})" for fact in facts)


def solve(
    facts: Sequence[Term], effort: int = 1, seed: int = 0, *, is_loose: bool = False
) -> SolverAnswer:
    """Try once to satisfy all facts. The example of a loose query may be out of range."""
    if (conjunction := t.and_(*facts)) is t.FALSE:
        return SolverAnswer(is_impossible=True)
    facts = t.conjuncts(conjunction)
    names = dict[Term, str]()
    all_facts = _with_function_facts([*facts, *loop_facts(facts)])
    lines = list(_format_query(all_facts, names, is_loose=is_loose))
    unknowns = [term for term in names if term.op in {"variable", "apply"}]
    terms_by_name: dict[str, Term] = {}
    for unknown in unknowns:
        for term in (unknown, *unknown.args):
            if term.op != "int":
                terms_by_name[names[term]] = term
    lines = [
        f"(set-option :smt.random_seed {seed})",
        *lines,
        f"(set-option :rlimit {min(STEPS * effort, 2**31)})",
        f"(check-sat-using {_TACTIC})",
        "(set-option :rlimit 0)",
        f"(get-value (0 {' '.join(terms_by_name)}))",
    ]
    verdict, _, rest = _run_z3("\n".join(lines), SECONDS * effort).partition("\n")
    pairs = re.findall(r"\((t\d+)\s+(\(-\s+)?(\d{1,4000})\)", rest)
    if verdict != "sat" or len(pairs) != len(terms_by_name):
        return SolverAnswer(verdict == "unsat")
    example = {
        terms_by_name[name]: -int(digits) if minus else int(digits) for name, minus, digits in pairs
    }
    return SolverAnswer(example=example | {term: term.data for term in names if term.op == "int"})


def shrink_example(facts: Sequence[Term], example: Mapping[Term, int]) -> Mapping[Term, int]:
    """Return an example with numbers that are easier to read, if the solver finds one."""
    unknowns = [
        term for term in example if term.op == "variable" or (term.op == "apply" and term.args)
    ]
    for limit in 2_000, 10**7:
        if all(abs(example[term]) < limit for term in unknowns):
            break
        limits = [t.within(term, range(-limit, limit)) for term in unknowns]
        if (smaller := solve([*facts, *limits]).example) is not None:
            return smaller
    return example
