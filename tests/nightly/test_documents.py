"""Other values at every byte of the real documents: over a million a night, each refused."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest
from adversaries.changed_bytes import refused_at
from harness.scale import scale_count
from harness.seeds import read_seed
from published import nitro

pytestmark = pytest.mark.nightly

PARTS = 8
VALUES = scale_count(100)
"""Of the 255 others that a byte may have."""


@pytest.mark.parametrize("part", range(PARTS))
@pytest.mark.parametrize("name", nitro.GOOD)
def test_A8_A10_other_values_at_every_byte_are_refused(vectors: Path, name: str, part: int) -> None:
    raw = nitro.documents(vectors)[name][0]
    places = range(part, len(raw), PARTS)
    chance = Random(read_seed() + part)

    def values(place: int) -> list[int]:
        return chance.sample([value for value in range(256) if value != raw[place]], VALUES)

    rules = refused_at(raw, nitro.root(vectors), values, places)
    assert rules.total() == VALUES * len(places)
