"""Visits the states of small networks on the real acceptors, and prints what it saw (section 10).

    python tests/campaigns/explorer.py [--large]

`exploration.network` searches every order in which messages may reach the members, while some of them
lie, or are started from old records, and a block reaches each of them at any moment. In no state are
two rivals signed without a block between them. From every state an honest coordinator finishes, and after
one more block it gets any transaction signed.
`exploration.shares` searches the orders in which the group's key goes from roster to roster: a quorum can
always sign, or can be made able to by whoever carries the messages. `exploration.guards` takes out one rule
at a time, and finds what goes wrong.

The small networks are searched whole. A larger one ends after `MOST` states, the nearest to its start; the
table says within how many steps that is everything. What it does not show: any number of rounds, blocks
that are undone, and n = 16 itself. The simulator plays those by chance.
"""

from __future__ import annotations

import multiprocessing
import sys
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path

if __name__ == "__main__":
    ROOT = Path(__file__).resolve().parents[2]
    sys.path[:0] = [
        str(ROOT / folder)
        for folder in ("sdk", "enclave", "devnet", "tests", "tests/support", "tests/campaigns")
    ]

from exploration.guards import verified_once
from exploration.network import Network
from exploration.search import Explored, Model, search
from exploration.shares import Shares
from harness.scale import scale_count

ONE = {"A": "a", "B": "a"}
TWO = {"A": "ab", "B": "bc"}
CHAIN = {"A": "a", "B": "ab", "C": "b"}

FOUR = partial(Network, n=4, quorum=3)

SMALL: Mapping[str, Callable[..., Model]] = {
    "2 rivals, rounds 0 and 4, 1 of 4 lies": partial(FOUR, spends=ONE, ballots=[(4, "A")], liars=1),
    "{a,b} {b,c}, rounds 0 and 1, 1 of 4 lies": partial(
        FOUR, spends=TWO, ballots=[(1, "A")], liars=1
    ),
    "2 rivals, round 0, 1 of 4 is rolled back": partial(FOUR, spends=ONE, ballots=[], rolled=1),
    "2 rivals, round 0, a block, 1 of 4 lies": partial(
        FOUR, spends=ONE, ballots=[], liars=1, block=True
    ),
    "the key goes on, 1 carrier, 1 lost": partial(Shares, dealings=(1, 0)),
}
"""What `make test` visits."""

LARGE: Mapping[str, Callable[..., Model]] = {
    **SMALL,
    "2 rivals, rounds 0 and 1, all 4 are good": partial(FOUR, spends=ONE, ballots=[(1, "A")]),
    "2 rivals, rounds 0 to 2, 1 of 4 lies": partial(
        FOUR, spends=ONE, ballots=[(1, "A"), (2, "B")], liars=1
    ),
    "3 rivals, rounds 0 to 2, 1 of 4 lies": partial(
        FOUR, spends={**ONE, "C": "a"}, ballots=[(1, "A"), (2, "B")], liars=1
    ),
    "{a} {a,b} {b}, rounds 0 and 1, 1 of 4 lies": partial(
        FOUR, spends=CHAIN, ballots=[(1, "B")], liars=1
    ),
    "2 rivals, rounds 0 and 1, 1 of 3 is rolled back": partial(
        Network, n=3, quorum=3, spends=ONE, ballots=[(1, "A")], rolled=1
    ),
    "2 rivals, rounds 0 to 2, 2 of 5 lie": partial(
        Network, n=5, quorum=4, spends=ONE, ballots=[(1, "A"), (2, "B")], liars=2, live=False
    ),
    "2 rivals, rounds 0 and 1, a block, 1 of 4 lies": partial(
        FOUR, spends=ONE, ballots=[(1, "B")], liars=1, block=True
    ),
    "the key goes on twice, 1 carrier each, enclaves that lag": partial(
        Shares, dealings=(1, 1), lost=False, late=True
    ),
    "the key goes on, 2 carriers, 1 lost": partial(Shares, dealings=(2, 0)),
    "the key goes on twice, 1 carrier each, 1 lost": partial(Shares, dealings=(1, 1)),
}
"""What `make nightly` visits."""

MOST: Mapping[type, int] = {Network: 100_000, Shares: 10_000}
"""States that a search visits at most: a minute or two of one processor."""


def explore(name: str) -> Explored:
    """Visit the states of one network."""
    model = LARGE[name](name=name)
    limit = MOST[type(model)]
    if name not in SMALL:
        # The states nearest to the start have no decision, so a smaller search would show nothing.
        limit = scale_count(limit, minimum=max(1_000, limit // 20))
    with verified_once():
        return search(model, most=limit)


def main(arguments: list[str]) -> int:
    """Print the table of runs, two of them at a time. 1 when there is a state that must not be."""
    wrong = 0
    print(
        "| run | states | covered | transitions | signed | deadlocks | violations | s of one core |"
    )
    print("|---|---|---|---|---|---|---|---|", flush=True)
    with multiprocessing.get_context("spawn").Pool(2) as pool:
        for run in pool.imap(explore, LARGE if "--large" in arguments else SMALL):
            print(
                f"| {run.name} | {run.states:,} | {run.covered} | {run.transitions:,} | {run.decisions:,} "
                f"| {run.deadlocks} | {run.violations} | {run.seconds:.1f} |",
                flush=True,
            )
            for found in run.found:
                wrong += 1
                print(f"{found.what} after", *found.steps, sep="\n    ")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
