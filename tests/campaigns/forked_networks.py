"""Forks a local network, and makes the same random calls on both. Even hashes must be equal."""

from collections import Counter
from random import Random
from unittest import mock

from gallery import app_in
from reference_models import lockstep
from sample_apps.effects import EFFECTS, Stage
from scenarios.risks import accept_all_risks

import grail
from grail.contract.app_class.parameters import iter_parameters
from grail.contract.app_class.utxo_classes import get_actions
from grail.errors import GrailError, Unsatisfied

ORACLES = grail.OracleGroup()


def read_state(net, contracts):
    """Return the apps' maps, coins, orders and waiting payments, and all wallets' tokens."""
    apps = [(lockstep.seen(app), dict(app.waiting)) for app in map(net.app, contracts)]
    tokens = {wallet.name: dict(wallet.balance().balance.tokens) for wallet in net.wallets()}
    return apps, tokens, net.height


def list_contracts(sim):
    return [state.app.contract for state in sim.world.apps.values()]


def assert_same_state(sim, net):
    forked, real = (read_state(each, list_contracts(sim)) for each in (sim, net))
    assert forked == real, (forked, real)


def fork_completely(net, **options):
    sim = grail.simulate(fork=net, **options)
    assert not sim.world.directory.fork.omitted, sim.world.directory.fork.omitted
    assert_same_state(sim, net)
    for wallet in net.wallets():  # later, only the network charges fees
        assert sim.wallet(wallet.name).balance().sats == wallet.balance().sats
    return sim


def assert_same_deploy(forked, real):
    """Compare two calls that deploy a child. Its id depends on a UTXO, which a fork lacks."""
    assert sorted(forked["gets"].values()) == sorted(real["gets"].values()), (forked, real)


class ForkLockstep(lockstep.Lockstep):
    """A gallery app on a network, and on a fork of it."""

    def __init__(self, name, net, seed):
        self.random = Random(seed)
        self.app_class = app_in(name)
        self.count = Counter()
        self.net = net
        with mock.patch.object(grail, "OracleGroup", return_value=ORACLES):
            self.app = lockstep.while_open(name, self.app_class, net)
        self.people = [wallet.name for wallet in net.wallets()]
        self.fork()

    def fork(self):
        self.sim = fork_completely(self.net, automine=False)
        self.nets = self.sim, self.net
        self.apps = self.sim.app(self.app.contract), self.app

    def _argument(self, name, hint):
        if hint is grail.AgreedPrice:
            value = self.random.choice((8, 9, 10)) * 10**6
            return lambda _, app: ORACLES.sign(app, value)
        return super()._argument(name, hint)

    def _send(self, side, action, sender, arguments):
        net = self.nets[side]
        app = self.apps[side]
        try:
            call = getattr(app, action)(*(argument(net, app) for argument in arguments))
            return "accepted", lockstep.told(net.wallet(sender).use(call, slippage=10_000))
        except Unsatisfied as error:
            return "rejected", error.line
        except GrailError as error:
            return "invalid", type(error).__name__

    def _draw_call(self, outcome):
        """Search the fork for a call with this outcome, since most random calls are rejected."""
        actions = get_actions(self.app_class)
        for attempt in range(150):
            if attempt % 15 == 0:
                action = self.random.choice([*actions])
            hints = iter_parameters(actions[action], self.app_class)
            call = action, self.random.choice(self.people), [self._argument(*h) for h in hints]
            with self.sim.undo():
                if self._send(0, *call)[0] == outcome:
                    break
        return call

    def compare_call(self, outcome):
        call = self._draw_call(outcome)
        contracts = list_contracts(self.sim)
        forked, real = (self._send(side, *call) for side in (0, 1))
        for net in self.nets:
            net.mine()
        assert forked[0] == real[0], (call[:2], forked, real)
        self.count[forked[0]] += 1
        if list_contracts(self.sim) == contracts:
            assert forked == real, (call[:2], forked, real)
            assert_same_state(self.sim, self.net)
        else:
            assert_same_deploy(forked[1], real[1])
            self.fork()


def compare_gallery_app(name, seed, rounds):
    """Compare seven calls in each round, on a new fork. Returns the count of each outcome."""
    with grail.local(1, 1, proofs=False) as net:
        both = ForkLockstep(name, net, seed)
        contracts = list_contracts(both.sim)
        first_height = net.height
        first_state = read_state(net, contracts)
        for index in range(5 * rounds):
            if index >= rounds and both.count["accepted"]:  # some apps accept few random calls
                break
            for outcome in ["accepted"] * 5 + ["rejected"] * 2:
                both.compare_call(outcome)
            both.fork()
        assert read_state(grail.simulate(fork=net, height=first_height), contracts) == first_state
    return both.count


def compare_effects():
    """Compare a call with each effect that an action can have. Returns the count of each kind."""
    count = Counter()
    with grail.local(1, 1, proofs=False, automine=True) as net:
        real_stage = Stage.begun(net)
        sim = fork_completely(net)
        contracts = list_contracts(sim)
        stages = Stage(sim, sim.wallet("alice"), sim.wallet("bob")), real_stage
        for effect in EFFECTS:
            with sim.undo(), net.undo(), accept_all_risks():
                forked, real = (lockstep.told(s.alice.use(s.call(effect))) for s in stages)
                if list_contracts(sim) == contracts:
                    assert forked == real, (effect, forked, real)
                    assert_same_state(sim, net)
                    count["equal"] += 1
                else:
                    assert_same_deploy(forked, real)
                    count["deploys"] += 1
    return count
