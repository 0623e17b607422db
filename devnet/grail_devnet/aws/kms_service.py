"""Serves the emulated AWS KMS over TLS and in AWS's format, at a port or in this process.

The devnet's certificate authority issues the service's certificate, so one root certificate covers
this service and the attestation documents.
"""

from __future__ import annotations

import hmac
import json
import re
import socket
import ssl
import tempfile
import threading
from contextlib import suppress
from datetime import datetime
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import BaseServer
from typing import Any, Final

from grail.protocol.attestation.root import Root
from grail.storage.private_files import ensure_private_folder, write_private
from grail_devnet.aws.kms_keys import REGION, KmsError, KmsKey
from grail_devnet.aws.nsm_authority import Authority, Holder, issue_server
from grail_devnet.aws.nsm_module import read_system_clock
from grail_enclave.kms.aws_signature import authorization

LOOPBACK: Final = "127.0.0.1"
TIMEOUT_SECONDS: Final = 60.0
"""Timeout in seconds for each step of a call. When a network starts, sixteen enclaves call at once.
"""
MAX_REQUEST_BYTES: Final = 65_536
SETTINGS_FILE: Final = "service.json"
"""The file with the service's port, key and certificates."""

AUTHORIZATION_PATTERN: Final = re.compile(
    r"AWS4-HMAC-SHA256 Credential=([^/]+)/.*SignedHeaders=([a-z0-9;-]+), .*"
)


def create_settings(folder: Path, authority: Authority, port: int) -> None:
    """Write a new TLS key, its certificate and the port into the service's folder."""
    certified_key = issue_server(authority.zone, read_system_clock())
    settings = {"port": port, **certified_key.to_dict()}
    write_private(ensure_private_folder(folder) / SETTINGS_FILE, json.dumps(settings).encode())


def set_port(folder: Path, port: int) -> None:
    """Change the service's port. The service uses the new port from its next start on."""
    settings = json.loads((folder / SETTINGS_FILE).read_bytes()) | {"port": port}
    write_private(folder / SETTINGS_FILE, json.dumps(settings).encode())


def read_address(folder: Path) -> str:
    """Return the service's address as HOST:PORT."""
    return f"{LOOPBACK}:{json.loads((folder / SETTINGS_FILE).read_bytes())['port']}"


class KmsServer(ThreadingHTTPServer):
    """Serves the keys in a folder. Keys that are added later are served, too."""

    daemon_threads = True

    def __init__(self, folder: Path) -> None:
        settings = json.loads((folder / SETTINGS_FILE).read_bytes())
        certified_key = Holder.from_dict(settings)
        port = int(settings["port"])
        self.folder = folder
        self.root = Root.of(certified_key.chain[0])
        self._context = _create_tls_context(certified_key)
        super().__init__((LOOPBACK, port), _Handler)

    def load_key(self, name_or_arn: str) -> KmsKey:
        """Return a key. Raises `KmsError` if there is none."""
        return KmsKey.load(self.folder, name_or_arn)

    def get_request(self) -> tuple[Any, Any]:
        """Accept a connection. The connection's own thread makes the TLS handshake."""
        stream, address = super().get_request()
        stream.settimeout(TIMEOUT_SECONDS)
        stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)  # or else answers wait 40 ms
        tls_stream = self._context.wrap_socket(
            stream, server_side=True, do_handshake_on_connect=False
        )
        return tls_stream, address

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore errors of a connection. The default would print a traceback."""

    def start(self) -> None:
        """Serve in a background thread."""
        threading.Thread(target=self.serve_forever, daemon=True).start()


class InProcessKms(BaseServer):
    """Serves one key to callers in this process. It listens at no port."""

    def __init__(self, authority: Authority, key: KmsKey) -> None:
        super().__init__((LOOPBACK, 0), _Handler)  # `BaseServer` only stores the address
        self.root = Root.from_pem(authority.root_pem)
        self._key = key
        self._context = _create_tls_context(issue_server(authority.zone, read_system_clock()))

    def load_key(self, name_or_arn: str) -> KmsKey:
        """Return the key. Raises `KmsError` for another name."""
        if name_or_arn not in (self._key.id, self._key.arn):
            raise KmsError("NotFoundException", f"Key {name_or_arn[:200]!r} does not exist")
        return self._key

    def connect(self, timeout: float) -> socket.socket:
        """Return a new connection, which a thread serves until the caller closes it."""
        client_end, server_end = socket.socketpair()
        client_end.settimeout(timeout)
        threading.Thread(target=self._serve_connection, args=(server_end,), daemon=True).start()
        return client_end

    def _serve_connection(self, stream: socket.socket) -> None:
        with suppress(OSError), self._context.wrap_socket(stream, server_side=True) as tls_stream:
            self.finish_request(tls_stream, "")


def _create_tls_context(certified_key: Holder) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.TemporaryDirectory() as folder:  # `ssl` loads keys only from files
        path = Path(folder, "key.pem")
        write_private(path, certified_key.pem())
        context.load_cert_chain(path)
    return context


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: KmsServer | InProcessKms

    def do_POST(self) -> None:
        """Answer a call."""
        try:
            status, body = HTTPStatus.OK, self._handle_call()
        except KmsError as exc:
            status = HTTPStatus.BAD_REQUEST
            body = {"__type": exc.kind, "message": str(exc)}
        raw = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/x-amz-json-1.1")
        self.send_header("Content-Length", str(len(raw)))
        self.end_headers()
        self.wfile.write(raw)

    def _handle_call(self) -> dict[str, Any]:
        size = self.headers.get("Content-Length", "")
        if not size.isdecimal() or int(size) > MAX_REQUEST_BYTES:
            self.close_connection = True
            raise KmsError(
                "ValidationException", f"a request may have at most {MAX_REQUEST_BYTES} bytes"
            )
        raw = self.rfile.read(int(size))
        try:
            fields = dict(json.loads(raw))
            key = self.server.load_key(str(fields["KeyId"]))
        except (ValueError, KeyError, TypeError, RecursionError) as exc:
            raise KmsError("ValidationException", "an object with a KeyId is expected") from exc
        self._check_signature(key, raw)
        action = self.headers.get("X-Amz-Target", "").removeprefix("TrentService.")
        return key.handle_call(action, fields, self.server.root)

    def _check_signature(self, key: KmsKey, body: bytes) -> None:
        """Raise `KmsError` unless the key's own account has signed the call."""
        auth_header = self.headers.get("Authorization", "")
        match = AUTHORIZATION_PATTERN.fullmatch(auth_header)
        if match is None or match[1] != key.identity:
            raise KmsError("AccessDeniedException", "the key belongs to another account")
        headers = {name: self.headers.get(name, "") for name in match[2].split(";")}
        try:
            datetime.strptime(headers.get("x-amz-date", ""), "%Y%m%dT%H%M%SZ")  # noqa: DTZ007
        except ValueError as exc:
            raise KmsError("IncompleteSignatureException", "x-amz-date is not signed") from exc
        expected = authorization(key.identity, key.secret, REGION, headers, body)
        if not hmac.compare_digest(expected.encode(), auth_header.encode()):
            raise KmsError("InvalidSignatureException", "the signature does not match this account")

    def log_message(self, format: str, *args: Any) -> None:  # noqa: A002 -- the library's name
        """Log no calls."""
