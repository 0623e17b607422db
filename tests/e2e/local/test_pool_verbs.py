"""`grail pool` from the shell, at a pool with reserves."""

from __future__ import annotations

from contextlib import nullcontext

import pytest
from drivers.shell import told
from scenarios.chain_life import Life

import grail

pytestmark = pytest.mark.devnet


def test_the_first_number_is_the_most_of_the_first_token(
    life: Life, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A unit of zkBTC is worth 20,000 of TOK here: of the second there is more than enough."""
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(life.net))
    before = life.reserve()
    told("pool", "add", "POOL", "1000", "21000000", "--wallet", "alice")
    assert life.reserve() == before + 1_000
