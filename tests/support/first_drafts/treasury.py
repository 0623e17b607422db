"""A treasury behind a timelock, with AccessControl and Pausable as bases to reuse."""

import functools
from enum import Flag, auto
from typing import NamedTuple

import pytest

import grail
from grail import U64, Call, Hash, Map, Owner, PooledApp, Token, action
from grail.errors import Unsatisfied


class Role(Flag):
    ADMIN = auto()
    PROPOSER = auto()
    EXECUTOR = auto()
    GUARDIAN = auto()


def only(role):
    def decorate(method):
        @functools.wraps(method)
        def guarded(self, tx, *args, **kwargs):
            if not self.has_role(role, tx.sender):
                raise PermissionError(f"needs the role {role.name}")
            return method(self, tx, *args, **kwargs)

        return guarded

    return decorate


def when_not_paused(method):
    @functools.wraps(method)
    def guarded(self, tx, *args, **kwargs):
        assert not self.paused, "it is paused"
        return method(self, tx, *args, **kwargs)

    return guarded


class AccessControl:
    roles: Map[Owner, Role] = Map()

    def start(self, tx: Call, admin: Owner):
        self.roles[admin] = Role.ADMIN

    def has_role(self, role: Role, who: Owner) -> bool:
        return role in self.roles[who]

    @action
    @only(Role.ADMIN)
    def grant(self, tx: Call, role: Role, who: Owner):
        self.roles[who] |= role
        tx.emit("Granted", role=role, who=who)

    @action
    @only(Role.ADMIN)
    def revoke(self, tx: Call, role: Role, who: Owner):
        self.roles[who] &= ~role


class Pausable:
    paused: bool = False

    @action
    @only(Role.GUARDIAN)
    def pause(self, tx: Call, paused: bool = True):
        self.paused = paused


class Payment(NamedTuple):
    to: Owner
    amount: U64
    salt: U64 = 0


class Treasury(AccessControl, Pausable, PooledApp):
    DELAY = 10
    GRACE = 100

    usd: Token
    ready: Map[Hash, U64] = Map()

    def start(self, tx: Call, admin: Owner, funds: U64):
        super().start(tx, admin)
        tx.pay_in(self.usd, funds)

    @action
    @only(Role.PROPOSER)
    @when_not_paused
    def schedule(self, tx: Call, payment: Payment) -> Hash:
        key = grail.hash(*payment)
        assert key not in self.ready, "scheduled already"
        self.ready[key] = tx.height + self.DELAY
        tx.emit("Scheduled", **payment._asdict())
        return key

    @action
    @only(Role.GUARDIAN)
    def cancel(self, tx: Call, key: Hash):
        del self.ready[key]

    @action
    @only(Role.EXECUTOR)
    @when_not_paused
    def execute(self, tx: Call, payment: Payment):
        key = grail.hash(*payment)
        assert key in self.ready, "not scheduled"
        ready = self.ready.pop(key)
        assert ready <= tx.height < ready + self.GRACE, "not the time"
        tx.pay_out(self.usd, payment.amount, to=payment.to)


def story(net):
    admin, alice, guard, bob = (net.wallet(name) for name in ("admin", "alice", "guard", "bob"))
    usd = admin.issue(10**6, "USD").token
    app = admin.deploy(Treasury(usd=usd), admin=admin, funds=10_000, name="TREASURY")

    def refused(wallet, call, why):
        with pytest.raises(Unsatisfied, match=why):
            wallet.use(call)

    wage, theft = Payment(bob, 3_000), Payment(alice, 7_000)
    refused(alice, app.schedule(wage), "needs the role PROPOSER")
    admin.use(app.grant(Role.PROPOSER | Role.EXECUTOR, alice))
    assert admin.use(app.grant(Role.GUARDIAN, guard)).events[0].role is Role.GUARDIAN
    alice.use(app.schedule(wage))
    guard.use(app.cancel(alice.use(app.schedule(theft)).returned))
    refused(alice, app.execute(wage), "not the time")
    net.mine(10)
    guard.use(app.pause())
    refused(alice, app.execute(wage), "paused")
    guard.use(app.pause(False))
    admin.use(app.revoke(Role.PROPOSER, alice))
    assert app.state.roles[alice] == Role.EXECUTOR
    alice.use(app.execute(wage))
    refused(alice, app.execute(wage), "not scheduled")
    refused(alice, app.execute(theft), "not scheduled")
    assert (bob.balance().units(usd), app.state.holds["USD"]) == (3_000, 7_000)
