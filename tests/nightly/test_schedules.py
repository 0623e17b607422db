"""Thousands of schedules of rivals, faults and forks, others each time; `make test` plays a few.

A failure names its seed; `SEED=7 make nightly` starts from a given one.
"""

from __future__ import annotations

from functools import partial

import lock_campaign
import pytest
from harness.scale import scale_parts
from harness.seeds import read_seed
from simulation import campaign, drawn

pytestmark = pytest.mark.nightly

SCHEDULES = {4: 4_000, 8: 600, 16: 400}
"""By the number of operators."""
LIVING = 2_000
PART = 50
WITH_WALLETS = 1_000


@pytest.mark.parametrize(
    ("operators", "part", "count"),
    [(size, *part) for size, count in SCHEDULES.items() for part in scale_parts(count, PART)],
)
def test_S16_K1_P1_many_schedules_hold_every_invariant(
    operators: int, part: int, count: int
) -> None:
    """Real enclaves under faults and forks: tests/campaigns/simulation says how."""
    campaign(read_seed() + part, count, print, draw=partial(drawn, operators=operators))


@pytest.mark.parametrize(("part", "count"), scale_parts(LIVING, PART))
def test_R8_R12_many_schedules_with_living_rosters_hold_every_invariant(
    part: int, count: int
) -> None:
    """The same, and in each of them the enclaves keep their roster in step."""
    campaign(read_seed() + part, count, print)


@pytest.mark.parametrize(("part", "count"), scale_parts(WITH_WALLETS, PART))
def test_S16_S23_many_schedules_of_real_hosts_and_wallets_hold_every_invariant(
    part: int, count: int
) -> None:
    """Nodes refuse and lose transactions: tests/campaigns/lock_campaign.py says how."""
    print(lock_campaign.campaign(read_seed() + part, count))
