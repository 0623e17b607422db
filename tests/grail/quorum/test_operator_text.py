"""An operator's text cannot forge lines or control the terminal."""

from __future__ import annotations

import json

import pytest

from grail.quorum.report import RIVAL, Report
from grail.quorum.transport import host_refusal

FORGED = "x\n\x1b[2Joperator 3: lied"
SHOWN = "x??[2Joperator 3: lied"


@pytest.mark.parametrize("status", [409, 500])
def test_a_hosts_refusal_is_one_printable_line(status: int) -> None:
    said = json.dumps({"error": FORGED, "message": FORGED}).encode()
    assert str(host_refusal("url", status, said)).endswith(f"{SHOWN}: {SHOWN}")


def test_a_report_has_one_printable_line_for_each_answer() -> None:
    report = Report()
    report.add("voted", 0, RIVAL, FORGED, 0.0)
    assert report.latest[0].text == SHOWN
