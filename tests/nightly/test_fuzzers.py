"""Every fuzzer for its share of a quarter of an hour; `make fuzz` gives each ten minutes."""

from __future__ import annotations

import pytest
from fuzz import campaign
from harness.scale import scale_count

pytestmark = pytest.mark.nightly

SECONDS = scale_count(2 * 900 // len(campaign.NAMES))
"""Two work side by side."""


@pytest.mark.parametrize("name", campaign.NAMES)
def test_A14_Z22_no_fuzzer_finds_anything(name: str) -> None:
    """No crash, no hang, no round trip that does not close, memory and time bounded."""
    (outcome,) = campaign.run([name], seconds=SECONDS)
    print(outcome)
    assert outcome.executions > 0
    assert not outcome.findings, "\n".join(outcome.findings)
