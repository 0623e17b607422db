"""Bitcoin goes in, is traded, and comes out again.

    python examples/demo.py --local   on a network in this process: `make demo`
    python examples/demo.py           on a Bitcoin node and real processes: `make demo-devnet`
    python examples/demo.py 16 12     with 16 operators, 12 of whom must sign, in place of 4 and 3

Runs one scenario with two attempted thefts, and shows the final balances. The exit code is 0
only when every operator refused both attempts and the books add up to the sat.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from rich.console import Console

import grail
import grail_devnet
from grail.commands.terminal import errors_in_one_line
from grail.connection.connection import Connection, Wallet, connect
from grail.display import Cell, text_table
from grail.payments.receipt import Receipt
from grail.protocol.charms.app import App
from grail.quorum.transport import Transport
from grail.thefts import attacks
from grail.thefts.attacks import Attack
from grail.views.views import PoolView
from grail_devnet.local.operators import EnclavesHere
from grail_devnet.network.enclave_socket import SocketTransport

GIVEN = 2_000_000
"""Sats that Alice begins with."""

ISSUED = 1_000_000
"""Units of Alice's own token, TOK."""

console = Console(highlight=False, soft_wrap=True)


@contextmanager
def step(text: str) -> Iterator[list[Receipt]]:
    """Print what is done, how long it took, and which transactions it made."""
    begun, made = time.monotonic(), list[Receipt]()
    with console.status(text):
        yield made
    ids = ", ".join(str(receipt.txid)[:8] for receipt in made)
    seconds = f"{time.monotonic() - begun:5.1f} s"
    console.print(f"{seconds}  {text}" + (f"  [dim]tx {ids}[/]" if ids else ""))


def refused(net: Connection, operators: Transport, count: int, attack: Attack) -> bool:
    """Send an attack to each operator's enclave. Returns whether all refuse it by its rule."""
    verdict = net.portal.call(attacks.ask, net.session, attack, operators, count)
    refusals = len(verdict.refusals)
    mark = "[green]refused[/]" if verdict.refused else "[red]NOT REFUSED[/]"
    console.print(f"{mark}  {attack.title}: {attack.rule} ({refusals} of {count} operators)")
    return verdict.refused and refusals == count


def balance_sheet(
    wallets: Sequence[Wallet], pool: PoolView, vault: int, fees: int, tokens: Sequence[App]
) -> tuple[str, int]:
    """Who has what, as a table, and the difference between the sums and what they must be."""
    lines: dict[str, list[int]] = {}
    for wallet in wallets:
        held = wallet.balance()
        lines[wallet.name.capitalize()] = [
            held.sats + held.balance.carriers,
            *(held.units(token) for token in tokens),
        ]
    lines["the pool"] = [pool.port.coin.sats, *(pool.reserves[token] for token in tokens)]
    lines["the operators' vault"] = [vault, *(0 for _ in tokens)]
    lines["miners (fees)"] = [fees, *(0 for _ in tokens)]
    sums = [sum(column) for column in zip(*lines.values(), strict=True)]
    due = [GIVEN, vault, ISSUED]  # what Alice began with; a sat in the vault for each zkBTC
    rows: list[list[Cell]] = [[who, *(has or None for has in line)] for who, line in lines.items()]
    rows += [["total", *sums], ["expected", *due]]
    difference = sum(abs(has - must) for has, must in zip(sums, due, strict=True))
    return text_table(["", "sats", "sats of zkBTC", "TOK"], rows), difference


def story(net: Connection, operators: Transport, count: int) -> bool:
    """Run the scenario. Returns whether the operators refused both thefts, and the books add up."""
    call, session = net.portal.call, net.session
    alice, bob = net.wallet("alice"), net.wallet("bob")
    net.faucet(alice, GIVEN)
    before = len(net.receipts)

    with step("Alice deposits 1,000,000 sats at an address that the operators control"):
        deposit = alice.deposit(1_000_000)
        net.mine(6)  # a peg-in needs six confirmations
    held = refused(net, operators, count, call(attacks.inflated_mint, session, deposit))
    with step(
        "peg in: the deposit moves to the vault, and Alice gets zkBTC 1:1, less the fee"
    ) as made:
        made.append(alice.peg_in(deposit))
        net.mine()
    with step("Alice sends Bob 200,000 sats of zkBTC, and 20,000 sats for fees") as made:
        made.append(alice.transfer(net.zkbtc, 200_000, bob))
        made.append(alice.pay(20_000, bob))
        net.mine()
    with step("Alice issues a token, TOK, and creates a TOK/zkBTC pool") as made:
        token = alice.issue(ISSUED, "TOK")
        opened = alice.create_pool(net.zkbtc, 500_000, token.token, 500_000, name="POOL")
        made += [token, opened]
        net.mine()
    with step("swap: Bob sells 100,000 sats of zkBTC for TOK") as made:
        made.append(bob.swap(opened.pool, net.zkbtc, 100_000, min_out=80_000))
        net.mine()
    theft = call(attacks.greedy_swap, session, bob.inner.account, opened.pool, net.zkbtc, 10_000)
    held = refused(net, operators, count, theft) and held
    with step("peg out: Bob redeems his other 100,000 sats of zkBTC for bitcoin") as made:
        made.append(bob.peg_out(100_000))
        net.mine()

    fees = sum(receipt.fee for receipt in net.receipts[before:])
    pool, vault = net.pool(opened.pool), net.books().vault
    table, difference = balance_sheet([alice, bob], pool, vault, fees, [net.zkbtc, token.token])
    console.print(f"\n{table}\n", markup=False)
    console.print(f"difference {difference} sat")
    return held and difference == 0


@contextmanager
def in_this_process(operators: int, quorum: int) -> Iterator[tuple[Connection, Transport]]:
    """A network in this process, and the way to its enclaves past their hosts."""
    with grail.local(operators, quorum, funds=0) as net:
        yield net, EnclavesHere(sorted(net.network.operators, key=lambda operator: operator.key))


@contextmanager
def on_a_devnet(operators: int, quorum: int) -> Iterator[tuple[Connection, Transport]]:
    """The same with a Bitcoin node and real processes."""
    with console.status("starting") as status:
        devnet = grail_devnet.Devnet(
            operators=operators,
            quorum=quorum,
            progress=lambda what: status.update(f"starting: {what}"),
        )
    with devnet, connect(devnet.name, progress=False) as net:
        enclaves = sorted(devnet.file.operators, key=lambda operator: operator.key)
        yield net, SocketTransport([each.socket for each in enclaves])


def main(operators: int = 4, quorum: int = 3, *, local: bool = False) -> int:
    """Run the demo; the exit code says whether everything held."""
    begun = time.monotonic()
    with (in_this_process if local else on_a_devnet)(operators, quorum) as (net, enclaves):
        chain = "a chain in memory" if local else "a Bitcoin node"
        console.print(
            f"{time.monotonic() - begun:5.1f} s  {chain} and {operators} operators are up, "
            f"{quorum} of whom must sign"
        )
        held = story(net, enclaves, operators)
    console.print(f"{time.monotonic() - begun:.1f} s total")
    return 0 if held else 1


if __name__ == "__main__":
    sizes = [int(word) for word in sys.argv[1:] if word != "--local"]
    with errors_in_one_line():
        sys.exit(main(*sizes[:2], local="--local" in sys.argv))
