"""Decides whether a new token or app may take a name that an older one has."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

from grail.protocol.charms.app import App
from grail.storage.store import MemoryStore
from grail.wallet.names import Labels

NameKind = Literal["token", "app"]
"""What a name stands for. A pool is an app."""


def can_pass_names_on(labels: Labels) -> bool:
    """Whether the network lives in this process, where a notebook cell must be able to rerun."""
    return isinstance(labels.store, MemoryStore)


def may_take_name(
    labels: Labels, name: str, kind: NameKind, find_kind: Callable[[App], NameKind | None]
) -> bool:
    """Whether a name is free, or its holder gives it up. Raises `InvalidInput` for an invalid name.

    A token takes only a token's name, and an app only an app's. `find_kind` tells what a holder is.
    """
    if (holder := labels.find_name_holder(name)) is None:
        return True
    _, token = holder
    return can_pass_names_on(labels) and token != labels.zkbtc and find_kind(token) == kind
