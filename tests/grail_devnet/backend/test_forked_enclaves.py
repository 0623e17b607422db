"""Forked enclaves stay apart from each other, and end with the devnet.

`test_sandbox.py` tries from inside what a forked enclave can reach of the machine.
"""

from __future__ import annotations

import errno
import json
import os
import pickle
import signal
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest
from drivers.sandboxes import (
    forkable,
    holding,
    needs_all,
    parent_of,
    skip_if_not_forked,
    wait_for_up,
)
from harness.waiting import until

from grail.errors import InvalidInput
from grail.storage.network_file import start_time
from grail_devnet.backend import forked_enclaves
from grail_devnet.backend.forked_enclaves import MAX_TOGETHER, ForkedEnclave, in_groups
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.backend.sandbox import Confined

SLEEP = "import time; print('up', flush=True); time.sleep(600)"


@pytest.fixture
def backend(tmp_path):
    made = ProcessBackend(tmp_path)
    yield made
    for process in made.list_processes():
        process.signal(signal.SIGKILL)  # the first process of a namespace ignores SIGTERM
    made.close()


@pytest.fixture
def commands(image, tmp_path):
    """Makes the commands of the nodes a, b, ..., one for each piece of code."""

    def made(*codes, imports=""):
        found = {}
        for node, code in zip("abcd", codes, strict=False):
            (tmp_path / node).mkdir(mode=0o700)
            found[node] = forkable(image, tmp_path / node, code, imports)
        return found

    return made


def start(backend, commands):
    with backend.starting_enclaves(commands):
        pass
    return backend.list_processes()


def fork(backend, commands):
    processes = start(backend, commands)
    skip_if_not_forked(backend)
    return processes


def code_of(backend, node):
    return backend._children[f"{node}/enclave"].wait(30)


def gone(*pids):
    until(lambda: not any(map(start_time, pids)), "a process is left", 5)


DRAW = """
import os, random, ssl
from cryptography.hazmat.primitives.asymmetric import ec
drawn = [os.urandom(16).hex(), random.getrandbits(128), ssl.RAND_bytes(16).hex()]
drawn.append(ec.generate_private_key(ec.SECP384R1()).private_numbers().private_value)
"""


@needs_all
def test_A12_enclaves_draw_different_numbers_although_their_parent_drew_some(backend, commands):
    fork(backend, commands(*[f"{DRAW}\nprint(*drawn)"] * 3, imports=DRAW))
    assert [code_of(backend, node) for node in "abc"] == [0, 0, 0]
    assert len({each for node in "abc" for each in backend.read_logs(node).split()}) == 3 * 4


LISTEN = f"""
import socket
open('/run/secret', 'w').close()
listener = socket.socket(socket.AF_UNIX)
listener.bind('\\0abstract')
listener.listen()
{SLEEP}
"""

LOOK = """
import json, os, socket, time
while not os.path.exists('/run/go'):
    time.sleep(0.01)
os.chdir('/../..')
files = {each: os.listdir(each) for each in ('.', '/run')}
print(json.dumps([files, socket.socket(socket.AF_UNIX).connect_ex('\\0abstract')]))
"""


@needs_all
def test_an_enclave_reaches_no_file_and_no_socket_of_another_one(backend, commands, tmp_path):
    fork(backend, commands(LISTEN, LOOK))
    wait_for_up(backend, "a")
    (tmp_path / "b" / "go").touch()
    assert code_of(backend, "b") == 0
    files, connected = json.loads(backend.read_logs("b"))
    assert (sorted(files["."]), files["/run"]) == (["image", "run"], ["go"])
    assert connected == errno.ECONNREFUSED


@needs_all
def test_each_enclave_has_its_own_namespaces_and_no_process_keeps_a_capability(backend, commands):
    a, b = (each.pid for each in fork(backend, commands(SLEEP, SLEEP)))
    parent = parent_of(a)
    assert parent_of(b) == parent
    for pid in (a, b, parent):
        lines = Path(f"/proc/{pid}/status").read_text().splitlines()
        assert [line.split()[1] for line in lines if line.startswith("Cap")] == ["0" * 16] * 5
    mounts = Path(f"/proc/{a}/mountinfo").read_text().splitlines()
    assert sorted(line.split()[4] for line in mounts) == ["/", "/image", "/run"]
    assert len({os.getsid(pid) for pid in (a, b, parent)}) == 3
    if os.geteuid() == 0:  # enclaves let nobody else look at their namespaces
        for kind in ("mnt", "net", "pid", "ipc", "uts", "cgroup"):
            pids = (a, b, parent, os.getpid())
            assert len({Path(f"/proc/{pid}/ns/{kind}").readlink() for pid in pids}) == 4, kind


@needs_all
def test_each_enclave_ends_by_itself_with_its_own_code_and_log(backend, commands):
    codes = ("raise SystemExit(3)", "raise ValueError('broken')", SLEEP, SLEEP)
    *_, c, d = fork(backend, commands(*codes))
    parent = parent_of(c.pid)
    bubblewrap = parent_of(parent)
    assert [code_of(backend, node) for node in "ab"] == [3, 1]
    assert (backend.read_logs("a"), backend.read_logs("b").splitlines()[-1]) == (
        "",
        "ValueError: broken",
    )
    backend.kill("c")
    assert code_of(backend, "c") == -signal.SIGKILL
    assert d.alive
    assert backend.get_exit_code("d/enclave") is None
    backend.kill("d")
    gone(parent, bubblewrap)


@needs_all
def test_an_enclave_that_ends_with_its_parent_outlives_a_slow_importer(backend, commands):
    slow = "import os, time; os.register_at_fork(after_in_parent=lambda: time.sleep(0.1))"
    code = (
        "import time; from grail_enclave.system.hardening import end_with_parent; end_with_parent()"
    )
    fork(backend, commands(*[f"{code}; time.sleep(0.4)"] * 2, imports=slow))
    assert [code_of(backend, node) for node in "ab"] == [0, 0]


@needs_all
def test_an_enclave_is_listed_behind_its_host_and_can_be_paused(backend, commands):
    with backend.starting_enclaves(commands(SLEEP, SLEEP)):
        backend.start("a", {"host": ["sleep", "600"]})
    skip_if_not_forked(backend)
    enclave, host = backend.find_processes("a")
    assert (enclave.name, host.name) == ("a/enclave", "a/host")
    assert ProcessBackend.attach(backend.folder).list_processes() == backend.list_processes()
    backend.pause("a/enclave")
    assert [each.name for each in backend.list_processes() if each.paused] == ["a/enclave"]
    with (
        pytest.raises(InvalidInput, match="a/enclave is running already"),
        backend.starting_enclaves({"a": ["true"]}),
    ):
        pass


@needs_all
@pytest.mark.parametrize("generations", [1, 2], ids=["parent", "bubblewrap"])
def test_D18_kill_9_above_the_enclaves_ends_them(backend, commands, generations):
    a, b = fork(backend, commands(SLEEP, SLEEP))
    pid = a.pid
    for _ in range(generations):
        pid = parent_of(pid)
    os.kill(pid, signal.SIGKILL)
    gone(a.pid, b.pid)
    assert [code_of(backend, node) for node in "ab"] == [-signal.SIGKILL] * 2


DISARM = """
import fcntl, select
while not select.select([0], [], [], 0.01)[0]:
    fcntl.fcntl(0, fcntl.F_SETFL, 0)
"""
"""Ends with its standard input, as an enclave does. Until then, it turns off that file's signal."""

OWNER = """
import pickle, sys, time
from pathlib import Path
from grail_devnet.backend.processes import ProcessBackend
backend, commands = ProcessBackend(Path(sys.argv[1])), pickle.load(sys.stdin.buffer)
print("begins", flush=True)
with backend.starting_enclaves(commands):
    pass
backend.pause("a")
time.sleep(0.1)
print("paused", flush=True)
time.sleep(600)
"""


@needs_all
def test_D18_kill_9_of_the_owner_at_any_moment_leaves_nothing(commands, tmp_path):
    mark = f"# {tmp_path}"
    given = pickle.dumps(commands(DISARM, DISARM, imports=mark))
    for seconds in (0, 0.005, 0.02, 0.05, 0.1, None):
        command = [sys.executable, "-c", OWNER, str(tmp_path)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as owner:
            owner.stdin.write(given)
            owner.stdin.flush()
            assert owner.stdout.readline() == b"begins\n"
            if seconds is None:
                assert owner.stdout.readline() == b"paused\n"
                assert len(holding(mark)) in {0, 4}  # none if this machine cannot fork them
            time.sleep(seconds or 0)
            owner.kill()
        until(lambda: not holding(mark), "a process is left", 5)


@needs_all
def test_an_error_before_the_start_lets_no_enclave_run(backend, commands, tmp_path):
    with (
        pytest.raises(KeyboardInterrupt),
        backend.starting_enclaves(commands(*["open('/run/ran', 'w')"] * 2)),
    ):
        raise KeyboardInterrupt
    (bubblewrap,) = backend._forking
    bubblewrap.wait(20)
    assert backend.list_processes() == []
    assert list(tmp_path.glob("*/ran")) == []


@needs_all
def test_a_log_that_cannot_be_opened_lets_no_enclave_run(backend, commands, tmp_path):
    backend._get_log_path("b/enclave").mkdir()
    with pytest.raises(IsADirectoryError):
        start(backend, commands(*["open('/run/ran', 'w')"] * 2))
    assert backend._forking[0].wait(20) == 0  # it is not killed, since its child could be left
    assert list(tmp_path.glob("*/ran")) == []


@needs_all
@pytest.mark.parametrize("fault", ["capabilities", "import", "killed", "filter"])
def test_enclaves_that_cannot_be_forked_start_by_themselves(backend, commands, monkeypatch, fault):
    imports = {"import": "import missing", "killed": "import os; os.kill(os.getpid(), 9)"}
    given = commands(SLEEP, SLEEP, imports=imports.get(fault, ""))
    if fault == "capabilities":
        monkeypatch.setattr(forked_enclaves, "CAPABILITIES", ())
    if fault == "filter":  # only the second enclave fails, when the first one may already run
        send = forked_enclaves._send_command

        def spoiled(channel, command, fds):
            send(channel, replace(command, filter=b"x") if command is given["b"] else command, fds)

        monkeypatch.setattr(forked_enclaves, "_send_command", spoiled)
    a, b = start(backend, given)
    for node in "ab":
        wait_for_up(backend, node)
        assert not isinstance(backend._children[f"{node}/enclave"], ForkedEnclave)
    assert parent_of(a.pid) != parent_of(b.pid)
    assert "Seccomp:\t2" in Path(f"/proc/{b.pid}/status").read_text()
    assert backend._forking[0].poll() is not None
    assert "so each starts by itself" in (backend.folder / "logs" / "forking.log").read_text()


def test_only_commands_of_one_parent_are_grouped():
    def command(parent):
        return Confined(("x",), {}, {}, {}, parent=parent and Confined((parent,), {}, {}, {}))

    many = {f"n{index}": command("usual") for index in range(MAX_TOGETHER + 2)}
    others = {
        "rogue": command("rogue"),
        "old": command(None),
        "older": command(None),
        "bare": ["x"],
    }
    found = in_groups(others | many)
    assert [list(group) for group in found] == [list(many)[:-2], list(many)[-2:]]
