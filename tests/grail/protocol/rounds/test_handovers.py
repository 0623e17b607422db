"""The key goes from roster to roster while users ask (tests/campaigns/handovers.py)."""

from __future__ import annotations

import pytest
from handovers import campaign
from harness.scale import scale_parts


def test_R14_S16_P1_no_two_rivals_are_signed_while_rosters_change() -> None:
    """And whatever breaks off, the key still signs in the end. `make nightly` plays hundreds."""
    ends = campaign(1, 5)
    assert {"signed", "handed over", "restarted"} <= set(ends)


@pytest.mark.nightly
@pytest.mark.parametrize(("offset", "count"), scale_parts(400, 50))
def test_R14_S16_many_handovers(offset: int, count: int) -> None:
    """As above."""
    campaign(100 + offset, count)
