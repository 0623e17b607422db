"""Each app of the gallery has a clean audit, and its story runs with real proofs."""

import pytest
from gallery import NAMES, app_in, told
from merkle_vote import build_path, compute_root

import grail

NO_PROMISE_NEEDS = {
    # An argument of `start`, which no invariant can see.
    "average_price_lender": ["self.min_debt = min_debt"],
}

ANY_COST = {"liquidity": 10**9, "max0": 2**64 - 1, "max1": 2**64 - 1}
V3_EXAMPLES = [  # these ticks fit most spacings
    ("mint", {"lower": -252_000, "upper": 252_000, **ANY_COST}),
    ("mint", {"lower": -126_000, "upper": 0, **ANY_COST}),
    ("sell", {"amount": 10**12, "limit": 0}),
    ("buy", {"amount": 10**6, "limit": 0}),
    ("increase", {"position": 1, **ANY_COST}),
    ("decrease", {"position": 2, "liquidity": 10**9, "min0": 0, "min1": 0}),
]


def get_audit_options(name):
    """Random calls find no Merkle path, and seldom cross a tick or close a position."""
    if name == "uniswap_v3":
        return {"examples": V3_EXAMPLES}
    if name != "merkle_vote":
        return {}
    notes = [grail.Note(1234), grail.Note(5678)]
    leaves = [grail.hash(note) for note in notes]
    ballots = [{"note": note, "path": build_path(leaves, i)} for i, note in enumerate(notes)]
    return {
        "deploy": {"root": compute_root(leaves[0], ballots[0]["path"])},
        "examples": [("vote", ballot) for ballot in ballots],
    }


@pytest.mark.nightly
@pytest.mark.parametrize(
    "name",
    [pytest.param(name, marks=pytest.mark.long if name == "uniswap_v3" else ()) for name in NAMES],
)
def test_the_audit_is_clean(name):
    audit = app_in(name).audit(progress=False, **get_audit_options(name))
    unnoticed = [finding.rule.text for finding in audit.unnoticed]
    expected = "", (), NO_PROMISE_NEEDS.get(name, [])
    assert (audit.broken, audit.unused, unnoticed) == expected, str(audit)
    # The gallery's README describes the rounding loss of the stable swap.
    assert bool(audit.losses) == (name == "stable_swap"), str(audit)


@pytest.mark.nightly
@pytest.mark.parametrize("name", NAMES)
def test_the_story_runs_with_real_proofs(name):
    with grail.local(operators=4, quorum=3) as net:
        assert told(name, net).vbytes > 0


def test_the_benchmark_measures_an_app():
    with grail.local(operators=1, quorum=1, proofs=False) as net:
        row = told("staking_rewards", net)
    assert (row.app, row.action) == ("staking_rewards", "leave")
    assert row.constraints > 1_000
    assert 200 < row.vbytes < 2_000
