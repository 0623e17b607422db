"""Two ways to run an app with the same calls: on plain numbers, and compiled on a network.

Users are "alice", "bob" and "carol". A token is named like the field that holds it, and the app's
own token is "shares". A guarded coin is given by its serial number, and a price by its value.
"""

from __future__ import annotations

import inspect
from contextlib import ExitStack

import pytest

import grail
from grail.contract.app_class.parameters import iter_parameters
from grail.contract.app_class.utxo_classes import get_fields, get_hinted_coin_classes
from grail.contract.audit.invariant import Step, list_invariants
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import CoinRef, PriceArgument, StepInput, StepRejected
from grail.contract.audit.views import View
from grail.contract.datatypes.values import Token
from grail.contract.execution.price import Price
from grail.errors import Unsatisfied

REFUSED = (StepRejected, Unsatisfied)


def defaults_of(method):
    """Return the default values of a method's parameters, by name."""
    declared = inspect.signature(method).parameters.values()
    return {each.name: each.default for each in declared if each.default is not each.empty}


class Simulated:
    """Runs the methods as the audit does, and checks the app's invariants after each step."""

    def __init__(self, app, **given):
        self.app, self.chain = app, AuditChain(app)
        self.ids = {each.name: each for each in (*OWNERS, *self.chain.tokens, *self.chain.keys)}
        ids = {each.name: each for each in (*self.chain.tokens, *self.chain.keys)}
        given = defaults_of(app.start) | given
        given = ids | {name: self.ids.get(value, value) for name, value in given.items()}
        self._state = self.chain.execute(StepInput(OWNERS[0], "deploy", given), None).state

    @property
    def state(self):
        now = self.chain.get_visible_state(self._state)
        return View(self.chain, now.main_utxo, now.height, now.maps)

    def holds(self, token):
        return self.state.holds(self.ids[token])

    def ask(self, question, *given):
        coins = self._named(question, given).values()
        seen = [
            View(self.chain, self.chain.get_coin(self._state, each))
            if type(each) is CoinRef
            else each
            for each in coins
        ]
        return getattr(self.state, question)(*seen)

    def use(self, who, action, *given):
        """What the sender gets of each token, without zeros and sats."""
        step = self._step(StepInput(self.ids[who], action, self._named(action, given)))
        return {u: n for u, n in zip(step.units[:-1], step.flows(step.sender), strict=False) if n}

    def wait(self, blocks):
        self._step(StepInput(None, blocks=blocks))

    def _named(self, method, given):
        named = defaults_of(getattr(self.app, method))
        for (name, type_), value in zip(
            list(iter_parameters(getattr(self.app, method), self.app))[: len(given)],
            given,
            strict=True,
        ):
            if type_ is Price:
                named[name] = PriceArgument(value, 0, self.chain.keys[0])
            elif kinds := get_hinted_coin_classes(type_):
                named[name] = CoinRef(self.chain.layout.get_kind_number(kinds[0]), value)
            else:
                named[name] = self.ids.get(value, value)
        return named

    def _step(self, deed):
        done = self.chain.execute(deed, self._state)
        step = Step(
            self.chain,
            deed,
            self.chain.get_visible_state(self._state),
            self.chain.get_visible_state(done.state),
            done,
        )
        broken = [
            found.says for each in list_invariants(self.app) if (found := each.find_failure(step))
        ]
        assert not broken, broken
        self._state = done.state
        return step


class Compiled:
    """Runs the app's circuits. Each token has all 2^64 - 1 units, and alice has most of them."""

    def __init__(self, net, app, **given):
        self.net, self.cls, self.oracle = net, app, grail.Oracle()
        self.ids = {name: net.wallet(name) for name in ("alice", "bob", "carol")}
        alice, *others = self.ids.values()
        self.tokens = [name for name, type_ in get_fields(app).items() if type_ is Token]
        for name in self.tokens:
            self.ids[name] = alice.issue(2**64 - 1, name).token
            net.mine()
            for other in others:
                alice.transfer(self.ids[name], 10**15, to=other)
        net.mine()
        given = {name: self.ids.get(value, value) for name, value in given.items()}
        for name in self.tokens:
            field, _, at = name.partition("_")
            given[field] = [*given.get(field, []), self.ids[name]] if at else self.ids[name]
        if "oracle" in get_fields(app):
            given["oracle"] = self.oracle
        self.app = alice.deploy(app, **given, name="shares")

    @property
    def state(self):
        return self.app.state

    def holds(self, token):
        return self.state.holds.get(token, 0)

    def ask(self, question, *given):
        return getattr(self.app, question)(*given)

    def use(self, who, action, *given):
        priced = iter(self.tokens[1:])
        values = [
            self.oracle.sign(self.app, value, of=self.ids[next(priced)])
            if type_ is Price
            else self.ids.get(value, value)
            for (_, type_), value in zip(
                list(iter_parameters(getattr(self.cls, action), self.cls))[: len(given)],
                given,
                strict=True,
            )
        ]
        call = self.app.action(action)(*values)
        gets = self.ids[who].use(call, slippage="100%").gets  # only the app's rules may reject
        return {token: units for token, units in gets.items() if token != "sats"}

    def wait(self, blocks):
        self.net.mine(blocks)


@pytest.fixture(params=["simulated", pytest.param("compiled", marks=pytest.mark.nightly)])
def deploy(request):
    """`deploy(App, **fields)` returns a driver one block after the deployment."""
    with ExitStack() as stack:

        def deployed(app, **given):
            if request.param == "simulated":
                driver = Simulated(app, **given)
            else:
                net = stack.enter_context(grail.local(operators=1, quorum=1, proofs=False))
                driver = Compiled(net, app, **given)
            driver.wait(1)
            return driver

        yield deployed
