"""The family of an app: its children, its minters and its fixed callees, at all depths.

An app's money depends on the rules and the keys of its whole family, so checks, uploads and
restores cover all of it. An app behind an interface is no member: a call or a field chooses it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from enum import StrEnum

from grail.contract.description import Description
from grail.contract.held import Pooled, get_app_fields
from grail.contract.interfaces.signatures import find_child_classes
from grail.contract.own_tokens.fields import MINTER
from grail.protocol.charms.app import Contract
from grail.protocol.charms.state import element
from grail.wallet.ledger import Ledger

Described = Callable[[bytes], Description | None]
"""Returns the description for a vk, or None if it is missing."""


class Role(StrEnum):
    """What a member is to the app above it."""

    APP = "app"
    CHILD = "child"
    MINTER = "minter"
    CALLEE = "callee"


@dataclass(frozen=True)
class Member:
    """An app of a family.

    - `path`: the fields and the children's class names that lead to it; empty for the app itself.
    - `vk`: None if a field names an app that the ledger does not know.
    - `contract`: None in that case too, and for a child, which stands for all apps of its class.
    - `parent`: the member that names or deploys this one.
    - `index`: its place among the parent's children, or among the fields of the parent's pool.
    """

    role: Role
    path: tuple[str, ...]
    vk: bytes | None
    contract: Contract | None = None
    parent: Member | None = field(default=None, repr=False)
    index: int = 0

    @property
    def key(self) -> Contract | bytes | None:
        """What the members that stand for the same app have in common."""
        return self.contract or self.vk


def members(ledger: Ledger, app: Contract, described: Described) -> Iterator[Member]:
    """Yield a deployed app, and then its family. Each member comes after its parent.

    `described` returns the description for a vk. It is asked only after that member was yielded, so
    a loop can fetch each member as it comes. Nothing is yielded below a member that stays without
    a description, and no callee of an app whose pool the ledger lacks. An app that two members
    name is yielded for each of them, but its own family only once.
    """
    queue, expanded = [Member(Role.APP, (), app.vk, app)], set[object]()
    for member in queue:
        yield member
        if member.vk and member.key not in expanded and (description := described(member.vk)):
            expanded.add(member.key)
            queue += _below(ledger, member, description)


def _below(ledger: Ledger, parent: Member, description: Description) -> Iterator[Member]:
    vks = description.compiled.bundle.children
    for at, ((name, _), child) in enumerate(zip(description.children, vks, strict=True)):
        yield Member(Role.CHILD, (*parent.path, name), child, None, parent, at)
    if parent.contract is None:  # a child's callees are fields of its factory too
        return
    nft = parent.contract.nft
    for pool in ledger.holders(nft, 0)[:1]:
        for at, (name, type_) in enumerate(description.coins[0].fields):
            if name in description.apps:
                role = Role.MINTER if description.apps[name] == MINTER else Role.CALLEE
                token = ledger.token(element(type_, pool.charms[nft][1 + at]))
                vk, contract = (None, None) if token is None else (token.vk, token.contract)
                yield Member(role, (*parent.path, name), vk, contract, parent, at)


def classes(app: type[Pooled]) -> list[type[Pooled]]:
    """Return an app's class, and then those of its family, each once and after its parent."""
    queue = [app]
    for each in queue:
        below = dict.fromkeys((*find_child_classes(each), *get_app_fields(each).values()))
        queue += [other for other in below if other not in queue]
    return queue


def classes_at(app: type[Pooled], member: Member) -> list[type[Pooled]]:
    """Return the classes that a member should have. Two children may have the same name."""
    if member.parent is None:
        return [app]
    name, parents = member.path[-1], classes_at(app, member.parent)
    if member.role is Role.CHILD:
        return [each for of in parents for each in find_child_classes(of) if each.__name__ == name]
    return [get_app_fields(of)[name] for of in parents if name in get_app_fields(of)]
