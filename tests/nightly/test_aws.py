"""A machine on AWS whose units start real programs: Bitcoin Core, and the operator's host."""

from __future__ import annotations

import shlex
import shutil
import sys

import pytest
from drivers.postgres_server import programs
from fakes.aws_world import PASSWORD, ROOT, STORE, Machine

from grail_devnet.bitcoin_core import bitcoind_binary

pytestmark = pytest.mark.nightly


def test_bitcoin_core_runs_as_its_unit_says_and_the_host_waits_for_its_chain(tmp_path):
    machine = Machine(tmp_path, bitcoind_binary.find().read_bytes())
    (machine.bucket / "bitcoin.conf").write_text("[signet]\nsignetchallenge=51\nconnect=0\n")
    done = machine.run(
        """
        bash /cloud/user-data
        systemctl execute grail-node.service > /tmp/node &
        systemctl execute grail-host.service 2> /tmp/host &
        for _ in $(seq 300); do grep -q blocks /tmp/host && break; sleep 0.2; done
        cat /tmp/host /tmp/node
        """
    )
    assert "the host waits: the node has 0 of 0 blocks" in done.stdout, done.stdout + done.stderr
    assert "Signet with challenge 51" in done.stdout


@pytest.mark.skipif(programs() is None, reason="no PostgreSQL here")
def test_K8_a_standby_host_takes_over_after_the_databases_password_was_rotated(tmp_path):
    machine = Machine(tmp_path, NodeUrl="http://127.0.0.1:18443")
    shutil.copy(bitcoind_binary.find(), machine.cloud / "bitcoind")
    week = sys.executable, ROOT / "tests/support/fakes/aws_week.py", programs(), STORE, PASSWORD
    done = machine.run(shlex.join(map(str, week)))
    assert done.stdout.endswith("the week is over\n"), done.stdout + done.stderr
