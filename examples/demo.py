"""Bitcoin goes in, is traded in an app, and comes out again.

    python examples/demo.py --local   on a network in this process: `make demo`
    python examples/demo.py           on a Bitcoin node and real processes: `make demo-devnet`
    python examples/demo.py 4 3       with 4 operators, 3 of whom must sign, instead of 16 and 12

The exit code is 0 only if every operator rejects both thefts, and the balances add up to the sat.
"""

import inspect
import sys
import textwrap
import time

import grail
import grail_devnet
from grail import U64, Call, PooledApp, Token, action

INITIAL_SATS = 50_000_000
ISSUED_CENTS = 2_000_000

NEXT_STEPS = """
Try next:
  charge a fee in Exchange.sell, and run this again   examples/demo.py
  write your own app                                  docs/tutorials/first-app.md
  trade in a browser                                  .venv/bin/python examples/public_web_ui.py"""


class Exchange(PooledApp):
    """Trades two tokens, and keeps the product of its reserves."""

    btc: Token
    usd: Token
    trades = grail.Trades("btc", "usd", "sell")

    def start(self, tx: Call, coins: U64, dollars: U64) -> None:
        """Take the first reserves from the deployer."""
        tx.pay_in(self.btc, coins)
        tx.pay_in(self.usd, dollars)

    @action
    def sell(self, tx: Call, token: Token, amount: U64) -> None:
        """Sell one token for the other."""
        other = self.usd if token == self.btc else self.btc
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)


def run_scenario(net: grail.Connection) -> bool:
    """Return whether every operator rejected both thefts, and the balances add up."""
    alice = net.wallet("alice")
    bob = net.wallet("bob")
    net.faucet(alice, INITIAL_SATS)
    first_receipt = len(net.receipts)
    alice.pay("0.001 BTC", bob)  # for miners' fees

    print("\n1. Alice locks bitcoin with the operators, and gets the token zkBTC (a peg-in).")
    deposit = alice.deposit("0.3 BTC")
    net.mine(6)  # a peg-in needs six confirmations
    deposit_theft = bob.steal(deposit, "half")
    print_theft(deposit_theft)
    print_headline(alice.peg_in(deposit))
    net.mine()

    print(f"\n2. She deploys an app, which is one Python class.\n\n{inspect.getsource(Exchange)}")
    usd = alice.issue(ISSUED_CENTS, "USD", decimals=2).token
    exchange = alice.deploy(
        Exchange(btc=net.zkbtc, usd=usd), coins="0.2 BTC", dollars="13_000 USD", name="EX"
    )
    alice.transfer(usd, "650 USD", bob)
    net.mine()

    print("3. Bob trades. The operators sign only with a proof that the class allows the trade.")
    print_headline(bob.swap(exchange, usd, "650 USD"))
    net.mine()
    exchange_theft = bob.steal(exchange)
    print_theft(exchange_theft)

    print("\n4. Bob redeems his zkBTC for bitcoin (a peg-out).")
    print_headline(bob.peg_out("max"))
    net.mine()

    print("\n5. The final balances show that no sat or token was lost or created.")
    fees = sum(receipt.fee for receipt in net.receipts[first_receipt:])
    is_balanced = print_balance_sheet(net, fees) == 0
    thefts = deposit_theft, exchange_theft
    return is_balanced and all(theft.refused_by == list(theft.answers) for theft in thefts)


def print_headline(result: object) -> None:
    """Print the first line of a result. `print(result)` has the details."""
    headline = str(result).partition("\n")[0]
    print(textwrap.fill(headline, 100, initial_indent="   ", subsequent_indent="     "))


def print_theft(theft: object) -> None:
    """Print what the thief tried, and the operators' verdict below it."""
    attempt, _, verdict = str(theft).partition("\n")[0].partition(": ")
    print(f"   {attempt}:\n     {verdict}")


def print_balance_sheet(net: grail.Connection, fees: int) -> int:
    """Print who holds what. Return by how much the totals differ from what must exist."""
    rows = {
        held.name: [held.sats + held.carriers, held.units(net.zkbtc), held.units("USD")]
        for held in net.balances("alice", "bob")
    }
    reserves = net.app("EX").reserves
    books = net.books()
    rows["the exchange"] = [books.port_sats, reserves[net.zkbtc], reserves["USD"]]
    rows["the vault"] = [books.vault, 0, 0]
    rows["miners (fees)"] = [fees, 0, 0]
    totals = [sum(column) for column in zip(*rows.values(), strict=True)]
    expected = [INITIAL_SATS, books.vault, ISSUED_CENTS]  # the vault backs each sat of zkBTC
    rows |= {"total": totals, "expected": expected}

    print(f"\n{'sats':>30}{'sats of zkBTC':>15}{'USD':>15}")
    for name, (sats, zkbtc, cents) in rows.items():
        print(f"{name:15}{sats:15,}{zkbtc:15,}{cents / 100:15,.2f}")
    difference = sum(abs(total - due) for total, due in zip(totals, expected, strict=True))
    print(f"difference {difference} sat")
    return difference


def main(operators: int = 16, quorum: int = 12, *, local: bool = False) -> int:
    """Start a network, run the scenario, and return the exit code."""
    start = time.monotonic()
    chain = "a chain in memory" if local else "a Bitcoin node"
    print(f"Starting {chain} and {operators} operators, {quorum} of whom must sign.")
    if local:
        with grail.local(operators, quorum, funds=0) as net:
            has_passed = run_scenario(net)
    else:
        devnet = grail_devnet.Devnet(operators=operators, quorum=quorum, progress=print_headline)
        with devnet, grail.connect(devnet.name) as net:
            has_passed = run_scenario(net)
    print(f"{time.monotonic() - start:.1f} s total")
    print(NEXT_STEPS)
    return 0 if has_passed else 1


if __name__ == "__main__":
    sizes = [int(word) for word in sys.argv[1:] if word != "--local"]
    try:
        sys.exit(main(*sizes[:2], local="--local" in sys.argv))
    except grail.GrailError as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
