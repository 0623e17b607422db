"""Somebody else's wallet meets an app: it counts its tokens, and uses it without its Python."""

from __future__ import annotations

import pytest
from own_machines import own_stores

import grail
from grail.contract.datatypes.values import U64, Token
from grail.contract.pipeline import pooled_compiler
from grail.contract.pooled_app import PooledApp, action
from grail.errors import InvalidInput
from grail.payments.known_apps import KnownApps
from grail.storage.store import MemoryStore
from grail.wallet.ledger import Ledger
from grail_devnet.local.connection import LocalConnection

pytestmark = pytest.mark.devnet


class Club(PooledApp):
    """Shares for a token, one for one."""

    money: Token

    def start(self, tx, gift: U64):
        tx.pay_in(self.money, gift)

    @action
    def join(self, tx, amount: U64):
        """Pay, and be a member."""
        tx.mint(amount)
        tx.pay_in(self.money, amount)


def stranger(net: LocalConnection) -> LocalConnection:
    """A connection that knows the shipped apps and no others."""
    other = net.connect()
    session = other.session
    session.known_apps = KnownApps(MemoryStore())
    shipped = session.apps.bundles
    session.ledger = Ledger(session.node, session.network, session.zkbtc, shipped)
    pooled_compiler._compiled_apps.clear()
    return other


def test_a_stranger_counts_and_uses_what_he_has_no_program_for() -> None:
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        usd = alice.issue(1_000, "USD").token
        club = alice.deploy(Club, money=usd, name="CLUB", gift=0)
        net.mine()
        alice.use(club.join, 500)
        net.mine()
        alice.transfer(club.token, 20, bob)
        alice.transfer(usd, 50, bob)
        net.mine()
        other = stranger(net)
        assert other.wallet("bob").balance().units(club.token) == 20
        theirs = other.app("CLUB")
        assert theirs.state.shares == 500
        receipt = other.wallet("bob").use(theirs.join, 7)
        assert receipt.gets == {"CLUB": 7, "USD": -7}


def test_what_a_new_app_left_over_is_counted_before_anybody_uses_it() -> None:
    """The change of a deploy is good money for others, and the app is there to be looked at."""
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        usd = alice.issue(1_000, "USD").token
        alice.deploy(Club, money=usd, name="CLUB", gift=300)
        alice.transfer(usd, 20, bob)
        net.mine()
        other = stranger(net)
        assert other.wallet("bob").balance().units(usd) == 20
        assert other.app("CLUB").state.holds == {"USD": 300}


def test_S33_whoever_uses_an_app_brings_it_back_to_the_hosts() -> None:
    """Hosts of earlier releases have deleted apps."""
    with grail.local(proofs=False) as net:
        alice = net.wallet("alice")
        usd = alice.issue(1_000, "USD").token
        club = alice.deploy(Club, money=usd, name="CLUB", gift=0)
        net.mine()
        alice.use(club.join, 1)
        net.mine()
        own_stores(net)
        alice.use(club.join, 1)
        assert stranger(net).app("CLUB").state.shares == 2


def test_a_token_that_nobody_describes_is_shown_and_not_counted() -> None:
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        usd = alice.issue(1_000, "USD").token
        club = alice.deploy(Club, money=usd, name="CLUB", gift=0)
        net.mine()
        alice.use(club.join, 500)
        net.mine()
        alice.transfer(club.token, 20, bob)
        net.mine()
        own_stores(net)
        other = stranger(net)
        balance = other.wallet("bob").balance()
        assert balance.units(club.token) == 0
        assert balance.unchecked == {club.token: 20}
        assert "CLUB, unchecked" in str(balance)
        with pytest.raises(InvalidInput, match="this machine does not know the app CLUB"):
            other.app("CLUB")
