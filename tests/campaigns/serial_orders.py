"""Random systems of apps that call and read each other, and random transactions of them.

    python tests/campaigns/serial_orders.py SYSTEMS TRANSACTIONS [FIRST SEED] [--interfaces]

A builder without the wallet's check asks an operator to sign each transaction. What it signs must be
what some order of the steps gives on `serial_judge`. A simulation must accept the same transactions.
With `--interfaces`, many calls go through an interface, and some actions deploy an app or call it.
"""

import importlib.util
import random
import re
import sys
import tempfile
import warnings
from collections import Counter
from pathlib import Path
from unittest.mock import patch

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support"))

from reference_models import serial_judge

import grail
from grail.contract.execution.merging.running import TooManyPaths
from grail.draft import other_apps
from grail.errors import InvalidInput, Refused, TooLarge, Unsatisfied

IMPORTS = "from grail import NOBODY, SATS, U64, Guarded, Interface, Map, PooledApp, Token, action\n"

STORE = """
USES = {}
class Store(PooledApp):
    token: Token
    n: U64 = 0
    fee: U64 = 3
    seen: U64 = 0
    xs: list[U64] = [0, 0]
    m: Map[U64, U64] = Map(capacity=7)
    apps_may_read = True

    class Loan(Guarded):
        debt: U64

    def start(self, tx):
        tx.pay_in(self.token, 1_000)
        tx.open(self.Loan(debt=0))

    def total(self):
        return self.n + self.xs[0]

    @action
    def bump(self, tx, k: U64):
        self.n += k
        return self.n

    @action
    def put(self, tx, k: U64):
        self.m[k % 2] += k

    @action
    def shift(self, tx, k: U64):
        self.xs[0] += k

    @action
    def renew(self, tx, k: U64):
        self.xs = [self.xs[1] + k, self.xs[0]]

    @action
    def fund(self, tx, k: U64):
        tx.pay_in(SATS, k)

    @action
    def lend(self, tx, loan: Loan, k: U64):
        loan.debt += k
"""

CHILD = """
class Child(PooledApp, Bumps):
    seen: U64
    n: U64 = 0

    def start(self, tx, k: U64):
        tx.pay_in(SATS, k)

    @action
    def bump(self, tx, k: U64):
        self.n += k
        return self.n
"""

CHANGES = {
    "bump": ("{}.n", "{}.total()"),
    "put": ("{}.m[k % 2]", "{}.m[1]"),
    "shift": ("{}.xs[0]", "{}.xs[1]", "sum({}.xs)"),
    "renew": ("{}.xs[0]",),
    "fund": ("{}.holds(SATS)",),
}
"""The actions of a store, each with the reads that may show it."""
CONSTANT = ("{0}.fee", "{0}.holds({0}.token)")
ACTIONS = ("go0", "go1", "go2")
ONE_CALL = [1, 0]
CALLS = {"go0": [0], "go1": ONE_CALL}
"""Of a middle app's actions, one only reads. One of each app calls once and then reads."""


class Differs(AssertionError):
    pass


def _body(dice, fields, subject, with_coin, calls):
    """Return an action's lines. Most concern one `subject`, so that reads and calls meet.

    `calls` has the chance of a call for each statement, and the last one for all further ones.
    """
    lines, left, names = [], [*fields], []
    for field, of in fields.items():
        if of == "Store" and subject in {"put", "shift", "renew"} and dice.random() < 0.5:
            lines.append(f"held_{field} = self.{field}.{'m' if subject == 'put' else 'xs'}")
            names.append(f"held_{field}[{'k % 2' if subject == 'put' else 0}]")
    if with_coin:
        left.remove("a")
        lines.append("tx.call(self.a.lend(loan, k))")
        lines.insert(dice.randrange(len(lines) + 1), "t = 7 * t + loan.debt")
    for at in range(dice.randint(2, 4)):
        about = subject if dice.random() < 0.9 else dice.choice([*CHANGES])
        if left and dice.random() < calls[min(at, len(calls) - 1)]:
            middles = [field for field in left if fields[field] != "Store"]
            left.remove(field := dice.choice(middles if middles and calls == ONE_CALL else left))
            name = about if fields[field] == "Store" else dice.choice([*ACTIONS, "go1"])
            lines.append(f"tx.call(self.{field}.{name}(k))")
            continue
        [field] = dice.choices([*fields], [4 if of == "Store" else 1 for of in fields.values()])
        reads = CHANGES[about] if dice.random() < 0.85 else CONSTANT
        read = dice.choice(reads if fields[field] == "Store" else ["{}.n"]).format(f"self.{field}")
        read = dice.choice(names) if names and dice.random() < 0.6 else read
        lines.append(f"t = 7 * t + {read}")
        if dice.random() < 0.1:
            lines.append(f"tx.require({read} % 5 != 4)")
    return ["t = k", *lines, "self.n += k", "self.seen = t"]


def _user(dice, name, fields, subject):
    lines = [f"class {name}(PooledApp):", *(f"    {f}: {of}" for f, of in fields.items())]
    lines += ["    n: U64 = 0", "    seen: U64 = 0", "    apps_may_read = True"]
    lines += ["    def start(self, tx):", "        tx.pay_in(SATS, 100_000)"]
    uses = {}
    has_one_store = [*fields.values()].count("Store") == 1
    for action in (*ACTIONS, *["pass_on"] * has_one_store):
        coin = "loan: Store.Loan, " * (action == "pass_on")
        lines += ["    @action", f"    def {action}(self, tx, {coin}k: U64):"]
        is_free = name == "Top" and action != "go1"
        calls = [0.9, 0.5, 0.2] if is_free else CALLS.get(action, [0.45])
        body = _body(dice, fields, subject, bool(coin), calls)
        lines += [f"        {line}" for line in body]
        uses[name, action] = re.findall(r"(tx\.call\()?self\.(\w+)\.(\w+)", " ".join(body))
    return "\n".join([*lines, f"USES |= {uses}", ""])


def system(dice):
    """Return the source of four classes, and how their apps name each other."""
    subject, stores = dice.choice([*CHANGES]), ["S0", "S1"]
    classes = {
        "Left": {"a": "Store", "b": "Store"},
        "Right": {"a": "Store", "b": "Store"} if dice.random() < 0.5 else {"a": "Store"},
        "Top": {"a": "Store", "left": "Left", "right": "Right"},
    }
    source = STORE + "".join(_user(dice, *each, subject) for each in classes.items())
    apps = {name: ("Store", {}) for name in stores}
    for name, of in (("L0", "Left"), ("L1", "Left"), ("R", "Right"), ("T", "Top")):
        order = stores if name != "L1" and dice.random() < 0.5 else dice.sample(stores, 2)
        named = dict(zip("ab", order, strict=True), left="L0", right="R")
        apps[name] = of, {field: named[field] for field in classes[of]}
    return source, apps


def _interface(name, actions):
    results = {each: " -> U64" * (each == "bump") for each in actions}
    lines = (f"    @action\n    def {a}(self, tx, k: U64){r}: ...\n" for a, r in results.items())
    return f"class {name}(Interface):\n{''.join(lines)}"


def with_interfaces(dice, source, wiring):
    """Rewrite a system. Each app field gets a twin of an interface's type, for calls but no reads."""

    def field(found):
        return f"{found[0]}\n    any_{found[1]}: {'Changes' if found[2] == 'Store' else 'Goes'}"

    def call(found):
        if dice.random() < 0.4:
            return found[0]
        pay = dice.choice(["{SATS: k}", "{SATS: 5}", "{}"])
        made = f"tx.call(self.any_{found[1]}.{found[2]}(k), pay={pay})"
        return f"t = 7 * t + {made}" if found[2] == "bump" else made

    def end(found):
        deploy = "self.child = tx.deploy(Child(seen=t), k=k)"
        use = "t += tx.call(self.child.bump(k), pay={})"
        [line] = dice.choices(["pass", deploy, use], [6, 3, 1])
        return f"{line}\n        {found[0]}"

    def without_reads(found):
        """Else most calls through an interface would be refused for a read of their callee."""
        reads = r"(?m)^ +(held_|t = 7 \* t \+ (?!loan)|tx\.require).*\n"
        return re.sub(reads, "", found[0]) if dice.random() < 0.5 else found[0]

    source = re.sub(r"(?s)t = k\n.*?self\.seen = t", without_reads, source)
    source = re.sub(r"(?m)^    (\w+): (Store|Left|Right)$", field, source)
    source = re.sub(r"tx\.call\(self\.(\w+)\.(\w+)\(k\)\)", call, source)
    source = re.sub(r"self\.seen = t", end, source)
    source = source.replace("Store(PooledApp)", "Store(PooledApp, Changes)")
    source = source.replace("(PooledApp):", "(PooledApp, Goes):\n    child: Child = NOBODY")
    declared = {"Bumps": ["bump"], "Changes": CHANGES, "Goes": ACTIONS}
    twins = {
        name: (of, named | {f"any_{each}": app for each, app in named.items()})
        for name, (of, named) in wiring.items()
    }
    return "".join(_interface(*each) for each in declared.items()) + CHILD + source, twins


def _imported(source, folder):
    path = Path(folder, f"apps_{abs(hash(source))}.py")
    path.write_text(IMPORTS + source)
    spec = importlib.util.spec_from_file_location(path.stem, path)
    module = sys.modules[path.stem] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return vars(module)


class Played:
    """The apps of a system on a network."""

    def __init__(self, net, classes, wiring):
        self.net, self.wallet, self.apps = net, net.wallet("alice"), {}
        gold = self.wallet.issue(10**6, "GOLD").token
        for name, (of, named) in wiring.items():
            fields = {field: self.apps[app] for field, app in named.items()} or {"token": gold}
            net.mine()
            self.apps[name] = self.wallet.deploy(classes[of](**fields), name=name)
        net.mine()

    def send(self, steps):
        """Return "" if the transaction took place, or else why it was refused."""
        try:
            with self.wallet.together(slippage=10_000) as t:
                for app, name, k in steps:
                    given = (1, k) if name in {"lend", "pass_on"} else (k,)
                    t.use(getattr(self.apps[app], name)(*given))
        except Refused as exc:
            self.wallet.give_up()  # a wallet keeps the coins of a request that operators have seen
            return exc.rule
        except (InvalidInput, Unsatisfied) as exc:
            return type(exc).__name__
        finally:
            self.net.mine()
        return ""

    def state(self, name):
        app = self.apps[name]
        state = app.state
        found = [state.n, state.seen, state.holds.get("sats", 0)]
        if name.startswith("S"):
            found += [[*state.xs], dict(state.m), app.positions[0].debt]
        if (child := getattr(state, "child", "nobody")) != "nobody":
            made = self.net.app(child).state
            found += [made.n, made.seen, made.holds.get("sats", 0)]
        return found


def _judged(app):
    found = [app.n, app.seen, app.held["sats"]]
    found += _judged(app.child) if getattr(app, "child", None) else []
    return found + ([app.xs, dict(app.m), app.coin.debt] if hasattr(app, "xs") else [])


def _given(app, name, k):
    if name == "lend":
        return lambda apps: (apps[app].coin, k)
    return lambda apps: (apps[app].a.coin, k) if name == "pass_on" else (k,)


def _uses(classes, wiring, app, name):
    """Yield the apps of a step as its source has them, each with whether it acts or is read."""
    yield app, True
    of, named = wiring[app]
    for call, field, member in classes["USES"].get((of, name), ()):
        yield from _uses(classes, wiring, named[field], member) if call else [(named[field], False)]


def _steps(dice, classes, wiring):
    """Return random steps. Few give an app two actions, and some read each other's apps."""
    names = ["T", "T", "T", "L0", "L0", "L0", "L1", "L1", "L1", "R", "R", "S0", "S1"]
    every, count = (*ACTIONS, *CHANGES, "lend", "pass_on"), dice.choice([1, 2, 2, 2, 3])
    tries = 300 * (count > 1 and dice.random() < 0.25)
    while True:
        apps, tries = dict.fromkeys(dice.choices(names, k=count)), tries - 1
        actions = {app: [n for n in every if hasattr(classes[wiring[app][0]], n)] for app in apps}
        steps = [(app, dice.choice(actions[app]), dice.randint(1, 9)) for app in apps]
        uses = [[*_uses(classes, wiring, *step[:2])] for step in steps]
        acting = [app for step in uses for app, acts in step if acts]
        cross = all(any(a in acting and (a, True) not in step for a, _ in step) for step in uses)
        is_single = len(acting) == len({*acting}) or dice.random() < 0.02
        if len(apps) == count and is_single and (cross or tries < 0):
            return steps


def play(seed, transactions, *, simulated_too=True, interfaces=False):
    """Return how the transactions of one system ended. Raises `Differs`."""
    dice, ends = random.Random(seed), Counter()
    source, wiring = system(dice)
    if interfaces:
        source, wiring = with_interfaces(dice, source, wiring)
    plain, judged = dict(serial_judge.NAMES), {}
    exec("from __future__ import annotations\n" + source, plain)
    for name, (of, named) in wiring.items():
        fields = {field: judged[app] for field, app in named.items()} or {"token": "GOLD"}
        judged[name] = serial_judge.deployed(plain[of](**fields))
    with (
        tempfile.TemporaryDirectory() as folder,
        warnings.catch_warnings(action="ignore"),
        patch.object(other_apps, "check_read_order", lambda _: None),
        grail.local(1, 1, proofs=False) as net,
    ):
        classes = _imported(source, folder)
        try:
            networks = [Played(net, classes, wiring)]
        except (TooManyPaths, TooLarge):
            return Counter(["a system that is too large"])
        networks += [Played(grail.simulate(), classes, wiring)] if simulated_too else []
        for _ in range(transactions):
            steps = _steps(dice, plain, wiring)
            said = f"seed {seed}: {steps} of {wiring} in\n{source}"
            refusal, *others = (each.send(steps) for each in networks)
            ends[refusal or "signed"] += 1
            if any(bool(other) != bool(refusal) for other in others):
                raise Differs(f"the network says {refusal!r}, the simulation {others}; {said}")
            if refusal:
                continue
            states = [{name: each.state(name) for name in wiring} for each in networks]
            for after in serial_judge.outcomes(judged, [(*s[:2], _given(*s)) for s in steps]):
                if all(state == {n: _judged(app) for n, app in after.items()} for state in states):
                    judged = after
                    break
            else:
                raise Differs(f"no order gives {states}; {said}")
    return ends


if __name__ == "__main__":
    numbers = [int(each) for each in sys.argv[1:] if each != "--interfaces"]
    systems, transactions, first = (*numbers, 0)[:3]
    total = Counter()
    for seed in range(first, first + systems):
        total += play(seed, transactions, interfaces="--interfaces" in sys.argv)
        print(seed, dict(total), flush=True)
