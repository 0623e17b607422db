"""Every fuzzer for its share of a quarter of an hour; `make fuzz` gives each ten minutes."""

from __future__ import annotations

import pytest
from fuzz import campaign
from harness.scale import scale_count
from harness.seeds import read_seed

pytestmark = pytest.mark.nightly

SECONDS = scale_count(2 * 900 // len(campaign.NAMES))
"""Two work side by side."""


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(name, marks=pytest.mark.long if name.startswith("Rust ") else ())
        for name in campaign.NAMES
    ],
)
def test_A14_Z22_no_fuzzer_finds_anything(name: str) -> None:
    """No crash, no hang, no round trip that does not close, memory and time bounded."""
    (outcome,) = campaign.run([name], seconds=SECONDS, seed=read_seed() % 2**31)
    print(outcome)
    assert outcome.executions > 0
    assert not outcome.findings, "\n".join(outcome.findings)
