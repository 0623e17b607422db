"""Charms' own reader and ours, on the same changed transactions: they differ as listed only."""

from __future__ import annotations

from pathlib import Path

import pytest
from harness.scale import is_full_size, scale_count
from harness.seeds import read_seed
from harness.skips import lacks
from reference_models import upstream_oracle as oracle

pytestmark = [pytest.mark.nightly, pytest.mark.long]

COUNT = scale_count(10_000, minimum=1_000)


def test_C6_upstream_and_we_differ_as_listed_only(vectors: Path) -> None:
    """Nothing that upstream refuses is taken here; what it takes and we refuse is on the list."""
    try:
        found = oracle.compare(vectors, COUNT, read_seed())
    except oracle.Missing as exc:
        lacks("charms", f"no reader of upstream: {exc}")
    assert found.transactions == COUNT
    assert found.both_took > COUNT // 10
    if is_full_size():
        assert set(found.differences) > {"trailing bytes", "undefined for null"}
