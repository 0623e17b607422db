"""Statements for `method_writer` in which several names refer to one list or one guarded coin."""

from __future__ import annotations

from generators.method_writer import Forms, Writer

LISTS = ("self.votes", "self.more")
"""The pool's list fields. All lists here have three numbers, and so has the `marks` of a Box."""


def small(writer: Writer) -> str:
    """A number of the app that cannot overflow, and that differs from most others."""
    name = writer.random.choice(("a", "b", "self.x", "self.y"))
    return f"({name} % 1_000 + {writer.random.randrange(1, 1_000)})"


def list_fields(writer: Writer) -> list[str]:
    return [*LISTS, *(f"{coin}.marks" for coin in writer.known("coin"))]


def seen(numbers: list[str]) -> str:
    """A statement after which `self.y` depends on each of these numbers, and on their order."""
    parts = " + ".join(f"{31**i} * {number}" for i, number in enumerate(numbers, 1))
    return f"self.y = (self.y + {parts}) % 1_000_003"


def lists(writer: Writer) -> Forms:
    """Aliases, swaps, copies, changes in place, and functions that change a list."""
    random = writer.random
    field, second = random.sample(list_fields(writer), 2)
    # a name is chosen more often than a field, because it is what may be stale
    one, other = (random.choice([field, second, *writer.known("list") * 2]) for _ in range(2))
    i, j, value = random.randrange(-3, 3), random.randrange(3), small(writer)
    fresh = f"[{small(writer)}, {small(writer)}, {small(writer)}]"
    copy = random.choice((f"list({one})", f"{one}[:]", f"{one}.copy()", f"[*{one}]", f"{one} + []"))

    def named(text: str) -> str:
        name = writer.declare("list", lambda name: seen([f"{name}[{at}]" for at in range(3)]))
        return f"{name} = {text}"

    forms: Forms = {
        "alias": lambda: [named(one)],
        "a local list": lambda: [named(fresh)],
        "a copy": lambda: [named(copy)],
        "into a field": lambda: [f"{field} = {random.choice((one, copy))}"],
        "two targets": lambda: [f"{field} = {second} = {random.choice((one, fresh))}"],
        "swap": lambda: [f"{one}, {other} = {other}, {one}"],
        "swap of fields": lambda: [f"{field}, {second} = {second}, {field}"],
        "swap of items": lambda: [f"{one}[{i}], {other}[{j}] = {other}[{j}], {one}[{i}]"],
        "kept across an assignment": lambda: [named(field), f"{field} = {fresh}"],
        "changed after it is stored": lambda: [
            *(line := named(fresh), f"{field} = {line.split()[0]}"),
            f"{line.split()[0]}[{i}] = {value}",
        ],
        "an item": lambda: [f"{one}[{i}] = {value}"],
        "an item at a computed index": lambda: [f"{field}[b % 3] = {value}"],
        "a slice": lambda: [f"{one}[:2] = {other}[1:]"],
        "reverse": lambda: [f"{one}.reverse()"],
        "pop and append": lambda: [f"{one}.append({value})", f"{one}.pop(0)"],
        "+= and pop": lambda: [f"{one} += [{value}]", f"{one}.pop({j})"],
        "changed while a loop reads it": lambda: [
            f"for i, v in enumerate({one}):",
            f"    {other}[(i + 1) % 3] = v % 1_000 + 1",
        ],
        "a loop over lists": lambda: [
            f"for row in ({one}, {other}):",
            f"    row[{i}] = row[{j}] // 2",
        ],
        "in a dict": lambda: [
            f"by = {{'k': {one}}}",
            f"{field} = {fresh}",
            f"by['k'][{i}] = {value}",
        ],
        "a function changes its argument": lambda: [
            *("def put(row, v):", f"    row[{i}] = v", f"put({one}, {value})"),
        ],
        "a function replaces the field": lambda: [
            *("def renew(row):", f"    {field} = {fresh}", f"    row[{i}] = {value}"),
            *("    return row", named(f"renew({one})")),
        ],
        "read": lambda: [seen([f"{one}[{at}]" for at in range(3)])],
    }
    if writer.has_paths():
        forms["chosen by a condition"] = lambda: [named(f"{one} if {writer.ask()} else {other}")]
        forms["replaced on one path"] = lambda: [
            *(named(field), f"if {writer.ask()}:", f"    {field} = {other}"),
            f"{field}[{i}] = {value}",
        ]
    return forms


def coins(writer: Writer) -> Forms:
    """The same for guarded coins: the parameters `p` and `q`, and new ones."""
    random, value = writer.random, small(writer)
    marks = random.choice([*list_fields(writer), *writer.known("list")])

    def named(text: str) -> str:
        name = writer.declare("coin", lambda name: seen([f"{name}.n", f"{name}.marks[0]"]))
        return f"{name} = {text}"

    def opened(*, early: bool) -> list[str]:
        line = named(f"self.Box(owner=tx.sender, n={value}, marks={marks})")
        name = line.split()[0]
        steps = [f"tx.open({name}, {{self.coin: {value}}})", f"{name}.marks[1] = {small(writer)}"]
        return [line, *(steps[::-1] if early else steps)]

    forms: Forms = {
        "changed before it is opened": lambda: opened(early=True),
        "changed after it is opened": lambda: opened(early=False),
    }
    if not writer.known("coin"):
        return forms
    one, other = random.choices(writer.known("coin"), k=2)
    forms |= {
        "alias": lambda: [named(one)],
        "swap": lambda: [f"{one}, {other} = {other}, {one}"],
        "swap of fields": lambda: [f"{one}.n, {other}.n = {other}.n, {one}.n"],
        "a field": lambda: [f"{one}.n = {value}"],
        "kept across an assignment": lambda: [
            *(f"was = {one}.n", f"{other}.n = {value}", seen(["was", f"{one}.n"])),
        ],
        "contents kept across a payment": lambda: [
            *(f"was = {one}.holds(self.coin)", f"tx.pay_in(self.coin, {value}, to={other})"),
            seen(["was", f"{one}.holds(self.coin)"]),
        ],
        "a loop over coins": lambda: [
            f"for box in [{one}, {other}]:",
            "    box.n = box.n // 2 + 1",
        ],
        "a function changes its argument": lambda: [
            *("def mark(box, v):", "    box.n = v", "    box.marks[2] = v + 1"),
            f"mark({one}, {value})",
        ],
    }
    if writer.has_paths():
        forms["chosen by a condition"] = lambda: [named(f"{one} if {writer.ask()} else {other}")]
    return forms


FAMILIES = {"lists": lists, "coins": coins}
