"""`grail keep` as a process on a devnet: its log, its lock, kill -9 and SIGTERM."""

import json
import subprocess
import sys
from contextlib import contextmanager

import pytest
from harness.waiting import until
from scenarios.keeper_world import Scene

import grail
from grail_devnet.devnet import Devnet

pytestmark = pytest.mark.devnet

BOT = """
import os, time

def setup(keeper, net, then=""):
    @keeper.on_event(net.app("BELL"), "Rang", confirmations=1)
    def reward(event, once):
        keeper.wallet.pay(event.n, "zoe", once=once)
        if then == "die":
            os.kill(os.getpid(), 9)
        if event.n == 300_000:
            time.sleep(1_000)
"""


@pytest.fixture(autouse=True)
def _own_state_folder(monkeypatch, tmp_path_factory):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("s")))  # short, for sockets


def test_the_command_survives_kills_and_outages_and_ends_on_sigterm(tmp_path):
    (bot := tmp_path / "bot.py").write_text(BOT)
    log, main = tmp_path / "log", "from grail.cli import main; main()"
    command = [sys.executable, "-P", "-c", main, "keep", str(bot), "--wallet", "erin", "--json"]

    def logged(text):
        until(lambda: text in log.read_text(), f"no line has {text}")

    @contextmanager
    def running(*words):
        with log.open("w") as out, subprocess.Popen([*command, *words], stdout=out) as process:
            try:
                logged("reward")
                yield process
            finally:
                process.kill()

    with (
        Devnet(operators=1, quorum=1, progress=str) as devnet,
        grail.connect(devnet.file, progress=False, funds=10**7) as net,
    ):
        scene = Scene.on(net)
        with scene.rewarding():  # in this process, the rounds follow `net.mine`
            scene.ring(500)
            net.mine()
        assert scene.paid == 500

        with running("then=die") as process:
            scene.ring(1_000)
            net.mine()
            assert process.wait(90) == -9
        with running() as process:
            assert (
                subprocess.run(command, capture_output=True, check=False, timeout=90).returncode
                == 2
            )
            devnet.kill("bitcoind")
            logged("waiting")
            devnet.restart("bitcoind")
            logged("answers again")
            until(lambda: not [*net.session.unfinished])
            scene.ring(300_000)
            net.mine()
            until(lambda: scene.paid > 300_000)
            process.terminate()
            assert process.wait(60) == 0
        assert [json.loads(line)["text"] for line in log.read_text().splitlines()][-1] == "stopped"
        with scene.rewarding() as keeper:
            net.mine()
        assert (scene.paid, keeper.errors) == (301_500, [])
