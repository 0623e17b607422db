"""The page on a real devnet: from the command line, and on a student's machine."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
from contextlib import contextmanager

import httpx
import pytest
from scenarios.page_world import Served

import grail
from grail.storage import network_file
from grail_devnet.backend.bitcoind_process import reserve_free_ports

pytestmark = [
    pytest.mark.devnet,
    pytest.mark.nightly,
    pytest.mark.usefixtures("interruptible_children"),
]


COMMAND = [sys.executable, "-c", "from grail.cli import main; main()", "devnet"]


@pytest.fixture
def started(monkeypatch):
    """A devnet that the command has started. Only such a one lets other programs restart parts."""
    with tempfile.TemporaryDirectory(prefix="g") as home:  # short, for the sockets' paths
        monkeypatch.setenv("XDG_STATE_HOME", home)
        try:
            subprocess.run([*COMMAND, "up", "--operators", "4", "--quorum", "3"], check=True)
            yield network_file.find(None)
        finally:
            subprocess.run([*COMMAND, "down"], check=False)


@contextmanager
def running(file, verb, *options):
    """Runs `grail devnet VERB` until Ctrl-C. Yields its output."""
    env = {**os.environ, "XDG_STATE_HOME": str(file.folder.parents[2])}
    command = [*COMMAND, verb, "--name", file.name, *options]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=env) as process:
        try:
            yield process.stdout
        finally:
            process.send_signal(signal.SIGINT)


def test_the_command_serves_the_api_and_its_buttons_stop_and_start_an_operator(started):
    origin, options = "http://localhost:5173", ("--no-browser", "--json", "--allow-origin")
    with running(started, "page", *options, origin) as output:
        text = output.readline()
        while not text.rstrip().endswith("}"):
            text += output.readline()
        url = json.loads(text)["url"]
        with httpx.Client(base_url=url + "api/", headers={"origin": origin}, timeout=300) as api:
            assert api.post("wallets", json={"name": "paula"}).status_code == 200
            assert api.post("faucet", json={"to": "paula", "sats": "9000"}).status_code == 200
            assert api.get("wallets/paula").json()["sats"] == "9000"
            assert "operators/operator-02/stop" in httpx.get(url + "operators", timeout=300).text
            for verb, silent in (("stop", ["operator-02"]), ("start", [])):
                found = api.post(f"operators/operator-02/{verb}", json={})
                assert found.status_code == 200, found.text
                assert [each["name"] for each in found.json() if not each["answers"]] == silent


def test_a_students_page_spends_only_his_wallets_and_stops_no_operator(
    devnet, tmp_path, monkeypatch
):
    with reserve_free_ports(1) as [port]:
        pass
    with running(devnet.file, "share", "--address", "127.0.0.1", "--port", str(port)) as output:
        line = next(each for each in output if 'join("' in each).split('"')[1]
        with grail.connect(devnet.file) as teacher:
            teacher.faucet(teacher.wallet("tina"), 50_000)
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "ann"))
        with grail.join(line, name="ann") as hers:
            hers.wallet("alice")
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "ben"))
        with grail.join(line, name="ben") as his, Served(his) as served:
            served.post("wallets", name="bob")
            served.post("pay", wallet="bob", to="alice@ann", amount="5000")
            for name in ("alice@ann", "@ann", "alice", "tina"):
                served.post("pay", 404, wallet=name, to="bob", amount="5000")
            served.post("operators/operator-01/stop", 400)
            served.post("zones/zone-a/stop", 400)
            assert served.get("zones")["operators"][0]["replicas"] == {"zone-a": "active"}
            assert his.attestation("operator-01").content.root == devnet.policy().root
            assert "/stop" not in served.http.get("../operators").text
