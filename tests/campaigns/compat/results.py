"""Every member of the results of wallets, networks and apps, in a simulation and on a chain."""

from functools import cache

import grail
from compat import worlds
from compat.facts import attempt, facts_of, with_copies

CALLS = """
alice.pay({n}, bob)
[alice.pay({n}, bob, once="key") for _ in range(2)][1]
alice.issue({n}, "NEW")
alice.transfer("{token}", {n}, bob)
alice.swap({pool}, "B", {n})
alice.swap(net.route("A", "C", {n}))
alice.use(POOL.swap({n}, a_to_b=True))
alice.use(FUND.pledge({n}))
[alice.use(FUND.pledge({n} // 2), once="key") for _ in range(2)][1]
FUND.preview(alice, FUND.pledge({n}))
FUND.missing()
FUND.positions
FUND.state.given
FUND.events()
{app}.state
{app}.history()
{who}.balance()
net.balances()
net.pool({pool})
net.pool({pool}).quote("B", {n})
net.prices({pool})
net.route("A", "C", {n})
net.trace(alice.use(AMM.sell("B", {n})))
net.fate(alice.pay({n}, bob))
net.faucet(bob, {n})
alice.create_pool("A", {n}, "C", 10**6, name="NEW")
alice.add_liquidity(POOL, {n}, {n})
alice.remove_liquidity(POOL, {n})
alice.deposit({n} + 50_000)
(d := alice.deposit({n} + 50_000), net.mine(6), alice.peg_in(d))[2]
(d := alice.deposit(10**6), net.mine(6), alice.peg_in(d), alice.peg_out({n}))[3]
together(alice, POOL.swap({n}, a_to_b=True), FUND.pledge({n}))[0]
together(alice, POOL.swap({n}, a_to_b=True), FUND.pledge({n}))[1]
error(alice.use, FUND.pledge(10**6 + {n}))
error(bob.use, FUND.withdraw(1))
error(bob.transfer, "{token}", {odd}, alice)
error(alice.pay, {odd}, bob)
error(alice.swap, {pool}, "B", {n}, least=10**9)
"""


def together(wallet, *calls):
    with wallet.together() as steps:
        for call in calls:
            steps.use(call)
        preview = steps.preview()
    return preview, steps.receipt


def error(call, *given, **named):
    try:
        return call(*given, **named)
    except grail.errors.GrailError as refusal:
        return refusal


def inputs(random):
    effects = {
        effect.name: release  # the oldest that has it
        for release in worlds.RELEASES
        for effect in worlds.released(release, "effects").EFFECTS
    }
    for kind in ("simulation", "chain"):
        yield from ({"kind": kind, "call": call} for call in worlds.variants(random, CALLS, 2))
        yield from ({"kind": kind, "call": name, "release": of} for name, of in effects.items())


@cache
def _stage(kind, effects):
    return effects.Stage.begun(worlds.network(kind))


def _effect(kind, name, release):
    effects = worlds.released(release, "effects")
    stage, [effect] = _stage(kind, effects), [e for e in effects.EFFECTS if e.name == name]
    with stage.net.undo():
        app, call = stage.net.app(effect.app), stage.call(effect)
        return {
            "preview": attempt(lambda: facts_of(app.preview(stage.alice, call), 2)),
            "receipt": attempt(lambda: facts_of(stage.alice.use(call), 2)),
            "state": facts_of(app.state, 1),
        }


def answer(kind, call, release=None):
    if release:
        return _effect(kind, call, release)
    with worlds.market(kind) as net:
        names = {name: net.app(name) for name in ("POOL", "AMM", "FUND")}
        names |= {name: net.wallet(name) for name in ("alice", "bob")}
        return with_copies(eval(call, names | {"net": net, "together": together, "error": error}))
