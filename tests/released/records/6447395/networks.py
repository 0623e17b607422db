"""Writes networks.json.xz: local networks with unfinished work. The README lists them.

    PYTHONPATH=../../../scripts:../../../support python networks.py     with 6447395a only
"""

import inspect
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

from calls import CALLS
from grail.payments import steps
from program import begin, deploy_router, make_market, open_pools

DEPOSITS = 45
"""Enough zkBTC to pay the whole peg-out twice."""

PEG_OUT = 2_100_000
"""It needs two transactions."""

ALSO_RECORDED = ("payment", "swap", "block", "keyed block")


class Killed(BaseException):
    """Stands for `kill -9`: no handler of the SDK's errors sees it."""


def kill_after(name: str, count: int = 1):
    """End the call when a function of `steps` has returned so many times."""
    step = getattr(steps, name)
    remaining = iter(reversed(range(count)))

    def count_down(result):
        if not next(remaining):
            raise Killed
        return result

    async def run_async(*arguments, **options):
        return count_down(await step(*arguments, **options))

    def run(*arguments, **options):
        return count_down(step(*arguments, **options))

    return patch.object(steps, name, run_async if inspect.iscoroutinefunction(step) else run)


def interrupt(kill, call, *arguments, **options) -> None:
    try:
        with kill:
            call(*arguments, **options)
    except Killed:
        return
    raise AssertionError("the call was not interrupted")


def interrupt_calls(net) -> Iterator[str]:
    begin(net)
    net.mine(6)
    yield "adapter and stages"

    for name, call in CALLS.items():
        last_steps = {"unsent": "store_pending", "paid": "broadcast_transaction"}
        if name in ALSO_RECORDED:
            last_steps["paid and recorded"] = "mark_broadcast"
        for state, last_step in last_steps.items():
            with net.undo():
                interrupt(kill_after(last_step), call, net, net.existing("carol"))
                yield f"{name}, {state}"


def interrupt_deploy(net) -> Iterator[str]:
    open_pools(net)
    interrupt(kill_after("store_pending", 2), deploy_router, net, "POOL", "ROUTER")
    yield "deploy, adapter paid"


def interrupt_peg_out(net) -> Iterator[str]:
    alice, bob = net.wallet("alice"), net.wallet("bob")
    deposits = []
    for _ in range(DEPOSITS):
        deposits.append(alice.deposit(100_000))
        net.mine()
    net.mine(6)
    for deposit in deposits:
        alice.peg_in(deposit)
    net.mine()

    with net.undo():
        interrupt(kill_after("broadcast_transaction"), alice.peg_out, PEG_OUT, bob)
        yield "peg-out, first part paid"
    interrupt(kill_after("store_pending", 2), alice.peg_out, PEG_OUT, bob)
    yield "peg-out, second part unsent"


def interrupt_merge(net) -> Iterator[str]:
    alice = net.wallet("alice")
    for _ in range(7):
        net.faucet(alice, 100_000)
    net.mine(6)
    with patch("grail.client.chain.merging.MOST_COINS", 4):
        interrupt(kill_after("broadcast_transaction"), alice.merge)
    yield "merge, first part paid"


def fail_a_form(net) -> Iterator[str]:
    from scenarios.page_world import Served

    open_pools(net)
    with Served(net) as api:
        card = api.post("card/swap", wallet="bob", give="USD", get="GOLD", amount="1000000")
        net.existing("alice").swap(net.app("POOL"), "USD", 10**8)
        headers = {"Idempotency-Key": "monday", "Grail-Display": "BTC"}
        assert api.http.post("swap", json=card["terms"], headers=headers).is_error
    yield "failed form"


def serve_market(net) -> Iterator[str]:
    alice, dora = net.wallet("alice"), net.wallet("dora")
    for token in ("GOLD", "USD"):
        alice.issue(10**12, token)
        alice.transfer(token, 10**10, dora)
    net.mine()
    alice.create_pool("GOLD", 10**9, "USD", 2 * 10**9, name="POOL")
    net.mine()

    with make_market(net).serve(dora.keep()) as keeper:
        for _ in range(2):
            net.mine()
            keeper.step()
        assert not keeper.errors
    yield "served market"


SCENARIOS = interrupt_calls, interrupt_deploy, interrupt_peg_out, interrupt_merge, fail_a_form, serve_market

if __name__ == "__main__":
    from released_networks import capture_network, start_network, write_networks

    networks = {}
    for scenario in SCENARIOS:
        with start_network() as network:
            networks |= {name: capture_network(network) for name in scenario(network)}
    write_networks(networks, Path(__file__).with_name("networks.json.xz"))
