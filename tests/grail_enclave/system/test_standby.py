"""An enclave that stands by until its host says that it is to work."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
import threading

from scenarios.sealing_world import Operator, key_service

from grail_enclave.system import host_calls, standby
from grail_enclave.system.standby import wait_for_turn


def test_the_call_for_a_turn_is_written_as_all_others_are():
    assert host_calls.call(host_calls.TURN)[4:] == standby.TURN
    assert host_calls.answer(standby.GIVEN) is None


def test_an_enclave_works_at_once_where_its_operator_has_one(tmp_path):
    tmp_path.chmod(0o700)
    with (
        key_service(tmp_path) as served,
        Operator.of(tmp_path, served).host(),
        wait_for_turn(tmp_path / "h", while_open=False) as turn,
    ):
        assert turn.fileno() > 0


def test_it_asks_the_next_process_of_its_host_when_one_ends(tmp_path):
    tmp_path.chmod(0o700)
    given = []
    waiting = threading.Thread(
        target=lambda: given.append(wait_for_turn(tmp_path / "h", while_open=False))
    )
    with standby_socket(tmp_path / "h") as first:
        waiting.start()
        first.accept()[0].close()  # it ended before it had an answer
    with key_service(tmp_path) as served, Operator.of(tmp_path, served).host():
        waiting.join(10)
    (turn,) = given
    turn.close()


def standby_socket(path):
    made = socket.socket(socket.AF_UNIX)
    made.bind(str(path))
    made.listen()
    return made


def test_while_it_stands_by_its_code_is_not_in_memory():
    code = "import sys, json, grail_enclave.__main__; print(json.dumps(sorted(sys.modules)))"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, check=True, text=True)
    loaded = set(json.loads(done.stdout))
    assert "grail_enclave.system.standby" in loaded
    assert not loaded & {
        "asyncio",
        "cbor2",
        "cryptography",
        "grail.native",
        "grail_enclave.enclave",
    }
