"""Transactions of several apps: with real proofs and `kill -9`, and in a crowd. `-s` shows figures."""

from __future__ import annotations

import threading
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import count

import pytest
from harness.scale import scale_cases, scale_count
from kill_network import Client
from kill_together_client import Wish
from scenarios.markets import POOLS, PRICE, Market

import grail
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.nightly

JOBS = {
    "route": ("bob", ["DA", "AB", "BC"]),
    "arbitrage": ("zoe", ["AB", "BC", "CA"]),
    "liquidation": ("yan", ["BANK", "DA"]),
    "leverage": ("bob", ["DA", "BANK"]),
    "round_trip": ("bob", ["AB", "AB"]),
}
LOANS = 4 + scale_count(12)
"""One for each liquidation: two without a kill, and one for each step with a kill."""
TOLD = "request dropped, receipt given"


@pytest.fixture(scope="module")
def market():
    with (
        Devnet(progress=str) as devnet,
        grail.connect(devnet.file, progress=False, funds=10**7) as net,
    ):
        market = Market.begun(net)
        alice, bank = net.wallet("alice"), market["BANK"]
        alice.transfer("D", 10**7, "bob")
        net.wallet("yan")
        net.mine()
        for _ in range(LOANS):
            alice.use(bank.borrow(750_000, 10**6, market.oracle.sign(bank, PRICE)))
        net.mine()
        yield market


@pytest.mark.parametrize("kind", scale_cases([*JOBS]))
def test_kill_9_at_any_step_leaves_all_or_nothing_and_a_repeat_pays_once(market, kind):
    net, (wallet, names), loans = market.net, JOBS[kind], count(1)
    apps = [market[name] for name in names]
    stage_count = names.count(names[0])

    def wish(once=None):
        named = {"once": once}
        if "BANK" in names:
            named["price"] = dict(market.fallen())
        if kind == "liquidation":
            named["loan"] = next(loans)
        return Wish(kind, wallet, named)

    def since(lengths):
        """The txid of each new action of an app, which must be the same for all apps."""
        for _ in range(2):  # the operators may finish one while the histories are read
            found = {
                tuple(str(event.txid) for event in app.history()[length:])
                for app, length in zip(apps, lengths, strict=True)
            }
            if len(found) == 1:
                break
        [txids] = found
        return txids

    client = Client(net.session.file, "kill_together_client.py")
    try:
        assert wallet == "bob" or not market.holds(wallet)
        first = client.run(wish())["done"]
        assert first["signers"] >= 12
        assert [step["app"] for step in first["steps"]] == names
        assert wallet == "bob" or market.holds(wallet) == first["gets"] != {}
        first_step, *middle_steps, last_step = client.steps(wish())
        # A kill at the first step leaves nothing, and one at the last leaves all.
        steps = [first_step, *scale_cases(middle_steps), last_step]
        left = Counter()
        for number, step in enumerate(steps):
            net.mine()
            lengths, held = [len(app.history()) for app in apps], Counter(market.holds(wallet))
            asked = wish(f"{kind} {number}" if number % 3 == 0 or step == TOLD else None)
            client.begin(asked)
            assert not client.until(step)
            client.kill()
            if number % 2:
                net.mine()
            action_count = len(since(lengths))
            assert action_count in (0, stage_count), step
            left["all" if action_count else "nothing"] += 1
            client = Client(net.session.file, "kill_together_client.py")
            done = client.run(asked)["done"]
            net.mine()
            assert since(lengths) == (done["txid"],) * stage_count, step
            held.update(done["gets"])
            assert market.holds(wallet) == held, step
    finally:
        client.close()
    assert left.keys() == {"all", "nothing"}
    print(
        f"\n{kind}: {first['vsize']} vB, {first['constraints']} constraints, {dict(left)}: {steps}"
    )


ROUNDS, CHAIN = 3, 24
WISHES = [(["AB"], "A"), (["BC"], "C")] * 7 + [(["AB", "BC"], "A"), (["BC", "AB"], "C")] * 3


@pytest.mark.parametrize("where", ["local", "devnet"])
def test_routes_and_steady_users_of_their_pools_all_go_on(where):
    """Twenty users swap without a pause. A block comes only when both chains are full."""
    with ExitStack() as stack:
        if where == "local":
            net = stack.enter_context(grail.local(operators=4, quorum=3, proofs=False))
        else:
            devnet = stack.enter_context(Devnet(operators=4, quorum=3, progress=str))
            net = stack.enter_context(grail.connect(devnet.file, progress=False, funds=10**7))
            if "limitclustercount" not in net.portal.call(net.session.node.call, "getmempoolinfo"):
                pytest.skip("on a node without a cluster mempool, joined pools share 24 places")
        market, alice = Market.begun(net), net.wallet("alice")
        users = [net.wallet(f"user{number}") for number in range(len(WISHES))]
        for user, (_, give) in zip(users, WISHES, strict=True):
            alice.transfer(give, 10**7, user)
            net.mine()
        done, over = [[] for _ in users], threading.Event()

        def steady(number):
            while not over.is_set():
                done[number].append(users[number].swap(*WISHES[number], 10_000, patience=900))

        async def chains():
            await net.session.refresh()
            ledger = net.session.ledger
            pools = (ledger.holders(net.contract(name).nft) for name in ("AB", "BC"))
            return [len(ledger.find_unconfirmed_sources([pool.outpoint])) for [pool] in pools]

        blocks, last, since = [], None, time.monotonic()
        with ThreadPoolExecutor(len(users)) as threads:
            running = [threads.submit(steady, number) for number in range(len(users))]
            while not all(each.done() for each in running):
                time.sleep(0.5)
                failed = any(each.done() for each in running)
                if failed or min(map(len, done)) >= ROUNDS or len(blocks) >= 2 * ROUNDS:
                    over.set()
                if (now := net.portal.call(chains)) != last:
                    last, since = now, time.monotonic()
                if min(now) >= CHAIN or time.monotonic() - since > (3 if over.is_set() else 60):
                    blocks += [] if over.is_set() else [now]
                    net.mine()
        for each in running:
            each.result()
        counts = [*map(len, done)]
        print(f"\n{where}: chains at each block {blocks}, swaps by user {counts}")
        assert min(counts) >= ROUNDS
        assert len(blocks) < 2 * ROUNDS
        assert min(map(min, blocks)) >= CHAIN, "a pool was closed early"
        for name in ("AB", "BC"):
            holds = Counter(dict(zip(name, POOLS[name], strict=True)))
            for step in (step for own in done for receipt in own for step in receipt.steps):
                holds.subtract(step.gets if step.app == name else {})
            assert market[name].state.holds == holds
