"""What the page about maps shows runs."""

from __future__ import annotations

import re

import pytest
from page_outputs import ROOT, run_page

import grail
from grail.contract.datatypes.maps import declared


@pytest.mark.docs
@pytest.mark.parametrize("quick", [True, pytest.param(False, marks=pytest.mark.nightly)])
@pytest.mark.parametrize("page", ["docs/how-to/maps-and-events.md"])
def test_python_of_the_page_runs(page, quick, monkeypatch):
    """A chain agrees with the page's simulation. Quick: small trees, one operator, no proofs."""
    text = (ROOT / page).read_text()
    if quick:
        monkeypatch.setattr(declared, "MAX_DEPTH", 1)
        text = re.sub(r"= (Map|Set)\(\)", r"= \1(capacity=7)", text)
    with run_page(page, text) as run:
        run.check_outputs()
        with grail.local(1, 1, proofs=False) if quick else grail.local() as net:
            run.names["net"].replay(net)
            assert net.app("LEDGER").state.balances == {"alice": 447_500_000, "bob": 52_500_000}
