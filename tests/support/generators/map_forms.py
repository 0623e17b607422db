"""Statements for `method_writer` with maps and sets."""

from __future__ import annotations

from random import Random

from reference_models.two_meanings import HEAD

from generators.method_writer import Forms, Writer
from generators.sharing_forms import seen, small

MAP_HEAD = f"""{HEAD}    owed: Map[U64, U64] = Map(capacity=7)
    paid: Map[U64, U64] = Map(capacity=7)
    used: Set[U64] = Set(capacity=7)
"""

REMOVING_HEAD = MAP_HEAD.replace("Map(capacity=7", "Map(capacity=7, removes=True")

SET = "self.used"

KEYS = ("a % 4", "b % 4", "self.x % 4", "1", "2")
"""Few keys, so that two expressions often give the same one."""


def maps(writer: Writer) -> Forms:
    """Aliases of maps, keys that may be equal, values kept across a write, and functions."""
    random, value = writer.random, small(writer)
    one, other = random.choices(["self.owed", "self.paid", *writer.known("map") * 2], k=2)
    i, j = random.choices(KEYS, k=2)

    def named(text: str) -> str:
        return f"{writer.declare('map', lambda name: seen([f'{name}[{i}]']))} = {text}"

    forms: Forms = {
        "alias": lambda: [named(one)],
        "an entry": lambda: [f"{one}[{i}] = {value}"],
        "a transfer": lambda: [f"{one}[{i}] //= 2", f"{other}[{j}] += {value}"],
        "swap of entries": lambda: [f"{one}[{i}], {other}[{j}] = {other}[{j}], {one}[{i}]"],
        "kept across a write": lambda: [
            *(f"was = {one}[{i}]", f"{other}[{j}] = {value}", seen(["was", f"{one}[{i}]"])),
        ],
        "a key from an entry": lambda: [f"{one}[{other}[{i}] % 4] = {value}"],
        "get": lambda: [seen([f"{one}.get({i}, 77)"])],
        "after": lambda: [seen([f"{one}.after({i}, 77)"])],
        "up_to": lambda: [seen([f"{one}.up_to({i}, 77)"])],
        "any key, any value": lambda: [f"{one}[{writer.number(1)}] = {writer.number(1)}"],
        "remove": lambda: [f"self.used.add({i})", f"self.used.remove({j})"],
        "a loop over maps": lambda: [f"for book in ({one}, {other}):", f"    book[{i}] += 1"],
        "a function changes its argument": lambda: [
            *("def book_it(book, key):", f"    book[key] += {value}", f"book_it({one}, {i})"),
        ],
        "alias of a set": lambda: ["keys = self.used", f"keys.add({i})", f"self.used.discard({j})"],
    }
    if len(writer.known("map")) > 1:
        first, second = random.sample(writer.known("map"), 2)
        forms["swap of names"] = lambda: [f"{first}, {second} = {second}, {first}"]
    if writer.has_paths():
        forms["chosen by a condition"] = lambda: [named(f"{one} if {writer.ask()} else {other}")]
        forms["in"] = lambda: [
            f"if {writer.ask(f'{i} in {random.choice((one, SET))}')}:",
            f"    {other}[{j}] = {value}",
        ]
    return forms


def removals(writer: Writer) -> Forms:
    """`del` on the maps of `REMOVING_HEAD`, and what may see it."""
    one, other = writer.random.choices(["self.owed", "self.paid"], k=2)
    i, j = writer.random.choices(KEYS, k=2)
    gone = f"del {one}[{i}]"
    forms: Forms = {
        "del": lambda: [gone],
        "del, and write": lambda: [gone, f"{one}[{j}] = {small(writer)}"],
        "write, and del": lambda: [f"{one}[{j}] = {small(writer)}", gone],
        "del, and look": lambda: [gone, seen([f"{one}.up_to({i}, 77)", f"{one}.after({j}, 77)"])],
    }
    if writer.has_paths():
        forms["del on one side"] = lambda: [
            *(f"if {writer.ask()}:", f"    {gone}", "else:", f"    {other}[{j}] += 1"),
            seen([f"{one}.get({i}, 77)", f"{one}.up_to({i}, 77)"]),
        ]
    return forms


def some_maps(random: Random) -> dict[str, dict[int, int]]:
    """The entries of the maps of `MAP_HEAD`. Some maps are full, or nearly."""

    def keys() -> list[int]:
        others = range(10, 10 + random.choice((0, 0, 1, 4, 5)))
        return [*random.sample(range(4), random.randrange(5)), *others][:7]

    books = {name: {key: random.randrange(1_000) for key in keys()} for name in ("owed", "paid")}
    return books | {"used": {key: int(random.random() < 0.8) for key in keys()}}
