"""Makes the same random calls in a simulation and on a real network, and compares all results."""

from __future__ import annotations

import importlib
import io
import re
import warnings
from collections import Counter
from contextlib import redirect_stdout, suppress
from hashlib import sha256
from random import Random
from unittest import mock

from scenarios.risks import accept_all_risks

import grail
from grail.contract.app_class.parameters import iter_parameters
from grail.contract.app_class.utxo_classes import (
    get_actions,
    get_hinted_coin_classes,
    get_view_methods,
)
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.errors import GrailError, Unsatisfied

ORACLE = grail.Oracle(bytes(32))


def story(name, net):
    """Run the story of a file of the gallery, and return its app."""
    with redirect_stdout(io.StringIO()), mock.patch.object(grail, "Oracle", return_value=ORACLE):
        app = importlib.import_module(name).main(net)
    net.mine()
    return app


ENDING = {"english_auction": ("SALE", False), "private_vote": ("VOTE", True)}
"""Apps that refuse every call after their stories: each one's name, and whether it opens only after
its story's long wait."""


class Stop(Exception):
    """Ends a story early."""


def while_open(name, app_class, net):
    """Run a story as far as its app takes calls, and return the app."""
    if name == "uniswap_factory":  # the story's two tokens have their pair already
        net.wallet("alice").issue(10**12, "TIN")
    if name not in ENDING:
        return story(name, net)
    (deployed, waits), mine = ENDING[name], type(net).mine

    def mine_or_stop(self, blocks=1):
        mine(self, blocks if waits else 1)
        if blocks > 1:
            raise Stop

    with mock.patch.object(type(net), "mine", mine_or_stop), suppress(Stop):
        story(name, net)
    return net.app(deployed, app_class)


def without_hashes(value):
    """Hashes of owners, tokens and notes differ between networks, and so does their order as keys."""
    text = re.sub("[0-9a-f]{64}", "#", repr(value))
    return re.sub(r"'#': \d+(, '#': \d+)+", lambda run: ", ".join(sorted(run[0].split(", "))), text)


def told(receipt):
    said = receipt.as_dict()
    return {key: said.get(key) for key in ("gets", "wrote", "events", "opened", "returned")}


def seen(app):
    coins = [app.state, *app.positions]
    return [{**coin.as_dict(), "holds": sorted(coin.holds.items())} for coin in coins]


class Lockstep:
    """An app of the gallery that takes calls, on both networks."""

    def __init__(self, name, app_class, net, seed):
        self.random, self.app_class = Random(seed), app_class
        self.nets = grail.simulate(automine=False), net
        self.apps = [while_open(name, app_class, each) for each in self.nets]
        self.people = [wallet.name for wallet in self.nets[0].wallets()]
        self.count = Counter()

    def _number(self):
        """Any size, or near a number that the app or a wallet has."""
        random, state = self.random, self.apps[0].state
        held = [self.nets[0].wallet(name).balance().held() for name in self.people]
        known = [*state.holds.values(), *(n for n in state.fields.values() if type(n) is int)]
        known += [n for each in held for name, n in each.items() if name != "sats"]
        if known and random.random() < 0.5:
            return min(abs(random.choice(known)) // random.choice((1, 2, 10, 1_000)), 2**63 - 1)
        return random.randrange(1 << random.choice((1, 2, 4, 10, 20, 40, 63)))

    def _argument(self, name, hint):
        """Return a function that gives the argument for a network and its app."""
        random, state = self.random, self.apps[0].state
        if hint is grail.Price:
            value = random.choice((1_000, 1_800, 3_000, 60_000)) * 10**8
            of = state.reserves[int(name[-1])]
            return lambda net, app: ORACLE.sign(app, value, of=net.token(str(of)))
        if hint is grail.Note:
            owner, number = random.choice(self.people), random.randrange(3)
            return lambda net, app: net.wallet(owner).note(app, number)
        if isinstance(hint, ListType):  # of tuples
            rows = [[self._argument(name, part) for part in hint.parts] for _ in range(hint.most)]
            return lambda net, app: [tuple(part(net, app) for part in row) for row in rows]
        if getattr(hint, "RECORD", None):
            parts = [self._argument(*each) for each in hint.PARTS.items()]
            return lambda net, app: [part(net, app) for part in parts]
        if hasattr(hint, "ENUM"):
            value = hint.member_at(random.choice(hint.stored_numbers()))
        elif hint is grail.Hash:
            value = grail.hash(random.randrange(3))
        elif hint is grail.Bytes32:
            value = random.choice((bytes(32), sha256(bytes(32)).digest()))
        elif hint is grail.Owner:
            value = random.choice(self.people)
        elif hint is grail.Token:
            value = random.choice(
                [name for name in self.nets[0].world.labels.own if name != self.apps[0].name]
            )
        elif get_hinted_coin_classes(hint):
            value = random.randrange(1, state.opened + 2)
        elif hint in (bool, str):
            value = random.choice((True, False) if hint is bool else ("a", "bc"))
        else:
            value = self._number()
            value = random.choice((-1, 1)) * (value % 100) * 60 if hint is grail.I64 else value
        return lambda *_: value

    def step(self):
        """Make one call, or ask one question, on both networks."""
        random, actions = self.random, get_actions(self.app_class)
        methods = actions if random.random() < 0.85 else get_view_methods(self.app_class) or actions
        name, who = random.choice([*methods]), random.choice(self.people)
        given = [self._argument(*each) for each in iter_parameters(methods[name], self.app_class)]
        blocks, results = random.choice((1, 1, 1, 2, 30)), []
        for net, app in zip(self.nets, self.apps, strict=True):
            try:
                with warnings.catch_warnings(action="ignore"), accept_all_risks():
                    result = getattr(app, name)(*(each(net, app) for each in given))
                    if name in actions:
                        result = told(net.wallet(who).use(result, slippage=10_000))
                outcome = "accepted"
            except Unsatisfied as error:
                result, outcome = error.line, "refused"
            except GrailError as error:
                result, outcome = type(error).__name__, "invalid"
            net.mine(blocks)
            results.append((outcome, without_hashes(result), without_hashes(seen(app)), net.height))
        assert results[0] == results[1], (name, who, [each[:2] for each in results])
        self.count[outcome] += 1
