"""What `grail devnet` says while it works, where no terminal shows a bar."""

from __future__ import annotations

import pytest

from grail_devnet.cli import manager_access as cli


def test_long_work_says_a_line_a_minute(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    now = 1_000.0
    monkeypatch.setattr(cli.time, "monotonic", lambda: now)
    monkeypatch.setattr(cli, "_LAST_PRINTED", {})
    cli.print_progress("configuring Bitcoin Core")
    for step in range(300):  # ten minutes
        now += 2.0
        cli.print_progress(f"building bitcoind: {step // 3} %")
    cli.print_progress("first roster")
    said = capsys.readouterr().err.splitlines()
    assert said[0] == "devnet: configuring Bitcoin Core"
    assert said[-1] == "devnet: first roster"
    assert said[1:-1] == [f"devnet: building bitcoind: {10 * n} %" for n in range(10)]


def test_progress_is_said_right_after_the_machine_booted(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(cli.time, "monotonic", lambda: 5.0)  # seconds since the boot
    monkeypatch.setattr(cli, "_LAST_PRINTED", {})
    cli.print_progress("first roster")
    assert capsys.readouterr().err == "devnet: first roster\n"
