"""Which container engines a devnet accepts, with a stand-in engine that runs no container."""

import gc
import json
import os
import socketserver
import subprocess
import tempfile
import threading
from http.server import BaseHTTPRequestHandler
from pathlib import Path

import pytest

from grail.errors import Unavailable
from grail_devnet.backend import backends, container_engine
from grail_devnet.backend.containers import ContainerBackend

REASON = "bind source path does not exist"

pytestmark = pytest.mark.filterwarnings("ignore:unclosed <socket:ResourceWarning")


@pytest.fixture(scope="module", autouse=True)
def collect_sockets():
    """The Docker SDK leaves the socket of a failed connection open. Later tests must not see it."""
    yield
    gc.collect()


class Handler(BaseHTTPRequestHandler):
    def respond(self):
        engine = self.server
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        path = self.path.partition("?")[0]
        engine.requests.append(f"{self.command} {path}")
        status = 200
        state = {"Pid": engine.pid, "Running": bool(engine.pid), "ExitCode": 1}
        body = {"Id": "a" * 64, "ApiVersion": "1.47", "State": state}
        if engine.failing and path.endswith(engine.failing):
            status, body = 500, {"message": REASON}
        elif path.endswith("/info"):
            body = engine.info
        elif path.endswith(("/containers/json", "/networks")):
            body = []
        self.send_response(status)
        self.end_headers()
        if path.endswith("/attach") and status == 200:
            self.rfile.read()
        else:
            self.wfile.write(json.dumps(body).encode())

    do_GET = do_POST = do_DELETE = respond

    def log_message(self, *_):
        pass


class Engine(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True

    def __init__(self, path):
        super().__init__(path, Handler)
        self.info = {"KernelVersion": os.uname().release, "SecurityOptions": ["name=seccomp"]}
        self.pid = 0
        self.failing = None
        self.requests = []


@pytest.fixture
def engine(monkeypatch):
    monkeypatch.setattr(ContainerBackend, "_start_container_remover", lambda _: None)
    with tempfile.TemporaryDirectory() as folder, Engine(f"{folder}/engine.sock") as engine:
        monkeypatch.setenv("DOCKER_HOST", f"unix://{folder}/engine.sock")
        threading.Thread(target=engine.serve_forever, args=[0.01]).start()
        yield engine
        engine.shutdown()


def start_and_stop(folder):
    backend = backends.choose_backend(folder, containers=True)
    try:
        backend.start("bitcoind", {"bitcoind": ["bitcoind"]})
        backend.check_runs("bitcoind/bitcoind")
    finally:
        backend.stop()
        backend.close()


@pytest.mark.parametrize(
    ("info", "fact"),
    [
        ({"OperatingSystem": "Docker Desktop"}, "Docker Desktop"),
        ({"SecurityOptions": ["name=seccomp,profile=builtin", "name=rootless"]}, "rootless"),
        ({"SecurityOptions": ["name=userns"]}, "userns-remap"),
        ({"KernelVersion": "6.1.0-elsewhere"}, "6.1.0-elsewhere"),
    ],
)
def test_an_unsuitable_engine_is_rejected_before_anything_starts(engine, tmp_path, info, fact):
    engine.info |= info
    with pytest.raises(Unavailable, match=fact):
        start_and_stop(tmp_path)
    assert all(request.startswith("GET ") for request in engine.requests)
    assert list(tmp_path.iterdir()) == []


def test_a_process_outside_the_container_gets_no_signal(engine, tmp_path, monkeypatch):
    monkeypatch.setattr(container_engine, "EXIT_SECONDS", 0)
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as bystander:
        engine.pid = bystander.pid
        with pytest.raises(Unavailable, match=str(bystander.pid)):
            start_and_stop(tmp_path)
    assert bystander.returncode == 0


def test_a_process_in_the_containers_control_group_is_accepted(engine):
    engine.pid = os.getpid()
    own_group = Path("/proc/self/cgroup").read_text().split(":")[0]
    client = container_engine.connect_to_engine()
    pid, started = container_engine.find_container_process(client, own_group)
    client.close()
    assert pid == os.getpid()
    assert started is not None


@pytest.mark.usefixtures("engine")
def test_a_container_that_ends_at_once_is_reported_with_its_exit_code(tmp_path):
    with pytest.raises(Unavailable, match="exit code 1"):
        start_and_stop(tmp_path)


@pytest.mark.parametrize(
    "path",
    ["/_ping", "/info", "/grail/json", "/networks/create", "/containers/json", "/containers/create", "/start"],
)  # fmt: skip
def test_the_engines_reason_reaches_the_user(engine, tmp_path, path):
    engine.failing = path
    with pytest.raises(Unavailable, match=REASON):
        start_and_stop(tmp_path)


@pytest.mark.usefixtures("engine")
def test_a_missing_permission_is_named(monkeypatch):
    def deny(*_):
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr("socket.socket.connect", deny)  # root ignores a socket's mode
    with pytest.raises(Unavailable, match="permission") as caught:
        container_engine.connect_to_engine()
    assert "group docker" in caught.value.hint
