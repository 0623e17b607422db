"""The engine against the slow model in numbers, and without each of its guards. Run by `make nightly`.

`SEED=7 make nightly` starts from a given seed; a failure names its own.
"""

from __future__ import annotations

import re

import model_campaign
import pytest
from guards import guards
from harness.scale import is_full_size, scale_cases, scale_count
from harness.seeds import read_seed
from model_campaign import LEAST_CORRECT

pytestmark = pytest.mark.nightly

FIRST = read_seed()
TRANSACTIONS = 20_000
MODELLED = re.compile(r"grail\.protocol\.charms\.(?!call_|stage_)\w+_rules:")
"""The slow model has neither calls between apps nor the enclave's rules for signing.

Stages have their own random transactions, in tests/grail/protocol/charms/test_stages.py.
"""
GUARDS = sorted({guard for _, guard in guards() if MODELLED.match(guard)})


def test_G5_two_models_agree_on_many() -> None:
    """Every refusal of steps 6 to 12 is met, and a fair share is correct."""
    count = scale_count(TRANSACTIONS, minimum=1_000)
    compared = model_campaign.compare(FIRST, count)
    assert compared.equal == compared.total == count
    assert compared.correct >= LEAST_CORRECT * count
    if is_full_size():
        assert not compared.missing, compared.distribution()


@pytest.mark.parametrize("guard", scale_cases(GUARDS, minimum=2))
def test_G5_a_missing_rule_is_found(guard: str) -> None:
    """The engine without one of its guards, and a transaction tells."""
    assert model_campaign.noticed(guard, FIRST, TRANSACTIONS)
