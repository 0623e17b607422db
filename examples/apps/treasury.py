"""A treasury behind a timelock, with roles and a pause as base classes to copy.

`AccessControl` and `Pausable` follow OpenZeppelin's, but one admin role manages all roles. An admin
can give himself every role and revoke the guardians', so he can take the funds after the delay.
"""

import functools
from collections.abc import Callable
from enum import Flag, auto
from typing import Annotated, Any, Final, NamedTuple, TypeVar, cast

import grail
from grail import U64, Call, Hash, Map, Owner, PooledApp, Step, Token, action, invariant

Method = TypeVar("Method", bound=Callable[..., Any])

Dollars = Annotated[U64, grail.AmountOf("usd")]


class Role(Flag):
    """What an owner may do. He can have several roles."""

    ADMIN = auto()
    PROPOSER = auto()
    EXECUTOR = auto()
    GUARDIAN = auto()


def only(role: Role) -> Callable[[Method], Method]:
    """Refuse a sender who lacks this role."""

    def decorate(method: Method) -> Method:
        @functools.wraps(method)
        def checked(self: "AccessControl", tx: Call, *args: Any, **kwargs: Any) -> Any:
            if not self.has_role(role, tx.sender):
                raise PermissionError(f"needs the role {role.name}")
            return method(self, tx, *args, **kwargs)

        return cast(Method, checked)

    return decorate


def when_not_paused(method: Method) -> Method:
    """Refuse the call during a pause."""

    @functools.wraps(method)
    def checked(self: "Pausable", tx: Call, *args: Any, **kwargs: Any) -> Any:
        tx.require(not self.paused, "it is paused")
        return method(self, tx, *args, **kwargs)

    return cast(Method, checked)


class AccessControl:
    """Roles for any app. Its `start` must name the first admin."""

    roles: Map[Owner, Role] = Map(capacity=500)

    def has_role(self, role: Role, who: Owner) -> bool:
        """Whether somebody has all these roles."""
        return role in self.roles[who]

    @action
    @only(Role.ADMIN)
    def grant(self, tx: Call, role: Role, who: Owner) -> None:
        """Give roles."""
        self.roles[who] |= role
        tx.emit("Granted", role=role, who=who)

    @action
    @only(Role.ADMIN)
    def revoke(self, tx: Call, role: Role, who: Owner) -> None:
        """Take roles away. An admin cannot dismiss himself, so one always remains."""
        tx.require(who != tx.sender or Role.ADMIN not in role, "ask another admin")
        self.roles[who] &= ~role
        tx.emit("Revoked", role=role, who=who)


class Pausable:
    """A pause for an app with `AccessControl`."""

    paused: bool = False

    @action
    @only(Role.GUARDIAN)
    def pause(self, tx: Call, paused: bool = True) -> None:
        """Begin or end a pause."""
        self.paused = paused
        tx.emit("Paused", paused=paused)


class Payment(NamedTuple):
    """`salt` tells two equal payments apart."""

    to: Owner
    amount: Dollars
    salt: U64 = 0


class Treasury(AccessControl, Pausable, PooledApp):
    """Makes a payment from `DELAY` blocks after it was scheduled, for `GRACE` blocks."""

    DELAY: Final = 10
    GRACE: Final = 100

    usd: Token
    ready: Map[Hash, U64] = Map(capacity=500)

    def start(self, tx: Call, admin: Owner, funds: Dollars) -> None:
        """Name the first admin, and pay the funds in."""
        self.roles[admin] = Role.ADMIN
        tx.pay_in(self.usd, funds)

    @action
    @only(Role.PROPOSER)
    @when_not_paused
    def schedule(self, tx: Call, payment: Payment) -> None:
        """Announce a payment."""
        key = grail.hash(*payment)
        tx.require(key not in self.ready, "scheduled already")
        self.ready[key] = tx.height + self.DELAY
        tx.emit("Scheduled", payment=payment, key=key)

    @action
    @only(Role.GUARDIAN)
    def cancel(self, tx: Call, key: Hash) -> None:
        """Stop the payment with the key that its event shows."""
        self.ready.pop(key)
        tx.emit("Cancelled", key=key)

    @action
    @only(Role.EXECUTOR)
    @when_not_paused
    def execute(self, tx: Call, payment: Payment) -> None:
        """Make a scheduled payment."""
        ready = self.ready.pop(grail.hash(*payment))  # refuses one that is not scheduled
        tx.require(ready <= tx.height < ready + self.GRACE, "not the time")
        tx.pay_out(self.usd, payment.amount, to=payment.to)

    @invariant
    def an_admin_remains(self, _: Step) -> bool:
        """Somebody can always manage the roles."""
        return any(Role.ADMIN in roles for roles in self.roles.values())

    @invariant
    def payments_follow_the_rules(self, step: Step) -> bool:
        """Only an executor pays: as scheduled, in time, and outside a pause."""
        if step.action != "execute":
            return bool(self.holds(self.usd) >= step.before.holds(self.usd))
        payment = step.args.payment
        ready = step.before.ready[grail.hash(*payment)]
        return bool(
            0 < ready <= self.height < ready + self.GRACE
            and not self.paused
            and Role.EXECUTOR in self.roles[step.sender]
            and step.gets(payment.to, self.usd) == payment.amount
        )

    @invariant
    def a_schedule_stays(self, step: Step) -> bool:
        """Nobody postpones a scheduled payment."""
        return all(self.ready.get(key, at) == at for key, at in step.before.ready.items())


def main(net: grail.Connection) -> Treasury:
    """Alice schedules Bob's wage, and pays it after the delay."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    usd = alice.issue(1_000_000, "USD").token
    net.mine()
    treasury = alice.deploy(Treasury(usd=usd), admin=alice, funds=10_000)
    net.mine()
    alice.use(treasury.grant(Role.PROPOSER | Role.EXECUTOR, alice))
    net.mine()
    wage = Payment(bob, 3_000)
    alice.use(treasury.schedule(wage))
    net.mine(Treasury.DELAY)
    alice.use(treasury.execute(wage))
    net.mine()
    print("bob has:", bob.balance()[usd])
    return treasury


if __name__ == "__main__":
    with grail.local() as network:
        main(network)
