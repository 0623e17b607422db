"""A wallet rejects a never-used address that others must pay."""

import re
from contextlib import nullcontext
from typing import NamedTuple

import pytest
from drivers import shell
from scenarios.risks import accept_all_risks, rejected, send_despite_risk

import grail
from grail import SATS, U64, Map, Owner, PooledApp, Token, action
from grail.bitcoin.addresses import to_address
from grail.client.guards.name_clashes import AppWarning

UNUSED = to_address(b"\0\x14" + bytes(range(20)), "bcrt")


class Roles(NamedTuple):
    payee: Owner
    rate: U64
    auditor: Owner


class Vault(PooledApp):
    treasury: Owner
    admin: Owner
    heir: Owner
    roles: Roles
    backup: Owner | None

    class Gift(grail.Guarded):
        agent: Owner
        receiver: Owner

    @action
    def deposit(self, tx, amount: U64):
        tx.pay_in(SATS, amount)

    @action
    def appoint(self, _tx, treasury: Owner):
        self.treasury = treasury

    @action
    def withdraw(self, tx, amount: U64):
        tx.pay_out(SATS, 10, to=self.roles.payee if tx.sender == self.admin else self.treasury)
        tx.pay_out(SATS, 10, to=self.backup or self.treasury)
        tx.pay_out(SATS, amount)

    @action
    def bequeath(self, tx):
        tx.pay_out(SATS, self.holds(SATS) // 2, to=self.heir)

    @action
    def give(self, tx, agent: Owner, receiver: Owner):
        tx.open(self.Gift(agent=agent, receiver=receiver), {SATS: 5_000})

    @action
    def revoke(self, tx, gift: Gift):
        tx.pay_out(SATS, 10, to=gift.agent, out_of=gift)
        tx.close(gift)

    @action
    def deliver(self, tx, gift: Gift):
        tx.pay_out(SATS, gift.holds(SATS), to=gift.receiver, out_of=gift)
        tx.close(gift)


class Referrals(PooledApp):
    roles: Map[Owner, Roles] = Map(capacity=7)
    treasuries: Map[U64, Owner]

    @action
    def refer(self, _tx, user: Owner, roles: Roles):
        self.roles[user] = roles

    @action
    def deposit(self, tx, amount: U64):
        tx.pay_in(SATS, amount)

    @action
    def withdraw(self, tx):
        tx.pay_out(SATS, 10, to=self.roles[tx.sender].payee)
        tx.pay_out(SATS, 10, to=self.treasuries[0])


@pytest.fixture(scope="module")
def _net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield net


@pytest.fixture
def users(_net):
    wallets = _net.wallet("alice"), _net.wallet("bob")
    with _net.undo():
        yield wallets


def rejects(slot):
    return rejected("funds_at_risk", match=f"{slot}.*{UNUSED}")


def build_vault(used, **fields):
    harmless = {"admin": UNUSED, "heir": UNUSED, "roles": Roles(used, 1, UNUSED), "backup": None}
    return Vault(**{"treasury": used} | harmless | fields)


@pytest.mark.parametrize(
    ("field", "value"),
    [("treasury", UNUSED), ("backup", UNUSED), ("roles", Roles(UNUSED, 1, UNUSED))],
)
def test_a_deploy_is_rejected_until_the_address_is_paid(users, field, value):
    alice, bob = users
    with rejects(field):
        alice.deploy(build_vault(alice, **{field: value}))
    alice.pay(1_000, UNUSED)
    vault = alice.deploy(build_vault(alice, **{field: value}))
    bob.use(vault.deposit(50_000))


def test_a_deposit_behind_an_unused_address_needs_a_preview_or_a_payment(users):
    alice, bob = users
    vault = alice.deploy(build_vault(alice))
    send_despite_risk(alice, vault, vault.appoint(UNUSED), "funds_at_risk")
    send_despite_risk(bob, vault, vault.deposit(50_000), "funds_at_risk")
    bob.use(vault.withdraw(10_000))
    alice.pay(1_000, UNUSED)
    bob.use(vault.deposit(50_000))


def test_only_a_call_that_stores_a_needed_address_is_rejected(users):
    alice, bob = users
    vault = alice.deploy(build_vault(bob))
    alice.use(vault.give(bob, UNUSED))
    with rejects("Gift.agent"):
        alice.use(vault.give(UNUSED, bob))
    bob.use(vault.deposit(50_000))
    with rejects("treasury"):
        alice.use(vault.appoint(UNUSED))
    alice.use(vault.appoint(bob))


def test_an_entry_of_a_map_stops_only_the_users_who_depend_on_it(users):
    alice, bob = users
    app = alice.deploy(Referrals, treasuries={0: alice})
    alice.use(app.refer(UNUSED, Roles(bob, 1, UNUSED)))
    send_despite_risk(alice, app, app.refer(bob, Roles(UNUSED, 1, bob)), "funds_at_risk", "payee")
    alice.use(app.deposit(50_000))
    with rejects("payee"):
        bob.use(app.deposit(50_000))


def test_a_first_entry_that_every_withdrawal_pays_stops_every_depositor(users):
    alice, bob = users
    with rejects("treasuries"):
        alice.deploy(Referrals, treasuries={0: UNUSED})
    with accept_all_risks(), pytest.warns(AppWarning):  # as an earlier release deployed it
        app = alice.deploy(Referrals, treasuries={0: UNUSED})
    with rejects("treasuries"):
        bob.use(app.deposit(50_000))


class Desk(PooledApp):
    credit: Map[Owner, U64] = Map(capacity=7)
    leader: Owner = grail.NOBODY

    @action
    def request(self, tx, to: Owner):
        tx.pay_in(SATS, 5_000)
        tx.emit("Requested", to=to)

    @action
    def redeem(self, tx, roles: Roles):
        self.credit[tx.sender] = 0
        tx.emit("Redeemed", roles=roles)

    @action
    def fund(self, tx, to: Owner, leader: Owner):
        tx.pay_in(SATS, 5_000)
        self.credit[to] += 5_000
        self.leader = leader
        tx.emit("Funded", to=to, leader=leader)

    @action
    def greet(self, tx, to: Owner):
        tx.emit("Greeted", to=to)


def test_a_sender_who_pays_for_an_event_with_an_unused_address_is_rejected(users):
    alice, bob = users
    desk = alice.deploy(Desk)
    bob.use(desk.request(alice))
    bob.use(desk.greet(UNUSED))
    bob.use(desk.fund(alice, UNUSED))
    bob.use(desk.fund(UNUSED, alice))
    with rejects("Requested.to"):
        bob.use(desk.request(UNUSED))
    with rejects("Redeemed.roles.payee"):
        bob.use(desk.redeem(Roles(UNUSED, 1, bob)))
    bob.pay(1_000, UNUSED)
    bob.use(desk.request(UNUSED))


class FeePool(PooledApp):
    """Only its trades pay the treasury."""

    eth: Token
    usd: Token
    treasury: Owner
    trades = grail.Trades("eth", "usd", "sell")
    liquidity_actions = grail.LiquidityActions(add="add", remove="remove")

    def start(self, tx):
        tx.pay_in(self.eth, 10**6)
        tx.pay_in(self.usd, 10**6)
        tx.mint(10**6)

    @action
    def appoint(self, _tx, treasury: Owner):
        self.treasury = treasury

    @action
    def sell(self, tx, token: Token, amount: U64):
        other = self.usd if token == self.eth else self.eth
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)
        tx.pay_out(token, 1, to=self.treasury)

    @action
    def add(self, tx, shares: U64):
        for token in self.eth, self.usd:
            tx.pay_in(token, grail.ceil_div(shares * self.holds(token), self.shares))
        tx.mint(shares)

    @action
    def remove(self, tx, shares: U64):
        for token in self.eth, self.usd:
            tx.pay_out(token, shares * self.holds(token) // self.shares)
        tx.burn(shares)


@pytest.fixture
def pool(users):
    alice, _ = users
    for name in "ETH", "USD":
        alice.issue(10**9, name)
    pool = alice.deploy(FeePool(eth="ETH", usd="USD", treasury=alice), name="POOL")
    send_despite_risk(alice, pool, pool.appoint(UNUSED), "funds_at_risk")
    return pool


def test_an_unused_address_stops_deposits_but_no_removal_of_shares(users, pool):
    alice, _ = users
    with rejects("treasury"):
        alice.add_liquidity(pool, 1_000, 1_000)
    assert alice.use(pool.remove(1_000)).gets["ETH"] == 1_000
    assert alice.remove_liquidity(pool, "50%").gets["ETH"] == 499_500


@pytest.mark.filterwarnings("default::grail.client.guards.name_clashes.AppWarning")
def test_the_hint_of_a_liquidity_call_names_a_command_that_works(pool, request, monkeypatch):
    net = request.getfixturevalue("_net")
    monkeypatch.setattr(grail, "connect", lambda *_, **__: nullcontext(net))
    first = shell.grail("pool", "add", "POOL", "1000", "1000", "--wallet", "alice")
    assert first.returncode
    hint = re.search(r"`grail (.+) \.\.\. (.+)`", " ".join(first.stderr.split()))
    words = *hint[1].split(), "POOL", "add", "1000", *hint[2].split()
    assert shell.grail(*words, "--wallet", "alice").returncode == 0
    assert pool.state.holds("ETH") == 10**6 + 1_000


class Peg(PooledApp):
    eth: Token
    usd: Token
    treasury: Owner

    @action
    def convert(self, tx, amount: U64):
        tx.pay_in(self.eth, amount)
        tx.pay_out(self.usd, amount - 1)
        tx.pay_out(self.usd, 1, to=self.treasury)


class Sweep(Peg):
    @action
    def convert(self, tx, amount: U64):
        tx.pay_out(self.eth, amount, to=self.treasury)
        tx.pay_out(self.usd, amount, to=self.treasury)


def test_a_swap_of_equal_amounts_depends_on_its_payee(users):
    alice, _ = users
    for name in "ETH", "USD":
        alice.issue(10**9, name)
    with rejects("treasury"):
        alice.deploy(Peg(eth="ETH", usd="USD", treasury=UNUSED))
    alice.deploy(Sweep(eth="ETH", usd="USD", treasury=UNUSED))
