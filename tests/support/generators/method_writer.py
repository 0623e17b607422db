"""Writes random methods of an app, out of every form of Python that an app may use.

To add forms, write a *family*: a function that takes the `Writer` and returns statements by name,
as in `sharing_forms.py`. New fields go into `HEAD` and `some_state` of `two_meanings.py`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from random import Random

NUMBERS = (0, 1, 2, 3, 5, 7, 10, 100, 101, 2**16, 2**32 - 1, 2**32, 2**63, 2**64 - 1)
"""What people, and limits, come to."""

FIELDS = ["x", "y"]

Forms = dict[str, Callable[[], list[str]]]
"""Statements by name. Only the one that is chosen is called, and returns its lines."""


class Writer:
    """Writes one method after another; `forms` counts what they are made of."""

    def __init__(
        self, random: Random, families: Mapping[str, Callable[[Writer], Forms]] = {}
    ) -> None:
        """With `families`, most methods mix statements of these with all the others."""
        self.random, self.forms, self._families = random, Counter[str](), families
        self.used: set[str] = set()
        """The families in the last method."""
        self._known: list[tuple[str, str, str]] = []
        self._mixed = 0.0
        self._names: list[str] = []
        self._asks = 0

    def method(self, takes: str = "") -> str:
        """The lines of a method `go(self, tx, a, b, f, s, ..)` in a class."""
        self._names, self._asks = ["a", "b", "self.x", "self.y"], 0
        self.used, self._known = set(), []
        self._mixed = self.random.choice((0, 0.5, 0.8, 0.8, 0.95)) if self._families else 0
        if self._mixed and self.random.random() < 0.5:
            takes += ", p: Box, q: Box"
            self._known = [("coin", "p", ""), ("coin", "q", "")]
        body = [*self._block(2, 2), "        self.y += a % 2 + b % 3 + where(f, 1, 0)"]
        if self.random.random() < 0.3:
            body.append(f"        return {self._count('return', self.number(1))}")
        return f"    @action\n    def go(self, tx, a: U64, b: U64, f: bool, s: str{takes}):\n" + (
            "\n".join(["        self.name = s", *body]) + "\n"
        )

    def _count(self, form: str, text: str) -> str:
        self.forms[form] += 1
        return text

    def _pick(self, options: dict[str, Callable[[], str]]) -> str:
        form = self.random.choice([*options])
        return self._count(form, options[form]())

    def _may_ask(self) -> bool:
        """Whether one more answer is wanted: three make eight ways."""
        self._asks += 1
        return self._asks <= 3

    # ---- for families

    def declare(self, kind: str, seen: Callable[[str], str]) -> str:
        """A new name for a value. `seen(name)` is a statement that reads it when its block ends."""
        name = f"{kind}{len(self._known)}"
        self._known.append((kind, name, seen(name)))
        return name

    def known(self, kind: str) -> list[str]:
        """The names of this kind that the next statement may use."""
        return [name for each, name, _ in self._known if each == kind]

    def has_paths(self) -> bool:
        """Whether the method has room for one more branch."""
        return self._asks < 3

    def ask(self, condition: str = "") -> str:
        """This condition, or any, for a branch."""
        self._asks += 1
        return condition or self.random.choice(("f", "self.t", "a < b", "a % 2 == 0"))

    def _of_a_family(self, depth: int) -> list[str]:
        if depth and self.has_paths() and self.random.random() < 0.15:
            return [f"if {self.ask()}:", *self._inner(depth), "else:", *self._inner(depth)]
        family = self.random.choice([*self._families])
        forms = self._families[family](self)
        form = self.random.choice([*forms])
        self.forms[f"{family}: {form}"] += 1
        self.used.add(family)
        return forms[form]()

    # ---- numbers

    def leaf(self) -> str:
        """A name, a field, or a number that is known."""
        pick = self.random.random()
        if pick < 0.15:
            return str(self.random.choice(NUMBERS))
        known = ["self.holds(self.coin)", "tx.height", "self.votes[1]", "self.part(a)", "LIMIT"]
        return self.random.choice(known) if pick < 0.3 else self.random.choice(self._names)

    def number(self, depth: int) -> str:
        """An expression of a number."""
        if depth <= 0:
            return self.leaf()
        n, leaf = (lambda: self.number(depth - 1)), self.leaf
        one, two = n(), n()
        same = leaf()
        options: dict[str, Callable[[], str]] = {
            sign: lambda sign=sign: f"({one} {sign} {two})" for sign in ["+", "-", "*", "//", "%"]
        }
        options |= {
            "constants that cancel": lambda: f"(({same} + 144) - {same})",
            "a - a": lambda: f"({same} - {same})",
            "a loose 1": lambda: f"((2**64 + {same}) - {same} - (2**64 - 1))",
            "where": lambda: f"where({self.condition(depth - 1)}, {one}, {two})",
            "where of constants": lambda: f"where({self.condition(0)}, 3, 10_000_000)",
            "ceil_div": lambda: f"ceil_div({one}, {two})",
            "mul_div": lambda: f"mul_div({one}, {two}, {leaf()})",
            "isqrt": lambda: f"isqrt({one})",
            "sum": lambda: f"sum([{one}, {two}])",
            "sum of a generator": lambda: f"sum(i * v for i, v in enumerate(({leaf()}, {same})))",
            "a part of a tuple": lambda: f"({one}, {two})[{self.random.randrange(2)}]",
            "a slice": lambda: f"[{one}, {two}, 5][1:][0]",
            "a dict": lambda: f'{{"k": {one}, "l": {two}}}["l"]',
            "divmod": lambda: f"divmod({one}, {two})[{self.random.randrange(2)}]",
            "lambda": lambda: f"(lambda q, r=2: q + r)({one})",
            "another method": lambda: f"self.part({one})",
            "a method with tx": lambda: f"self.older(tx, {leaf()})",
            "a function beside": lambda: f"twice({one})",
            ":=": lambda: f"((w := {one}) + w)",
            "a computed index": lambda: f"self.votes[{leaf()} % 3]",
            "*": lambda: f"max(*({same}, {same}))",
            "list of numbers": lambda: "sum(self.votes)",
            "a set": lambda: "len({1, 2, 2})",
        }
        if self._may_ask():
            options |= {
                "min": lambda: f"min({one}, {two})",
                "max": lambda: f"max({one}, {two})",
                "a if b else c": lambda: f"({one} if {self.condition(0)} else {two})",
                "sorted": lambda: f"sorted([{one}, {two}])[0]",
            }
        return self._pick(options)

    # ---- conditions

    def condition(self, depth: int) -> str:
        """An expression that is a yes or a no, without a question."""
        compared = f"({self.number(depth)} {self.random.choice(['<', '<=', '>', '>=', '==', '!='])} {self.leaf()})"
        if depth <= 0:
            return self._pick(
                {
                    "comparison": lambda: compared,
                    "a bool": lambda: "f",
                    "a field that is a bool": lambda: "self.t",
                    "a text": lambda: f"(self.name {self.random.choice(('==', '!='))} 'gold')",
                }
            )
        one, two = self.condition(depth - 1), self.condition(depth - 1)
        return self._pick(
            {
                "&": lambda: f"({one} & {two})",
                "|": lambda: f"({one} | {two})",
                "^": lambda: f"({one} ^ {two})",
                "~": lambda: f"(~{one} & {two})" if "True" not in one else two,
                "== of conditions": lambda: f"({one} == {two})",
                "comparison": lambda: compared,
            }
        )

    def question(self) -> str:
        """A condition that Python needs an answer to."""
        one, two = self.condition(1), self.condition(0)
        if not self._may_ask():
            return one
        return self._pick(
            {
                "and": lambda: f"({one} and {two})",
                "or": lambda: f"({one} or {two})",
                "not": lambda: f"(not {one})",
                "a < b < c": lambda: f"({self.leaf()} < {self.leaf()} <= {self.leaf()})",
                "in": lambda: f"({self.leaf()} in ({self.leaf()}, 7))",
                "not in": lambda: f"({self.leaf()} not in [{self.leaf()}, 7])",
                "any": lambda: f"any([{one}, {two}])",
                "all": lambda: f"all(v >= {self.leaf()} for v in ({self.leaf()}, 3))",
                "a number as a condition": lambda: f"({self.leaf()} and {two})",
            }
        )

    # ---- statements

    def _block(self, indent: int, depth: int) -> list[str]:
        known, outer, lines = [*self._names], len(self._known), list[str]()
        for _ in range(self.random.randint(1, 3) + (3 if self._mixed and depth == 2 else 0)):
            mixed = self._mixed and self.random.random() < self._mixed
            lines += self._of_a_family(depth) if mixed else self._statement(depth)
        lines += [seen for _, _, seen in self._known[outer:]]
        self._names, self._known = known, self._known[:outer]
        return [f"{'    ' * indent}{line}" for line in lines]

    def _inner(self, depth: int) -> list[str]:
        return self._block(1, depth - 1)

    def _statement(self, depth: int) -> list[str]:
        number, random = self.number, self.random
        field, name = random.choice(FIELDS), f"v{len(self._names)}"

        def local(text: str) -> list[str]:
            self._names.append(name)
            return [text, f"self.{field} = {name} % 1_000"]

        options: dict[str, Callable[[], list[str]]] = {
            "self.x = ..": lambda: [f"self.{field} = {number(2)}"],
            "a condition in a field": lambda: [f"self.t = {self.condition(1)}"],
            "v = ..": lambda: local(f"{name} = {number(2)}"),
            "v: U64 = ..": lambda: local(f"{name}: U64 = {number(1)}"),
            "+=": lambda: [
                f"self.{field} {random.choice(['+=', '-=', '*=', '//=', '%='])} {number(1)}"
            ],
            "a, b = b, a": lambda: ["self.x, self.y = self.y, self.x"],
            "a, *b = ..": lambda: local(f"{name}, *_ = {number(1)}, {number(0)}, 5"),
            "tx.require": lambda: [f"tx.require({self.condition(1)}, 'no')"],
            "assert": lambda: [f"assert {self.condition(1)}, 'no'"],
            "votes[i] = ..": lambda: [f"self.votes[{self.leaf()} % 3] = {number(1)}"],
            "votes[i] += ..": lambda: [f"self.votes[{random.randrange(3)}] += {self.leaf()}"],
            "votes = ..": lambda: [f"self.votes = [{self.leaf()}, 2, {self.leaf()}]"],
            "a text in a field": lambda: [f"self.name = {random.choice(('s', repr('gold')))}"],
            "pay_in": lambda: [f"tx.pay_in(self.coin, {number(1)})"],
            "pay_in what is stored": lambda: [
                *local(f"{name} = {number(1)} // {random.choice((2, 3, 'b'))}")[:1],
                f"self.{field} = {name}",
                f"tx.pay_in(self.coin, {name})",
            ],
            "pay_in, then stored": lambda: [
                *local(f"{name} = {number(1)} // {random.choice((2, 3, 'b'))}")[:1],
                f"tx.pay_in(self.coin, {name})",
                f"self.{field} = {name}",
            ],
            "pay_out": lambda: [f"tx.pay_out(self.coin, {number(1)})"],
            "leave": lambda: [f"tx.leave(self.coin, {number(1)})"],
            "mint": lambda: [f"tx.mint({self.leaf()})"],
            "burn": lambda: [f"tx.burn({self.leaf()})"],
            "open": lambda: [
                f"tx.open(self.Box(owner=tx.sender, n={number(1)}), {{self.coin: {number(1)}}})"
            ],
            "for over a range": lambda: [
                *(f"for i in range({random.randint(1, 3)}):", f"    self.x += i * {self.leaf()}"),
            ],
            "for, continue, break": lambda: [
                "for i, v in enumerate([a, b, 3]):",
                *("    if i == 1:", f"        {random.choice(('continue', 'break'))}"),
                f"    self.{field} = v",
                *(["else:", "    self.t = f"] if random.random() < 0.5 else []),
            ],
            "while over what is known": lambda: [
                *("k = 2", "while k > 0:", "    k -= 1", f"    self.{field} = {number(1)}"),
            ],
            "zip, reversed": lambda: [
                "for u, v in zip((a, b), reversed((2, 3)), strict=True):",
                f"    self.{field} = u // v",
            ],
            "a function inside": lambda: [
                *("total = a % 9", "def more(by):", "    nonlocal total", "    total += by % 9"),
                *(f"more({self.leaf()})", f"self.{field} = total"),
            ],
            "import": lambda: ["import math", f"self.{field} = math.isqrt(17) + a % 7"],
            "a list comprehension": lambda: [
                f"parts = [v % 5 for v in ({self.leaf()}, {self.leaf()})]",
                f"self.{field} = parts[0] + parts[1]",
            ],
            "a dict comprehension": lambda: [
                "by = {i: v % 5 for i, v in enumerate((a, b))}",
                f"self.{field} = by[1]",
            ],
            "a condition under a name": lambda: [
                f"ok = {self.condition(1)}",
                f"self.{field} = where(ok, 1, 2)",
            ],
        }
        if depth and self._may_ask():
            options |= {
                "if": lambda: [f"if {self.question()}:", *self._inner(depth)],
                "if, else": lambda: [
                    *(f"if {self.question()}:", *self._inner(depth)),
                    *("else:", *self._inner(depth)),
                ],
                "elif": lambda: [
                    *(f"if {self.condition(0)}:", *self._inner(0)),
                    *(f"elif {self.condition(0)}:", *self._inner(0)),
                ],
                "return early": lambda: [f"if {self.condition(0)}:", "    return None"],
                "match a number": lambda: [
                    f"match {self.leaf()}:",
                    *("    case 0 | 1:", *(f"    {line}" for line in self._inner(0))),
                    *("    case _:", "        self.y = 5"),
                ],
                "match a tuple": lambda: [
                    f"match (a, {self.leaf()}):",
                    *("    case (0, v):", f"        self.{field} = v"),
                    *(
                        f"    case (u, v) if {self.condition(0)}:",
                        f"        self.{field} = u % 100",
                    ),
                ],
                "match a text": lambda: [
                    "match s:",
                    "    case 'gold':",
                    f"        self.{field} = 5",
                ],
            }
        form = random.choice([*options])
        self.forms[form] += 1
        return options[form]()
