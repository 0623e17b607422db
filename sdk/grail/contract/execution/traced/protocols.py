"""The interfaces through which a traced call reaches its transaction and other apps."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Protocol

from grail.contract.app_class.other_apps.links import Links
from grail.contract.app_class.utxo_classes import (
    Held,
)
from grail.protocol.charms.fact_list import Fact
from grail.zk.circuit import Field


class Facts(Protocol):
    """Provides the values of a run: the transaction's facts, and the caller's arguments."""

    def fact(self, fact: Fact, /) -> Field:
        """Return a fact that has one element."""

    def parts(self, fact: Fact, count: int, each: int = 0, /) -> Sequence[Field]:
        """Return the `count` elements of a fact. A list of orders has `each` elements per order."""

    def private_field(self, name: str, /) -> Field:
        """Return the private input with this name, such as an argument of the action."""


class Brought(Protocol):
    """An argument that the app must verify, such as a price (by its signature) or a `Secret`."""

    def check_used(self) -> None:
        """Raise `InvalidInput` if the method used the value without verifying it."""


class Others(Protocol):
    """The app fields of one run. `traced.interfaces` has the implementation."""

    third_reads: list[tuple[str, str]]
    rounded_results: list[tuple[tuple[str, int], str]]

    def coin(self, name: str, coin_class: type[Held], app_field: str) -> object:
        """Return the argument `name`, a coin of the app that `app_field` names."""

    def execute_action(self, action: object) -> object:
        """Run another app's action, and return its result."""

    def invoke(self, action: object, pay: object, get: object) -> object:
        """Call an action of an app value within bounds, and return its result."""

    def deploy(self, child: object, kwargs: Mapping[str, object]) -> object:
        """Run the `start` of a new app, and return the app."""

    def convert_interface_result(
        self, signature: Any, named_arguments: Mapping[str, object], result: object
    ) -> object:
        """Return the result of an external action with the types of its interface."""

    def finish(self) -> None:
        """End the run. Raises `InvalidInput` for an unexecuted call or an unpassed coin."""

    def facts(self) -> list[Fact]:
        """Return the facts about other apps that the run needs."""

    def list_read_only_fields(self) -> list[str]:
        """Return the fields whose apps the run reads, but does not call."""

    def build_links(self) -> Links:
        """Return the calls and reads at all depths, for the app's description."""

    def iter_equations(self) -> Iterator[tuple[Field, Field, str]]:
        """Yield each fact of a callee's outputs, the value that it must have, and a message."""
