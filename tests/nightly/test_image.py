"""One bit of files of every kind of the enclave's image, and each byte of a configuration."""

from __future__ import annotations

from pathlib import Path

import pytest
from adversaries.measurement_changes import campaign
from harness.scale import scale_count
from harness.seeds import read_seed

pytestmark = pytest.mark.nightly


def test_A2_every_changed_bit_is_noticed(tmp_path: Path) -> None:
    made, noticed = campaign(tmp_path, read_seed(), each=scale_count(25))
    assert made.total() > scale_count(100)
    assert noticed == made
