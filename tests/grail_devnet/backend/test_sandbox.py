"""What a process under bubblewrap and the filter can reach, tried from inside; what is missing, said."""

from __future__ import annotations

import errno
import json
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from drivers.sandboxes import FOUND, confined, forkable, needs_all, skip_if_not_forked, wait_for_up

from grail.errors import Unavailable
from grail_devnet.backend import sandbox, seccomp_filter
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.backend.sandbox import Sandbox
from grail_devnet.image import launch
from grail_devnet.image.measure import Image, measure_image

Inside = Callable[[str], Any]


@pytest.fixture
def run_folder(tmp_path: Path) -> Path:
    folder = tmp_path / "run"
    folder.mkdir(mode=0o700)
    return folder


BEGIN = """
import ctypes, errno, json, os, socket
libc = ctypes.CDLL(None, use_errno=True)
def call(name, *given):
    return 0 if getattr(libc, name)(*given) >= 0 else ctypes.get_errno()
def system(what, *given):
    return 0 if libc.syscall(what, *given) >= 0 else ctypes.get_errno()
def tried(what, *given):
    try:
        what(*given)
    except OSError as exc:
        return exc.errno
    return 0
"""


@pytest.fixture(params=["alone", "forked"])
def inside(request: pytest.FixtureRequest, image: Image, run_folder: Path) -> Inside:
    """Returns the value of an expression, told by a process in the sandbox."""

    def value(expression: str) -> Any:
        backend = ProcessBackend(run_folder.parent)
        commands = {
            "probe": forkable(image, run_folder, f"{BEGIN}\nprint(json.dumps({expression}))")
        }
        if request.param == "forked":
            commands["other"] = forkable(image, run_folder.parent, "")
        try:
            with backend.starting_enclaves(commands):
                pass
            if request.param == "forked":
                skip_if_not_forked(backend)
            assert backend._children["probe/enclave"].wait(30) == 0, backend.read_logs("probe")
            return json.loads(backend.read_logs("probe"))
        finally:
            backend.stop()
            backend.close()
            (run_folder.parent / "logs" / "probe.enclave.log").unlink(missing_ok=True)

    return value


def numbers(*names: str) -> dict[str, int]:
    """The numbers of system calls, by libseccomp."""
    import pyseccomp

    return {name: pyseccomp.resolve_syscall(pyseccomp.system_arch(), name) for name in names}


@needs_all
def test_A13_no_socket_but_of_the_machine_itself(inside: Inside, monkeypatch) -> None:
    # The shared filter is made at import, before tests/scripts/guards.py takes its rules out.
    monkeypatch.setattr("drivers.sandboxes.FOUND", sandbox.find())
    families = {"unix": 1, "inet": 2, "inet6": 10, "netlink": 16, "packet": 17, "alg": 38}
    families |= {"vsock": 40, "xdp": 44, "bluetooth": 31}
    found = inside(
        f"{{n: tried(socket.socket, f, socket.SOCK_STREAM) for n, f in {families}.items()}}",
    )
    assert found == dict.fromkeys(families, errno.EPERM) | {"unix": 0}


@needs_all
def test_no_file_of_the_machine(inside: Inside, image: Image, run_folder: Path) -> None:
    places = ["/etc/passwd", "/etc/hostname", str(Path.home()), "/proc/self/maps", "/sys", "/dev"]
    places += [str(image.folder), sys.executable, "/usr", "/tmp", str(run_folder)]
    found = inside(f"[tried(os.stat, each) for each in {places}]")
    assert found == [errno.ENOENT] * len(places)
    assert inside("sorted(os.listdir('/'))") == ["image", "run"]


@needs_all
def test_its_image_cannot_be_written_to(inside: Inside, image: Image) -> None:
    image = measure_image(
        image.folder
    )  # other tests copy it by hard links, which changes files' times
    targets = ["/image/app/grail/codec.py", "/image/new", "/new", "/image/python3"]
    write = "lambda name: os.close(os.open(name, os.O_WRONLY | os.O_CREAT))"
    found = inside(f"[tried({write}, each) for each in {targets}]")
    assert set(found) <= {errno.EROFS, errno.EACCES}  # there are no rights over modes either
    assert inside("tried(os.chmod, '/image/app', 0o700)") == errno.EROFS
    assert inside(f"tried({write}, '/run/socket')") == 0
    image.check()


@needs_all
def test_I8_no_other_process_can_be_looked_into(inside: Inside) -> None:
    calls = numbers("process_vm_readv", "process_vm_writev", "pidfd_getfd", "kcmp", "pidfd_open")
    assert inside("call('ptrace', 0, 0, 0, 0)") == errno.EPERM
    found = inside(f"{{n: system(c, 1, 0, 0, 0, 0, 0) for n, c in {calls}.items()}}")
    assert found == dict.fromkeys(calls, errno.EPERM)
    # It is the only process that there is, and may not become two.
    assert inside("[os.getpid(), os.getppid()]") == [1, 0]
    spawn = "tried(os.posix_spawn, '/image/python3', ['python3'], {})"
    assert inside(f"[tried(os.fork), {spawn}]") == [errno.EPERM] * 2


@needs_all
def test_the_rest_of_the_kernel_is_closed(inside: Inside) -> None:
    calls = numbers(
        *("mount", "umount2", "unshare", "setns", "chroot", "pivot_root", "bpf", "keyctl"),
        *("add_key", "perf_event_open", "userfaultfd", "io_uring_setup", "init_module"),
        *("open_by_handle_at", "settimeofday", "reboot", "sethostname"),
    )
    found = inside(f"{{n: system(c, 0, 0, 0, 0, 0, 0) for n, c in {calls}.items()}}")
    assert found == dict.fromkeys(calls, errno.EPERM)


@needs_all
def test_D10_no_environment_no_rights_no_descriptors(
    inside: Inside, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SOME_TOKEN", "swordfish")
    found = inside("[sorted(os.environ), os.environ.get('PWD')]")
    assert found == [sorted([*launch.ENVIRONMENT, "PWD"]), "/"]
    # PR_CAPBSET_READ of every capability, and what may be gained by a program: nothing.
    assert inside("sum(libc.prctl(23, each, 0, 0, 0) == 1 for each in range(41))") == 0
    assert inside("libc.prctl(39, 0, 0, 0, 0)") == 1
    descriptors = "[each for each in range(64) if tried(os.fstat, each) == 0]"
    assert inside(descriptors) == [0, 1, 2]


@needs_all
def test_threads_and_its_own_sockets_work(inside: Inside) -> None:
    code = """(lambda answers: [__import__('threading').Thread(target=answers.append, args=(7,)).run(), answers][1])([])"""
    assert inside(code) == [7]
    started = "(lambda t: [t.start(), t.join(), t.is_alive()])(__import__('threading').Thread())"
    assert inside(started) == [None, None, False]
    assert inside("len(socket.socketpair())") == 2


# --- the process that is known is the command's own ---

SLEEP = """
import time
from grail_enclave.system.hardening import end_with_parent
end_with_parent()
print('up', flush=True)
time.sleep(600)
"""


@needs_all
def test_D18_D12_the_backend_knows_the_confined_process_itself(
    image: Image, run_folder: Path
) -> None:
    backend = ProcessBackend(run_folder.parent)
    try:
        backend.start("a", {"host": ["sleep", "600"]})
        backend.start("a", {"enclave": confined(image, run_folder, SLEEP)}, behind=True)
        enclave, host = backend.list_processes()
        assert (enclave.name, host.name) == ("a/enclave", "a/host")
        monitor = backend._children["a/enclave"]
        wait_for_up(backend, "a/enclave")
        assert enclave.pid != monitor.pid
        assert enclave.alive
        assert enclave.memory > 1_000_000
        assert [p.pid for p in ProcessBackend.attach(run_folder.parent).list_processes()] == [
            enclave.pid,
            host.pid,
        ]
        backend.pause("a/enclave")
        assert enclave.paused
        backend.resume("a")
        backend.cut("a")
        assert host.paused
        assert not enclave.paused
        backend.resume("a")
        backend.kill("a/enclave")
        assert not enclave.alive
        assert host.alive
        assert monitor.wait(5) != 0  # bubblewrap ends with its child
    finally:
        backend.stop()
        backend.close()


@needs_all
def test_D18_kill_9_of_bubblewrap_ends_its_child(image: Image, run_folder: Path) -> None:
    backend = ProcessBackend(run_folder.parent)
    try:
        backend.start("a", {"a": confined(image, run_folder, SLEEP)})
        (enclave,) = backend.list_processes()
        wait_for_up(backend, "a")
        assert enclave.alive
        backend._children["a/a"].kill()
        backend._children["a/a"].wait(5)
        deadline = time.monotonic() + 5
        while enclave.alive:
            assert time.monotonic() < deadline
            time.sleep(0.01)
    finally:
        backend.stop()
        backend.close()


@needs_all
def test_a_confined_command_that_fails_is_known_by_its_monitor(run_folder: Path) -> None:
    backend = ProcessBackend(run_folder.parent)
    try:
        missing = run_folder / "missing"
        command = FOUND.confined(["/image/nothing"], {}, readable={missing: "/x"}, writable={})
        backend.start("a", {"a": command})
        (process,) = backend.list_processes()
        assert backend._children["a/a"].wait(5) != 0
        assert not process.alive
        assert str(missing) in backend.read_logs("a")
    finally:
        backend.stop()
        backend.close()


# --- where it is missing, that is said ---


def test_D16_a_missing_bubblewrap_is_said(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sandbox.shutil, "which", lambda _name: None)
    found = sandbox.find()
    assert found.bwrap is None
    assert any("no bubblewrap" in each for each in found.missing)
    with pytest.raises(Unavailable, match="cannot be used"):
        found.confined([], {}, readable={}, writable={})


def test_D16_refused_namespaces_are_said(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    refusing = tmp_path / "bwrap"
    refusing.write_text(
        "#!/bin/sh\necho 'bwrap: No permissions to create new namespace' >&2\nexit 1\n"
    )
    refusing.chmod(0o755)
    monkeypatch.setattr(sandbox.shutil, "which", lambda _name: str(refusing))
    found = sandbox.find()
    assert found.bwrap is None
    assert "No permissions to create new namespace" in found.missing[-1]
    refusing.chmod(0o644)
    assert "refused" in sandbox.find().missing[-1]


def test_D16_a_missing_filter_is_said(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pyseccomp", None)
    with pytest.raises(Unavailable, match="pyseccomp is missing"):
        seccomp_filter.program()
    found = sandbox.find()
    assert found.filter is None
    assert "no filter" in found.missing[0]


def test_without_a_filter_none_is_passed() -> None:
    bare = Sandbox("/usr/bin/bwrap", None).confined(["x"], {}, readable={}, writable={})
    assert "--seccomp" not in bare.argv(3, None)
    assert bare.argv(3, None)[:3] == ["/usr/bin/bwrap", "--info-fd", "3"]


@pytest.mark.parametrize("text", ["", "{}", "[]", '{"missing": 1}'])
def test_a_damaged_note_is_no_all_clear(tmp_path: Path, text: str) -> None:
    (tmp_path / "sandbox.json").write_text(text)
    assert "unknown, cannot read" in sandbox.lacks(tmp_path / "sandbox.json")[0]
    assert "unknown, cannot read" in sandbox.lacks(tmp_path / "none")[0]
