"""No invariant that `grail.verify` proves is false. `SEED=7 make nightly` repeats a run."""

import false_proofs
import pytest
from generators.random_expressions import expressions
from harness.scale import scale_cases, scale_count
from harness.seeds import read_seed

pytestmark = pytest.mark.nightly

SEED = read_seed()
GALLERY = (
    "airdrop.py:Airdrop english_auction.py:EnglishAuction erc4626_vault.py:Vault htlc.py:Htlc "
    "multisig.py:Multisig private_pool.py:PrivatePool private_vote.py:PrivateVote "
    "staking_rewards.py:Staking"
)
SOURCES = [
    *(f"examples/apps/{each}" for each in GALLERY.split()),
    *(
        f"tests/support/sample_apps/proved_apps.py:{each}"
        for each in ("Exchange", "Lender", "Boxes")
    ),
]


@pytest.mark.parametrize("source", scale_cases(SOURCES))
def test_no_circuit_allows_what_the_model_refuses(source):
    counts = false_proofs.in_circuits(false_proofs.class_of(f"{false_proofs.ROOT}/{source}"))
    assert counts["allowed"]
    assert counts["refused"]


@pytest.mark.filterwarnings("ignore::SyntaxWarning")  # some expressions are meant to raise
def test_the_model_agrees_with_the_audit_on_random_expressions():
    results = [*map(expressions, range(SEED, SEED + scale_count(300, minimum=20)))]
    assert sum(read for read, _ in results) > scale_count(5_000)
    assert [each for _, wrong in results for each in wrong] == []


def test_no_broken_mutant_is_proved():
    sources = [f"{false_proofs.ROOT}/{each}" for each in SOURCES]
    assert false_proofs.mutants(sources, scale_count(500, minimum=50), SEED)[
        "broken"
    ] > scale_count(100)


def test_the_model_agrees_with_python_on_random_methods():
    seeds = range(SEED, SEED + scale_count(1_000, minimum=50))
    assert false_proofs.methods(seeds)["calls"] > scale_count(2_000)
