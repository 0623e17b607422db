"""Writes random methods, and calls each in the three ways of `two_meanings`."""

from __future__ import annotations

from collections import Counter
from random import Random

from reference_models.two_meanings import HEAD, Compiled, Refused, agreed, some_number, some_state

from generators import sharing_forms
from generators.map_forms import MAP_HEAD, REMOVING_HEAD, maps, removals, some_maps
from generators.method_writer import Writer
from generators.payment_forms import ORDER_HEAD, OrderWriter, payments, some_orders
from generators.wide_forms import WIDE_HEAD, WideWriter, some_more
from grail.errors import InvalidInput

FAMILIES = {**sharing_forms.FAMILIES, "maps": maps, "removals": removals, "payments": payments}
"""All families of statements, for the long run."""

_HEADS = {WideWriter: WIDE_HEAD, OrderWriter: ORDER_HEAD}


class Written:
    """A writer's next method that compiles, and does not refuse every call."""

    def __init__(self, writer: Writer) -> None:
        while True:
            source = writer.method()
            self.head = _HEADS.get(type(writer), MAP_HEAD if "maps" in writer.used else HEAD)
            self.head = REMOVING_HEAD if "removals" in writer.used else self.head
            try:
                self.method = Compiled(self.head + source)
            except InvalidInput:  # such as a division by nothing, or too many ways
                continue
            if self.method.paths:
                return

    def call(self, random: Random, calls: int) -> Counter[str]:
        """Make random calls, and count them by what they do. Raises `Differs`."""
        count = Counter(calls=calls)
        for _ in range(calls):
            state = some_state(random)
            given = {"a": some_number(random), "b": some_number(random)}
            given |= {"f": random.random() < 0.5, "s": random.choice(("gold", "x"))}
            if self.head is WIDE_HEAD:
                fields, arguments = some_more(random)
                state, given = state | fields, given | arguments
            elif self.head in (MAP_HEAD, REMOVING_HEAD):
                state["maps"] = some_maps(random)
            elif self.head is ORDER_HEAD:
                state["orders"] = some_orders(random)[: self.method.max_orders]
            found = agreed(self.method, state, given)
            if isinstance(found, Refused):
                count["refused at a line" if found.line else "refused"] += 1
            else:
                done = [name for name in ("paid", "events", "payouts") if getattr(found, name)]
                count.update(["allowed", *done])
        return count


def agree(random: Random, writer: Writer, methods: int, calls: int = 20) -> Counter[str]:
    """Write methods and call each. Counts the calls, and the methods by their families."""
    count = Counter[str]()
    for _ in range(methods):
        count += Written(writer).call(random, calls)
        count.update(["methods", *writer.used])
    return count
