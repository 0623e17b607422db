"""Writes networks.json.xz: local networks with unfinished work. The README lists them.

    PYTHONPATH=../../../scripts python networks.py     with 713775d3 only
"""

from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import anyio
import grail
from grail.client.chain import peg_outs
from program import make_market

DEPOSITS = 62
"""Enough zkBTC to pay the first part and then the whole peg-out again."""

PEG_OUTS = {"peg-out": (4_000_000, None), "keyed peg-out": (4_000_000, "leave"), "max peg-out": ("max", None)}


def expect_failure(call, *arguments, **options) -> None:
    try:
        call(*arguments, **options)
    except grail.errors.GrailError:
        return
    raise AssertionError("the call was not interrupted")


def after_the_first_part(fault):
    """Let a fault happen between the first two transactions of a peg-out."""
    send = peg_outs.send

    async def send_and_fail(*arguments, **options):
        receipt = await send(*arguments, **options)
        await anyio.to_thread.run_sync(fault)
        return receipt

    return patch.object(peg_outs, "send", send_and_fail)


def peg_in_many(net, wallet, count: int) -> None:
    """Give the vault so many coins of 97,968 sats. One transaction takes at most 20."""
    deposits = []
    for _ in range(count):
        deposits.append(wallet.deposit(100_000))
        net.mine()
    net.mine(6)
    for deposit in deposits:
        wallet.peg_in(deposit)
    net.mine()


def interrupt_peg_outs(net) -> Iterator[str]:
    alice, bob = net.wallet("alice"), net.wallet("bob")
    peg_in_many(net, alice, DEPOSITS)

    def stop_node():
        net.mine()
        net.network.kill("bitcoind")

    def stop_operator():
        net.network.kill("operator-01")

    for name, (units, once) in PEG_OUTS.items():
        with net.undo():
            with after_the_first_part(stop_node):
                expect_failure(alice.peg_out, units, bob, once=once)
            net.network.restart("bitcoind")
            yield f"{name}, first part paid"
            alice.retry()
            yield f"{name}, first part closed by retry"
    with net.undo():
        stop_operator()
        expect_failure(alice.peg_out, 4_000_000, bob)
        yield "peg-out, first part unsigned"
    with net.undo():
        with after_the_first_part(stop_operator):
            expect_failure(alice.peg_out, 4_000_000, bob)
        yield "peg-out, second part unsigned"


def open_pool(net) -> None:
    alice, dora = net.wallet("alice"), net.wallet("dora")
    for token in ("GOLD", "USD"):
        alice.issue(10**12, token)
        alice.transfer(token, 10**10, dora)
    net.mine()
    alice.create_pool("GOLD", 10**9, "USD", 2 * 10**9, name="POOL")
    net.mine()


def serve_market(net) -> Iterator[str]:
    open_pool(net)
    with make_market(net).serve(net.existing("dora").keep()) as keeper:
        for _ in range(2):
            net.mine()
            keeper.step()
        assert not keeper.errors
    yield "served market"


def interrupt_liquidity(net) -> Iterator[str]:
    open_pool(net)
    net.network.kill("operator-01")
    expect_failure(net.existing("dora").add_liquidity, net.app("POOL"), "1_000_000 GOLD")
    yield "pending liquidity"


if __name__ == "__main__":
    from released_networks import capture_network, start_network, write_networks

    networks = {}
    for scenario in interrupt_peg_outs, serve_market, interrupt_liquidity:
        with start_network() as network:
            networks |= {name: capture_network(network) for name in scenario(network)}
    write_networks(networks, Path(__file__).with_name("networks.json.xz"))
