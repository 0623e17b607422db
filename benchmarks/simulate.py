"""The CPU time of one swap: in a simulation, with `proofs=False`, and in titanoboa.

    python benchmarks/simulate.py --boa PYTHON [--earlier PYTHON] [--trades 1000000]

`--boa` is an interpreter that has titanoboa, and `--earlier` one that has an earlier Grail Pro.
Each side runs in a process of its own, on the gallery's Uniswap and on the same pool with a map.
The sides take turns, and a figure is the median of their rounds. All must pay the same amounts.
The side "written" passes text, such as "0.010042 GOLD". Each side repeats 100 amounts.

It also measures three calls of a simulation at two sizes, and with `--earlier`, a swap with proofs
at the shipped pool in both versions.
"""

from __future__ import annotations

import argparse
import json
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from itertools import count
from pathlib import Path
from timeit import Timer
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "examples" / "apps"))

RESERVES = 10**9, 4 * 10**9
SUPPLY = 10**13
ROUNDS = 7
SIZES = 1_000, 100_000

TOKEN = f"""
balanceOf: public(HashMap[address, uint256])
allowance: public(HashMap[address, HashMap[address, uint256]])

@deploy
def __init__():
    self.balanceOf[msg.sender] = {SUPPLY}

@external
def approve(spender: address, units: uint256):
    self.allowance[msg.sender][spender] = units

@external
def transfer(receiver: address, units: uint256):
    self.balanceOf[msg.sender] -= units
    self.balanceOf[receiver] += units

@external
def transferFrom(payer: address, receiver: address, units: uint256):
    self.allowance[payer][msg.sender] -= units
    self.balanceOf[payer] -= units
    self.balanceOf[receiver] += units
"""

PAIR = f"""
interface Token:
    def transfer(receiver: address, units: uint256): nonpayable
    def transferFrom(payer: address, receiver: address, units: uint256): nonpayable

token0: immutable(address)
token1: immutable(address)
holds: HashMap[address, uint256]
last_block: uint256
price_sum0: uint256
price_sum1: uint256
volume: HashMap[address, uint256]

@deploy
def __init__(first: address, second: address):
    token0 = first
    token1 = second
    self.holds[first] = {RESERVES[0]}
    self.holds[second] = {RESERVES[1]}

@external
def sell(token: address, amount: uint256) -> uint256:
    x: uint256 = self.holds[token0]
    y: uint256 = self.holds[token1]
    blocks: uint256 = block.number - self.last_block
    self.last_block = block.number
    self.price_sum0 = (self.price_sum0 + y * 2**64 // x * blocks) % 2**128
    self.price_sum1 = (self.price_sum1 + x * 2**64 // y * blocks) % 2**128
    #MAP self.volume[msg.sender] += amount
    assert token == token0 or token == token1
    other: address = token1 if token == token0 else token0
    x = self.holds[token]
    y = self.holds[other]
    out: uint256 = amount * 997 * y // (x * 1000 + amount * 997)
    assert out != 0
    self.holds[token] = x + amount
    self.holds[other] = y - out
    extcall Token(token).transferFrom(msg.sender, self, amount)
    extcall Token(other).transfer(msg.sender, out)
    return out
"""
"""The gallery's `Pair.before` and `Pair.sell` in Vyper."""

Sell = Callable[[int, int], Any]
"""Sells an amount of token 0 or 1, each time in a new block."""

SWAPS = {"boa": 100, "simulate": 5_000, "written": 5_000, "swap": 2_000, "local": 10, "proofs": 10}
"""Number of swaps in a round."""


def in_boa(has_map: bool) -> tuple[Sell, Callable[[Any], int], Any]:
    """Deploy the pair in titanoboa. Returns the swap, and a function that reads what it gave."""
    import boa

    tokens = [boa.loads(TOKEN) for _ in RESERVES]
    pair = boa.loads(PAIR.replace("#MAP ", "") if has_map else PAIR, *tokens)
    for token, units in zip(tokens, RESERVES, strict=True):
        token.transfer(pair, units)
        token.approve(pair, SUPPLY)
    addresses = [token.address for token in tokens]

    def sell(side: int, amount: int) -> int:
        boa.env.evm.patch.block_number += 1
        return pair.sell(addresses[side], amount)

    return sell, int, pair


def in_grail(side: str, has_map: bool) -> tuple[Sell, Callable[[Any], int], Any]:
    """As `in_boa`, in a simulation or on `grail.local(proofs=False)`."""
    from uniswap_v2 import Pair
    from volume_pair import VolumePair

    import grail

    net = grail.local(proofs=False, automine=True) if side == "local" else grail.simulate()
    alice = net.wallet("alice")
    names = "GOLD", "USD"
    decimals = {"decimals": 6} if side == "written" else {}
    tokens = [alice.issue(SUPPLY, name, **decimals).token for name in names]
    first = (VolumePair if has_map else Pair)(token0=tokens[0], token1=tokens[1], keeper=alice)
    pair = alice.deploy(first, amount0=RESERVES[0], amount1=RESERVES[1], name="PAIR")

    def sell(side: int, amount: int) -> Any:
        return alice.use(pair.sell(tokens[side], amount))

    def swap(side: int, amount: int) -> Any:
        return alice.swap(pair, tokens[side], amount)

    def sell_written(side: int, amount: int) -> Any:
        return alice.use(pair.sell(tokens[side], f"{amount / 10**6:.6f} {names[side]}"))

    trade = {"swap": swap, "written": sell_written}.get(side, sell)
    return trade, lambda receipt: max(receipt.gets.values()), pair


def with_proofs() -> tuple[Sell, Callable[[Any], int], Any]:
    """As `in_boa`, at the shipped pool on `grail.local()`."""
    import grail

    alice = grail.local(automine=True).wallet("alice")
    gold, usd = tokens = [alice.issue(SUPPLY, name).token for name in ("GOLD", "USD")]
    pool = alice.create_pool(gold, RESERVES[0], usd, RESERVES[1]).pool
    return lambda side, amount: alice.swap(pool, tokens[side], amount), lambda r: r.amount_out, pool


def serve(side: str, has_map: bool) -> None:
    """Play as many swaps as each line of the input says, and print their figures."""
    if side == "proofs":
        sell, got, pair = with_proofs()
    else:
        sell, got, pair = in_boa(has_map) if side == "boa" else in_grail(side, has_map)
    numbers = count()
    print(
        json.dumps([got(sell(n % 2, 10_000 + n)) for _, n in zip(range(4), numbers, strict=False)]),
        flush=True,
    )
    for line in sys.stdin:
        start = time.process_time()
        if line.strip() == "frame":
            figure = {"rows": len(pair.history().to_frame()), "s": time.process_time() - start}
        else:
            for _, n in zip(range(int(line)), numbers, strict=False):
                sell(n % 2, 10_000 + n % 100)
            figure = {"us": (time.process_time() - start) / int(line) * 1e6}
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1_024
        print(json.dumps({**figure, "MB": peak}), flush=True)


class Side:
    """A process that plays swaps when it is asked."""

    def __init__(self, stack: ExitStack, python: str, side: str, has_map: bool) -> None:
        command = [python, __file__, "--serve", side, *["--map"] * has_map]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self._process = stack.enter_context(subprocess.Popen(command, text=True, **pipes))
        self.swaps, self.paid = SWAPS[side], json.loads(self._process.stdout.readline())

    def ask(self, line: object) -> dict[str, float]:
        """Return the figures of so many swaps, or of making the history's frame."""
        print(line, file=self._process.stdin, flush=True)
        return json.loads(self._process.stdout.readline())


def in_turns(sides: dict[str, Side]) -> dict[str, float]:
    """Return the median microseconds of a swap on each side."""
    rounds = [{name: s.ask(s.swaps)["us"] for name, s in sides.items()} for _ in range(ROUNDS)]
    return {name: statistics.median(each[name] for each in rounds) for name in sides}


def race(options: argparse.Namespace, has_map: bool) -> None:
    """Print the figures of one app."""
    pythons = {
        "titanoboa": (options.boa, "boa"),
        "simulate()": (sys.executable, "simulate"),
        "simulate(), written": (sys.executable, "written"),
        "simulate(), wallet.swap": (sys.executable, "swap"),
        "proofs=False": (sys.executable, "local"),
    }
    with ExitStack() as stack:
        sides = {name: Side(stack, *how, has_map) for name, how in pythons.items()}
        ours, peer = sides["simulate()"], sides["titanoboa"]
        assert all(each.paid == peer.paid for each in sides.values()), "the sides pay differently"
        print(f"Uniswap{' with a map' * has_map}: CPU time of a swap")
        times = in_turns(sides)
        for name, us in times.items():
            print(f"  {name:24}{us:12,.1f} µs   titanoboa / this: {times['titanoboa'] / us:.3g}")
        print(f"  wallet.swap / use: {times['simulate(), wallet.swap'] / times['simulate()']:.2f}")
        if options.trades:
            ours.ask(options.trades)
            late = in_turns({"ours": ours, "peer": peer})
            print(
                f"  after {options.trades:,} trades: {late['ours']:.1f} µs, titanoboa / this: "
                f"{late['peer'] / late['ours']:.3g}; peak {ours.ask(1)['MB']:.0f} MB"
            )
            frame = ours.ask("frame")
            print(f"  to_frame(): {frame['rows']:,} rows in {frame['s']:.1f} s")


def race_with_proofs(earlier: str) -> None:
    """Print the time of a swap at the shipped pool, in this version and in an earlier one."""
    with ExitStack() as stack:
        pythons = {"this version": sys.executable, "earlier": earlier}
        sides = {name: Side(stack, python, "proofs", False) for name, python in pythons.items()}
        assert sides["this version"].paid == sides["earlier"].paid, "the sides pay differently"
        print("The shipped pool: CPU time of a swap with proofs")
        times = in_turns(sides)
        for name, us in times.items():
            print(f"  {name:24}{us / 1_000:12,.1f} ms   / earlier: {us / times['earlier']:.3f}")


def grown(size: int) -> dict[str, Callable[[], object]]:
    """Return three calls at an exchange whose ordered map has got `size` entries, one a call."""
    from volume_pair import LevelPair

    import grail

    sim = grail.simulate()
    alice = sim.wallet("alice")
    gold, usd = (alice.issue(SUPPLY, name).token for name in ("GOLD", "USD"))
    first = LevelPair(token0=gold, token1=usd, keeper=alice)
    pair, keys = alice.deploy(first, amount0=RESERVES[0], amount1=RESERVES[1]), count()

    def write() -> object:
        return alice.use(pair.mark(next(keys) * 7_919 % 1_000_003))

    for _ in range(size):
        write()
    return {
        "an entry of app.state": lambda: pair.state.levels[7_919],
        "the last price": lambda: sim.prices(pair, last=1),
        "an ordered map's write": write,
    }


def growth() -> None:
    """Print what three calls cost at both `SIZES`."""
    both = [*map(grown, SIZES)]
    print(f"CPU time at {SIZES[0]:,} and at {SIZES[1]:,} entries and calls")
    for name in both[0]:
        timers = [Timer(calls[name], timer=time.process_time) for calls in both]
        rounds = [[timer.timeit(50) / 50 * 1e6 for timer in timers] for _ in range(ROUNDS)]
        small, large = map(statistics.median, zip(*rounds, strict=True))
        print(f"  {name:24}{small:12,.1f} µs{large:12,.1f} µs   ratio: {large / small:.2f}")


def main() -> None:
    """Run the race on both apps."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--boa", help="a Python that has titanoboa")
    parser.add_argument("--earlier", help="a Python that has an earlier Grail Pro")
    parser.add_argument("--trades", type=int, default=1_000_000)
    parser.add_argument("--serve", help=argparse.SUPPRESS)
    parser.add_argument("--map", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.serve:
        serve(options.serve, options.map)
    elif not options.boa:
        parser.error("give --boa: python -m venv boa; boa/bin/pip install titanoboa")
    else:
        race(options, has_map=False)
        race(options, has_map=True)
        growth()
        if options.earlier:
            race_with_proofs(options.earlier)


if __name__ == "__main__":
    main()
