"""What an enclave on Nitro does from its start on, over unix sockets in place of vsock."""

from __future__ import annotations  # noqa: I001

import logging
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import anyio
import pytest
from scenarios.link_world import AUTHORITY
from scenarios.peers_world import IMAGE
from scenarios.sealing_world import Operator, key_service

from grail.errors import DecodeError, InvalidInput, Unavailable
from grail.protocol.attestation.pcr import CONFIGURATION, measured
from grail.protocol.requests.frames import STATUS, Frame, Status
from grail_devnet.aws.nsm_module import EmulatedModule
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.nsm.__main__ import open_unix_listener
from grail_devnet.nsm.__main__ import serve_module
from grail_enclave.nitro import explained, show_life


@contextmanager
def parent(path: Path, answer: bytes) -> Iterator[list[bytes]]:
    """Who waits for a sign of life, once."""
    heard: list[bytes] = []
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen()

        def wait() -> None:
            stream, _ = listener.accept()
            with stream:
                heard.append(stream.recv(9))
                stream.sendall(answer)

        thread = threading.Thread(target=wait)
        thread.start()
        yield heard
        thread.join()


def test_the_parent_hears_that_the_enclave_lives(tmp_path: Path) -> None:
    """One byte, 0xB7, there and back, as AWS's own init has it."""
    with parent(tmp_path / "p", b"\xb7") as heard:
        show_life(tmp_path / "p")
    assert heard == [b"\xb7"]


def test_a_parent_that_is_none_is_named(tmp_path: Path) -> None:
    with (
        parent(tmp_path / "p", b"\x00"),
        pytest.raises(DecodeError, match="got 00, expected the echo b7"),
    ):
        show_life(tmp_path / "p")
    with pytest.raises(Unavailable, match="the parent does not answer"):
        show_life(tmp_path / "q")


def test_A15_a_host_reads_no_more_of_an_error_than_its_own_text() -> None:
    assert explained(InvalidInput("no key", hint="make one")) == "no key (make one)"
    assert explained(ValueError("secret")) == "ValueError"
    assert len(explained(InvalidInput("long" * 9_999))) == 1_000  # a host takes no more


START = """
import sys
from pathlib import Path
from grail_enclave.nitro import serve
serve(*map(Path, sys.argv[1:]))
"""


def test_A13_it_asks_for_its_configuration_binds_it_and_answers(tmp_path: Path) -> None:
    tmp_path.chmod(0o700)
    (tmp_path / "kms").mkdir(mode=0o700)
    module = EmulatedModule.generate(AUTHORITY, dict(enumerate(IMAGE)))
    listener, file = open_unix_listener(tmp_path / "module"), tmp_path / "module.json"
    module.save(file)
    threading.Thread(target=serve_module, args=(listener, module, file), daemon=True).start()
    assert CONFIGURATION not in module.locked
    with key_service(tmp_path / "kms") as served:
        operator = Operator.of(tmp_path, served)
        with operator.host():
            places = [str(tmp_path / name) for name in ("s", "h", "module")]
            command = [sys.executable, "-c", START, *places]
            with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as enclave:
                assert enclave.stdout is not None
                word, key = enclave.stdout.readline().split()
                answer = anyio.run(SocketTransport([tmp_path / "s"]).ask, 0, Frame(STATUS))
                enclave.send_signal(signal.SIGTERM)
    assert (word, key) == ("ready", str(Status.from_fields(answer.unwrap()).key))
    text = operator.configuration.to_json().encode()
    assert module.pcrs[CONFIGURATION] == measured(text)
    assert CONFIGURATION in module.locked


def test_a_host_logs_why_its_enclave_ended(tmp_path: Path, caplog) -> None:
    """Nobody can read an enclave's console, unless it runs in debug mode."""
    from grail_host.storage.enclave_calls import EnclaveCallServer

    calls = EnclaveCallServer(tmp_path / "h", "", None)  # type: ignore[arg-type]
    with caplog.at_level(logging.ERROR, "grail_host"):
        assert calls._dispatch_call("ended", "the key service's key: a grant") == ["ok", None]
    assert "the enclave ends: the key service's key: a grant" in caplog.text
    assert calls._dispatch_call("configuration", None)[0] == "failed"
