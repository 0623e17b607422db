"""A wallet's limits take no enum, record or None for an amount."""

from enum import Enum, Flag, IntEnum
from typing import NamedTuple

import pytest

import grail
from grail import U64, Guarded, Map, Owner, PooledApp, action
from grail.errors import LimitMissed


class Role(Enum):
    ADMIN = 1
    MEMBER = 2


class Right(Flag):
    READ = 1
    PAY = 2


class Tier(IntEnum):
    LOW = 0
    HIGH = 1


class Badge(NamedTuple):
    role: Role


class Card(NamedTuple):
    role: Role
    rights: Right
    badge: Badge
    limit: U64 | None


class Club(PooledApp):
    tier: Tier = Tier.HIGH
    cards: Map[Owner, Card] = Map(capacity=3)
    tiers: Map[U64, Tier] = Map(capacity=3)

    class Ticket(Guarded):
        tier: Tier

    @action
    def join(self, tx):
        self.cards[tx.sender] = Card(Role.MEMBER, Right.PAY, Badge(Role.ADMIN), None)

    @action
    def into_a_map(self, _tx):
        self.tiers[1] = self.tier

    @action
    def into_a_coin(self, tx):
        tx.open(self.Ticket(tier=self.tier))

    @action
    def lower(self, _tx):
        self.tier = Tier.LOW


@pytest.fixture(scope="module", params=["chain", "simulation"])
def alice(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        yield net.wallet("alice")


def test_values_without_an_order_can_be_written_under_the_senders_key(alice):
    club = alice.deploy(Club())
    alice.use(club.join())
    alice.use(club.preview(alice, club.join()))
    assert club.state.cards[alice] == Card(Role.MEMBER, Right.PAY, Badge(Role.ADMIN), None)


@pytest.mark.parametrize("name", ["into_a_map", "into_a_coin"])
def test_a_preview_allows_no_other_member_of_an_enum(alice, name):
    club = alice.deploy(Club())
    preview = club.preview(alice, club.action(name)())
    alice.use(club.lower())
    with pytest.raises(LimitMissed):
        alice.use(preview)
