"""Locked packages come from apt, else from Debian's snapshot service. Both are imitated here."""

import hashlib
import json
import os
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace

import pytest

from grail.errors import Unavailable
from grail_devnet.image import debian, snapshot
from grail_devnet.image.snapshot import SnapshotService

LOCKED = b"the locked file" * 20_000
PACKAGE = debian.Package(
    "g++", "4:12.2+b1", hashlib.sha256(LOCKED).hexdigest(), "pool/g++_12.2+b1_amd64.deb"
)
LIST_PATH = "/mr/binary/g%2B%2B/4%3A12.2%2Bb1/binfiles"
FILE_PATH = f"/file/{'a' * 40}"


def answer(body=b"", status=200, **headers):
    return status, {"Content-Length": len(body), **headers}, body


def list_files(**hashes):
    files = [{"architecture": name, "hash": value} for name, value in hashes.items()]
    return answer(json.dumps({"result": files}).encode())


@pytest.fixture
def service(monkeypatch, tmp_path):
    """A snapshot service on this machine, which has no apt. Each path's last answer repeats."""
    answers = {
        LIST_PATH: [list_files(arm64="b" * 40, amd64="a" * 40)],
        FILE_PATH: [answer(status=302, Location="/stored")],
        "/stored": [answer(LOCKED)],
    }
    requests = []
    pauses = []

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            requests.append(self.path)
            queue = answers.get(self.path.removeprefix(url), [answer(status=404)])
            status, headers, body = queue.pop(0) if len(queue) > 1 else queue[0]
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_arguments):
            pass

    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(snapshot, "time", SimpleNamespace(sleep=pauses.append))
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield SimpleNamespace(url=url, answers=answers, requests=requests, pauses=pauses)
        server.shutdown()


def install_apt(folder, script):
    apt = folder / "apt-get"
    apt.write_text(f"#!/bin/sh\n{script}\n")
    apt.chmod(0o700)


def fetch(service, folder, progress=lambda _text: None):
    snapshots = SnapshotService(service.url, pauses=(1, 2, 4))
    return debian.fetch_package(PACKAGE, folder / "packages", progress, snapshots)


def test_the_service_is_not_asked_for_a_file_that_apt_has(service, tmp_path):
    (tmp_path / "locked").write_bytes(LOCKED)
    install_apt(tmp_path, f"/bin/cp '{tmp_path}/locked' a.deb")
    assert fetch(service, tmp_path).read_bytes() == LOCKED
    assert service.requests == []


@pytest.mark.parametrize(
    "script",
    [None, "exit 100", "exit 0", "echo Ubuntu > a.deb"],
    ids=["no apt", "dropped version", "no file", "other bytes"],
)
def test_a_file_that_apt_lacks_comes_from_the_service_once(service, tmp_path, script):
    if script:
        install_apt(tmp_path, script)
    lines = []
    file = fetch(service, tmp_path, lines.append)
    assert file.read_bytes() == LOCKED
    assert "0.1 of 0.3 MB" in "".join(lines)
    assert fetch(service, tmp_path) == file
    assert service.requests == [LIST_PATH, FILE_PATH, "/stored"]


def test_U9_a_download_with_another_hash_is_not_kept(service, tmp_path):
    install_apt(tmp_path, "echo other > a.deb")
    service.answers["/stored"] = [answer(b"forged")]
    with pytest.raises(Unavailable) as caught:
        fetch(service, tmp_path)
    assert hashlib.sha256(b"other\n").hexdigest() in str(caught.value)
    assert hashlib.sha256(b"forged").hexdigest() in str(caught.value)
    assert list((tmp_path / "packages").iterdir()) == []


def test_a_busy_service_and_a_cut_download_are_retried_with_back_off(service, tmp_path):
    service.answers[LIST_PATH][:0] = [answer(status=429, **{"Retry-After": 30})]
    cut = answer(LOCKED[:1_000], **{"Content-Length": len(LOCKED)})
    far_too_long = answer(status=503, **{"Retry-After": 86_400})
    service.answers["/stored"][:0] = [answer(status=502), cut, far_too_long]
    assert fetch(service, tmp_path).read_bytes() == LOCKED
    assert service.pauses == [30, 1, 2, snapshot.MAX_PAUSE]


@pytest.mark.parametrize(
    ("listing", "fact", "pauses"),
    [
        (answer(status=503), "503", [1, 2, 4]),
        (answer(status=404), "404", []),
        (answer(b"<html>Sign in"), "Sign in", []),
        (list_files(arm64="a" * 40), "amd64", []),
        (list_files(amd64="../stored"), "result", []),
    ],
)
def test_a_failure_names_its_cause_and_the_page_with_the_file(
    service, tmp_path, listing, fact, pauses
):
    service.answers[LIST_PATH] = [listing]
    with pytest.raises(Unavailable) as caught:
        fetch(service, tmp_path)
    assert fact in str(caught.value).partition(service.url)[2]
    assert "/binary/g++/" in caught.value.hint
    assert service.pauses == pauses
    assert set(service.requests) == {LIST_PATH}


def test_an_answer_beyond_the_limit_is_refused(service, tmp_path, monkeypatch):
    monkeypatch.setattr(snapshot, "MAX_ANSWER", 1_000)
    with pytest.raises(Unavailable, match="1,000"):
        fetch(service, tmp_path)


def test_requests_go_through_the_machines_proxy(service, tmp_path, monkeypatch):
    monkeypatch.setenv("http_proxy", service.url)
    fetch(service, tmp_path)
    assert service.requests[0] == service.url + LIST_PATH  # only a proxy gets the whole URL


def test_an_unusable_proxy_is_reported_without_its_password(service, tmp_path, monkeypatch):
    monkeypatch.setenv("https_proxy", "ftp://ann:hunter2@127.0.0.1")
    with pytest.raises(Unavailable, match="https_proxy") as caught:
        fetch(service, tmp_path)
    assert "hunter2" not in str(caught.value)
