"""What a signing request costs by its size: twice the coins should take twice the time, no more.

    python benchmarks/signing.py                  400, 800 and 1,600 coins
    python benchmarks/signing.py 1000 2000

The request spends so many coins of one key, all signed. A host checks whether it can be completed.
A client reads it as a rival of its own request. An enclave checks it up to the spell, which is
missing. Each figure is the best of several runs, and each ratio is to the size before in the same
run.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

# These packages come first: otherwise `tests/grail` would be imported as `grail`.
sys.path[:0] = [
    str(Path(__file__).resolve().parents[1] / folder)
    for folder in ("sdk", "enclave", "devnet", "tests", "tests/support", "tests/campaigns")
]

from scenarios.enclave_world import ALICE, World, vote

from grail.bitcoin.psbt import Psbt
from grail.bitcoin.taproot import tweak
from grail.bitcoin.tx import Tx, TxIn, sighashes
from grail.protocol.requests.evidence import SigningRequest, TxEvidence
from grail.protocol.requests.signing_job import spent_outputs, witnessed
from grail.types import OutPoint, Txid, TxOut
from grail_host.chain.prechecks import parse_requested_tx

RUNS = 3


def asking(count: int) -> SigningRequest:
    """A request that spends so many coins, with valid signatures."""
    source = Tx(2, (TxIn(OutPoint(Txid(bytes(32)), 0)),), (TxOut(1_000, ALICE.script),) * count)
    inputs = tuple(TxIn(source.outpoint(index)) for index in range(count))
    tx = Tx(2, inputs, (TxOut(1_000, ALICE.script),))
    key = ALICE._key.tweaked(tweak(ALICE._key.public))  # noqa: SLF001
    digests = sighashes(tx, source.outputs, dict.fromkeys(range(count)))
    psbt = Psbt.of(tx)
    signed = tuple(
        replace(known, final_script_witness=(key.sign(digests[index]),))
        for index, known in enumerate(psbt.inputs)
    )
    raw = replace(psbt, inputs=signed).serialize()
    return SigningRequest(raw, (), (TxEvidence(source.serialize()),))


def client(raw: bytes) -> None:
    """Read a request as a client does that gets it from an operator, and check its witnesses."""
    asked = SigningRequest.parse(raw)
    psbt = asked.read_psbt()
    witnessed(psbt, spent_outputs(psbt, asked))


def best(work: Callable[[], object]) -> float:
    """The fewest seconds of CPU in several runs."""
    seconds = []
    for _ in range(RUNS):
        begun = time.process_time()
        work()
        seconds.append(time.process_time() - begun)
    return min(seconds)


def main() -> None:
    """Print a line for each size."""
    world, before = World.begun(), (0, 0.0, 0.0, 0.0)
    for count in map(int, sys.argv[1:] or (400, 800, 1_600)):
        asked = asking(count)
        raw, enclaves = asked.serialize(), [world.enclave() for _ in range(RUNS)]
        now = (
            len(raw),
            best(lambda raw=raw: parse_requested_tx(raw)),  # type: ignore[misc]
            best(lambda raw=raw: client(raw)),  # type: ignore[misc]
            best(lambda asked=asked, left=enclaves: vote(left.pop(), asked)),  # type: ignore[misc]
        )
        print(f"{count:6,} coins, {now[0]:9,} bytes", end="")
        for name, had, took in zip(("host", "client", "enclave"), before[1:], now[1:], strict=True):
            ratio = f" ({took / had:.1f} times)" if had else ""
            print(f"   {name} {took * 1e3:7.1f} ms{ratio}", end="")
        print()
        before = now


if __name__ == "__main__":
    main()
