"""Random methods with `U128`, `I64` and lists of owners, for the comparison with plain Python."""

from __future__ import annotations

from random import Random
from typing import Any

from reference_models.plain_python import Signed
from reference_models.two_meanings import HEAD, some_number

from generators.method_writer import Forms, Writer

WIDE_HEAD = f"""{HEAD}    big: U128 = 0
    tick: I64 = 0
    bigs: list[U128] = [0] * 2
    ticks: list[I64] = [0] * 3
    keepers: list[Owner] = [...] * 3
"""
PEOPLE = ("alice", "bob", "carol")


class WideWriter(Writer):
    """Puts wide and signed numbers wherever a method has a number."""

    def __init__(self, random: Random) -> None:
        super().__init__(random, {"wide": statements})

    def method(self, takes: str = "") -> str:
        return super().method(f"{takes}, c: U128, d: I64, who: Owner")

    def leaf(self) -> str:
        if self.random.random() < 0.45:
            return super().leaf()
        leaves = ["c", "self.big", "self.bigs[1]", "10**27", "d", "d", "self.tick", "self.ticks[0]"]
        return self.random.choice([*leaves, "(-d)", "(-a)", "(-7)", "abs(d)", "(I64(a) - b)"])


def statements(writer: Writer) -> Forms:
    number, leaf, random = writer.number, writer.leaf, writer.random
    sign = random.choice(("+", "-", "*", "//", "%"))
    compare = random.choice(("<", "<=", ">", ">=", "==", "!="))
    return {
        "a U128 field": lambda: [f"self.big = {number(1)}"],
        "an I64 field": lambda: [f"self.tick = {number(1)}"],
        "a wide result, reduced": lambda: [f"self.big = {number(2)} % (2**127 - 1)"],
        "a signed result, reduced": lambda: [f"self.tick = {number(2)} % -(2**61 - 1)"],
        "I64 +=": lambda: [f"self.tick {sign}= {leaf()}"],
        "U128 +=": lambda: [f"self.big {sign}= {leaf()}"],
        "mul_div": lambda: [f"self.big = mul_div({leaf()} * {leaf()}, c, {leaf()}) % 10**38"],
        "mul_div, rounded up": lambda: [
            f"self.big = mul_div({leaf()}, {leaf()}, {leaf()}, round_up=True) % 10**38"
        ],
        "a conversion": lambda: [
            f"self.big = {random.choice(('U64', 'U128'))}({leaf()}) * 3 % 10**38"
        ],
        "the place of an owner": lambda: ["self.x = self.keepers.index(who)"],
        "a comparison": lambda: [f"self.t = ({number(1)} {compare} d)"],
        "a signed index": lambda: [f"self.ticks[d % 7 - 3] = {leaf()} % -100"],
        "read by a signed index": lambda: ["self.tick = self.ticks[self.tick % -3]"],
        "a list of U128": lambda: [f"self.bigs[a % 2] {sign}= {leaf()}"],
        "an owner in a list": lambda: [f"self.keepers[{leaf()} % 3] = who"],
        "owners are swapped": lambda: [
            "self.keepers[0], self.keepers[d % 3] = self.keepers[d % 3], self.keepers[0]"
        ],
        "owners are compared": lambda: [f"self.t = self.keepers[{leaf()} % 3] == tx.sender"],
        "in a list of owners": lambda: ["tx.require(who in self.keepers, 'no')"],
        "self.height": lambda: ["self.tick = self.tick % 9 - self.height"],
    }


def some_wide(random: Random) -> int:
    if random.random() < 0.4:
        return some_number(random)
    return random.choice((10**18, 10**27, 2**96, 2**126, 2**128 - 1, random.getrandbits(128)))


def some_signed(random: Random) -> Signed:
    size = some_number(random) % 2**63
    return Signed(random.choice((size, size, -size, ~size, -(2**63), 2**63 - 1)))


def some_more(random: Random) -> tuple[dict[str, Any], dict[str, Any]]:
    """The further fields of `WIDE_HEAD`, and the further arguments."""
    state = {
        "big": some_wide(random),
        "tick": some_signed(random),
        "bigs": [some_wide(random) for _ in range(2)],
        "ticks": [some_signed(random) for _ in range(3)],
        "keepers": random.choices(PEOPLE, k=3),
    }
    return state, {"c": some_wide(random), "d": some_signed(random), "who": random.choice(PEOPLE)}
