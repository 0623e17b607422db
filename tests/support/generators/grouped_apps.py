"""Random apps in two spellings: flat, and with their values grouped into random records.

A seed chooses an app's types, its formula, whether it has a bug, and the calls. Both spellings must
give the same results, the same verdicts of the wallet's guards and of the audit, and read the same
table.
"""

import csv
import linecache
import sys
import warnings
from collections import Counter
from enum import Enum
from functools import partial
from operator import attrgetter
from random import Random
from types import ModuleType

from drivers.programs import another

from grail import PooledApp, Token, action
from grail.connection.connection import Connection
from grail.errors import InvalidInput, LimitMissed, Unsatisfied
from grail.storage.store import MemoryStore

SAMPLES = {
    "U64": [0, 7, 10**12],
    "I64": [0, -5, 9],
    "U128": [0, 2**100],
    "bool": [False, True],
    "str": ["red", "green"],
    "Tier": ["BASIC", "GOLD"],
    "U64 | None": [None, 0, 3],
}
FORMULAS = [
    "amount * 1_000 // price",
    "(amount + 500) * 300 // price",
    "amount * 90 // (price + 7)",
]

SOURCE = """
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple
from grail import I64, SATS, U64, U128, Guarded, Map, Owner, PooledApp, action, invariant

class Tier(Enum):
    BASIC = 0
    GOLD = 1

{records}

class Account(NamedTuple):
    {account.fields}

class Grant(NamedTuple):
    {grant.fields}

class Sale(PooledApp):
    {state.fields}
    accounts: Map[{key.type}, Account] = Map(capacity=63)
    grants: Map[Owner, Grant] = Map(..., capacity=7)

    class Bond(Guarded):
        {bond.fields}

    def start(self, tx):
        tx.require(self.{state.paths[total]} == 0, "nothing is sold yet")

    def _save(self, price, total, heir):
        {state.store}

    @action
    def move(self, tx, price: U64, heir: Owner):
        self._save(price, self.{state.paths[total]}, heir)

    @action
    def buy(self, tx, {order.parameters}):
        {order.load}
        price = self.{state.paths[price]}
        who = tx.sender
        tx.pay_in(SATS, amount)
        bought = {formula}
        units = self.accounts[{key.values}].{account.paths[units]} + bought
        since = tx.height
        self.accounts[{key.values}] = Account({account.values})
        self._save(price, self.{state.paths[total]} + bought + {bug}, self.{state.paths[heir]})
        return units

    @action
    def lock(self, tx, {order.parameters}):
        {order.load}
        price = self.{state.paths[price]}
        worth = {formula}
        due = tx.height + 1_000 + market
        tx.open(self.Bond({bond.keywords}), {{SATS: amount}})

    @action
    def send(self, tx, {payment.parameters}):
        {payment.load}
        tx.require(amount <= self.grants[tx.sender].{grant.paths[eligible]}, "too much")
        tx.pay_in(SATS, amount)
        tx.pay_out(SATS, amount, to=to)

    @invariant
    def units_add_up(self, step):
        units = sum(account.{account.paths[units]} for account in self.accounts.values())
        return units == self.{state.paths[total]}
"""

ANYBODY_NAMES_THE_HEIR = """
    @invariant
    def owners_keep_their_role(self, step):
        return True
"""

BUGS = [None, "wrong total", "unguarded owner"]
"""The app's own invariant finds the first bug, and an invariant of every app the second."""


class Till(PooledApp):
    """An app at which sats are lost."""

    usd: Token

    @action
    def sweep(self, tx):
        return tx.collect(self.usd)


class Group:
    """Named values, such as a method's parameters, with the source code for one spelling of them.

    With `random`, some of them move into a record, which is a `Group` too.
    """

    def __init__(self, title, types, random):
        self.records = []
        self.paths = {name: name for name in types}
        self._inner = None
        self._inner_name = f"{title.lower()}_part"
        members = {name: (type_, name) for name, type_ in types.items()}
        if random is not None:
            self._group_members(f"{title}In", members, random)
            members = dict(random.sample(list(members.items()), len(members)))
        declarations = [f"{name}: {type_}" for name, (type_, _) in members.items()]
        expressions = {name: expression for name, (_, expression) in members.items()}
        member_types = ", ".join(type_ for type_, _ in members.values())
        self.names = list(members)
        self.type = f"tuple[{member_types}]" if len(members) > 1 else member_types
        self.fields = "; ".join(declarations)
        self.parameters = ", ".join(declarations)
        self.values = ", ".join(expressions.values())
        self.keywords = ", ".join(f"{name}={value}" for name, value in expressions.items())
        self.store = "; ".join(f"self.{name} = {value}" for name, value in expressions.items())
        self.load = "; ".join(f"{name} = {path}" for name, path in self.paths.items())

    def _group_members(self, title, members, random):
        count = max(1, len(members) - random.choice([0, 0, 1]))
        types = {name: members.pop(name)[0] for name in random.sample(list(members), count)}
        inner = Group(title, types, random if random.random() < 0.3 else None)
        head = random.choice(["class {}(NamedTuple)", "@dataclass(frozen=True)\nclass {}"])
        self._inner = inner
        self.records = [*inner.records, f"{head.format(title)}:\n    {inner.fields}"]
        self.paths |= {name: f"{self._inner_name}.{path}" for name, path in inner.paths.items()}
        members[self._inner_name] = (title, f"{title}({inner.values})")

    def pack(self, **values):
        """Return flat values as this spelling's keyword arguments."""
        if self._inner is not None:
            values[self._inner_name] = self._inner.pack(**values)
        return {name: values[name] for name in self.names}

    def unpack(self, holder):
        """Return the flat values of a state, a coin or a record. An enum becomes its name."""
        values = {name: attrgetter(path)(holder) for name, path in self.paths.items()}
        for name, value in values.items():
            if isinstance(value, str):
                values[name] = str(value)
            elif isinstance(value, Enum):
                values[name] = value.name
        return values


class Spelling:
    """The app of a seed, flat or grouped."""

    def __init__(self, seed, *, is_grouped):
        random = Random(seed)
        self.seed = seed
        self.bug = BUGS[seed % len(BUGS)]
        tag_type = random.choice(list(SAMPLES))
        self.tags = SAMPLES[tag_type]
        formula = random.choice(FORMULAS)
        types = {
            "state": {"price": "U64", "total": "U64", "heir": "Owner"},
            "key": {"market": "U64", "who": "Owner"},
            "account": {"units": random.choice(["U64", "U128"]), "since": "U64", "tag": tag_type},
            "grant": {"eligible": "U64", "claimed": "U64", "tag": tag_type},
            "bond": {"worth": "U64", "due": "U64", "tag": tag_type},
            "order": {"market": "U64", "amount": "U64", "tag": tag_type},
            "payment": {"to": "Owner", "amount": "U64"},
        }
        grouping = random if is_grouped else None
        self.groups = {name: Group(name.title(), types[name], grouping) for name in types}
        records = "\n\n".join(text for group in self.groups.values() for text in group.records)
        self.source = SOURCE.format(
            records=records, formula=formula, bug=int(self.bug == "wrong total"), **self.groups
        )
        if self.bug != "unguarded owner":
            self.source += ANYBODY_NAMES_THE_HEIR
        self.app = _load_module(f"sale_{seed}_{int(is_grouped)}", self.source).Sale


def _load_module(name, source):
    file = f"<{name}>"
    linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
    module = ModuleType(name)
    sys.modules[name] = module
    exec(compile(source, file, "exec"), vars(module))
    return module


def open_rival(net, app, app_class):
    """Return a wallet on another machine, whose calls count as front-running, and its handle."""
    if not isinstance(net, Connection):
        return net.wallet("rival"), app
    machine = another(net, MemoryStore())
    rival = machine.wallet("rival")
    net.faucet(rival.address, 10**6)
    return rival, machine.app(str(app.contract.token), app_class)


class Session:
    """Deploys one spelling, and makes the calls of its seed."""

    def __init__(self, spelling, net, till, folder):
        self.spelling = spelling
        self.groups = spelling.groups
        self.random = Random(spelling.seed)
        self.net = net
        self.till = till
        self.alice = net.wallet("alice")
        self.app = self._deploy(folder / "grants.csv")
        self.rival, self.rival_app = open_rival(net, self.app, spelling.app)

    def _deploy(self, file):
        group = self.groups["grant"]
        grant = {"eligible": 9_000, "claimed": 40, "tag": self.random.choice(self.spelling.tags)}
        columns = [("key", "alice"), *((group.paths[name], grant[name]) for name in grant)]
        self.random.shuffle(columns)
        with file.open("w", newline="") as stream:
            csv.writer(stream).writerows(zip(*columns, strict=True))
        state = self.groups["state"].pack(price=100, total=0, heir=self.alice)
        app = self.alice.deploy(self.spelling.app, grants=file, **state)
        self.net.mine()
        assert group.unpack(app.state.grants[self.alice]) == grant, self.spelling.source
        return app

    def _choose_call(self, name):
        amount = self.random.randrange(2_000, 10_000)
        if name == "send":
            payee = self.random.choice([self.till, self.till, self.alice])
            return self.app.send(**self.groups["payment"].pack(to=payee, amount=amount))
        tag = self.random.choice(self.spelling.tags)
        order = self.groups["order"].pack(market=self.random.randrange(2), amount=amount, tag=tag)
        return self.app.action(name)(**order)

    def run_step(self, name, *, is_previewed):
        """Let a rival change the app just before a call. Returns the verdict, and the state."""
        random = self.random
        call = self._choose_call(name)
        if is_previewed:
            call = self.app.preview(self.alice, call)
            self.net.mine(random.randint(1, 2))
        price = self.groups["state"].unpack(self.app.state)["price"]
        price = random.choice([price, price + 1, price * 2, price // 2 + 1])
        heir = random.choice([self.alice.address, self.till])
        self.rival.use(self.rival_app.move(price, heir))
        slippage = random.choice([50, 50, 2_000, 10_000])
        verdict = _judge_call(partial(self.alice.use, call, slippage=slippage))
        self.net.mine()
        state = self.app.state
        accounts = list(map(self.groups["account"].unpack, state.accounts.values()))
        bonds = list(map(self.groups["bond"].unpack, self.app.positions))
        return verdict, self.groups["state"].unpack(state), accounts, bonds


def _judge_call(send):
    with warnings.catch_warnings(record=True, action="always") as caught:
        try:
            receipt = send()
        except LimitMissed as error:
            return "limited", error.hint  # it has the lowest slippage that passes
        except InvalidInput:
            return ("rejected",)
        except Unsatisfied:
            return ("unsatisfied",)
    categories = [item.category for item in caught if issubclass(item.category, UserWarning)]
    return "warned" if categories else "sent", categories, receipt.returned, dict(receipt.gets)


def compare_calls(net, seed, rounds, folder):
    """Assert that both spellings behave alike. Returns how often each verdict was given."""
    alice = net.wallet("alice")
    token = alice.issue(10, "USD").token
    net.mine()
    till = alice.deploy(Till(usd=token), name="TILL")
    net.mine()
    steps = [("buy", False), ("buy", True), ("lock", True), ("send", False)] * rounds
    logs = []
    for is_grouped in (False, True):
        spelling = Spelling(seed, is_grouped=is_grouped)
        with net.undo():  # so that both run at the same heights
            session = Session(spelling, net, till, folder)
            logs.append([session.run_step(name, is_previewed=flag) for name, flag in steps])
    for step, flat, grouped in zip(steps, *logs, strict=True):
        assert flat == grouped, f"seed {seed}, {step}: {flat} != {grouped}\n{spelling.source}"
    return Counter(verdict[0] for verdict, *_ in logs[0])


def compare_audits(seed):
    """Assert that the audit reaches the same actions, and finds a bug only where there is one."""
    verdicts = []
    for is_grouped in (False, True):
        spelling = Spelling(seed, is_grouped=is_grouped)
        audit = spelling.app.audit(progress=False, strict=False)
        assert not audit.raised, f"{audit}\n{spelling.source}"
        assert bool(audit) == (spelling.bug is None), f"{audit}\n{spelling.source}"
        verdicts.append(audit.unused if audit else audit.promise)
    assert verdicts[0] == verdicts[1], f"{verdicts}\n{spelling.source}"
