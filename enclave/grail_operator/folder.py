"""An operator's folder. Only its owner can enter it, and no file in it is ever half written.

operator.json   where the host listens, and the operator's node
card            the operator's card
card.key        the card's secret key
tls.key, tls.pem   the host's secret TLS key, and its certificate
charter         the charter, once the operator has accepted it
files/          the charter and the network's proving keys, by their hashes
board           the newest notices, the operator's own among them
proposal        the next roster that the operator agrees to
proposed        the digest of the last proposal that he made
leaving         exists while he asks to leave
report.json     what hinders the running host
host.json       the running host's settings
journal/ apps/  the host's unfinished transactions, and the apps that it serves
enclave/        the emulated hardware, with the enclave's image and sealed records
wallet/         the wallet that pays for the deploy and for roster changes
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shlex
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final, Self

import msgspec

from grail.crypto.schnorr import KeyPair
from grail.errors import DecodeError, InvalidInput, TooNew
from grail.node.node import Node
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter
from grail.protocol.founding.proposal import Proposal
from grail.protocol.founding.text import Document
from grail.storage.private_files import (
    check_private,
    get_state_root,
    make_unwritable_error,
    read_private,
    write_private,
)
from grail_host.runtime.settings import NodeSettings, Settings, read_settings
from grail_operator import document_files

FORMAT: Final = 1
LOCK_SECONDS: Final = 1.0


class Choices(msgspec.Struct, frozen=True):
    """The options of `grail operator init`, apart from the card."""

    format: int
    address: str
    port: int
    emulated: bool
    node: NodeSettings | None = None


class Trouble(msgspec.Struct, frozen=True):
    """An error of the running host. `stuck` says that waiting will not help."""

    text: str
    hint: str = ""
    stuck: bool = False


class HostErrorReport(msgspec.Struct, frozen=True):
    """The running host's errors: in its own steps, and with other hosts, by operator's name.

    `proposal` is the digest in hex of the proposal that the host has last worked on. `is_called`
    says that another host has called this one lately, so its URL can be reached.
    """

    own: Trouble | None = None
    others: dict[str, str] = {}
    proposal: str = ""
    is_called: bool = False


@dataclass(frozen=True)
class OperatorFolder:
    """The files of one operator. All methods raise `InvalidInput` for a file that is damaged."""

    path: Path

    @classmethod
    def from_path(cls, path: Path | None) -> Self:
        """Return the folder at this path, or at the default one. It need not exist."""
        return cls(get_state_root() / "operator" if path is None else path.expanduser().resolve())

    @classmethod
    def open(cls, path: Path | None) -> Self:
        """Return the folder of an operator that `init` has made."""
        folder = cls.from_path(path)
        if folder.path.exists():
            check_private(folder.path)
        if not (folder / "card").exists():
            raise InvalidInput(
                f"{folder.path} has no operator",
                hint=f"create one with `grail operator init{folder.home_option}`, "
                "or specify its folder with --home",
            )
        folder.read_config()
        return folder

    def __truediv__(self, name: str) -> Path:
        return self.path / name

    @property
    def home_option(self) -> str:
        """What a hint appends to a command, so that it reaches this folder. Empty by default."""
        return "" if self == self.from_path(None) else f" --home {shlex.quote(str(self.path))}"

    @property
    def first_run_hint(self) -> str:
        """The commands that give this operator a network."""
        home = self.home_option
        return f"grail operator run CHARTER CARD...{home}, or grail operator run INVITE{home}"

    def read_config(self) -> Choices:
        """Return the contents of `operator.json`. Raises `TooNew`."""
        path = self / "operator.json"
        TooNew.check(path, (_read_json(path, _Versioned) or _Versioned()).format, FORMAT)
        if (config := _read_json(path, Choices)) is None:
            raise InvalidInput(
                f"{path} is missing", hint=f"run `grail operator init{self.home_option}` again"
            )
        return config

    def read_card_key(self) -> KeyPair:
        """Return the card key."""
        path = self / "card.key"
        try:
            raw = read_private(path, secret=True)
        except InvalidInput as exc:
            if exc.__cause__ is None:  # the file is readable, but also for others
                exc.hint = f"chmod 600 {path}"
            raise
        try:
            return KeyPair(bytes.fromhex((raw or b"").decode()))
        except ValueError:
            raise InvalidInput(f"{path} is missing or corrupt", hint="restore it") from None

    def read_card(self) -> Card:
        """Return the operator's card."""
        return document_files.read_document(Card, self / "card")

    def read_charter(self) -> Charter | None:
        """Return the charter that the operator has accepted."""
        return self._read_document(Charter)

    def require_charter(self) -> Charter:
        """Like `read_charter`, but raise `InvalidInput` if there is none."""
        if (charter := self.read_charter()) is None:
            raise InvalidInput(
                f"{self.read_card().name} has no network yet",
                hint=self.first_run_hint,
            )
        return charter

    def read_proposal(self) -> Proposal | None:
        """Return the last proposal that the operator has agreed to."""
        return self._read_document(Proposal)

    def _read_document[D: Document](self, kind: type[D]) -> D | None:
        path = self / kind.KIND
        return document_files.read_document(kind, path) if path.exists() else None

    def save_document(self, document: Document) -> None:
        """Store the card, the charter or the proposal. Raises `Unavailable`."""
        write_private(self / document.KIND, f"{document.text()}\n".encode(), lasting=True)

    def save_json(self, name: str, value: object) -> None:
        """Store a value as JSON. Raises `Unavailable`."""
        write_private(self / name, msgspec.json.format(msgspec.json.encode(value)) + b"\n")

    def read_report(self) -> HostErrorReport:
        """Return the running host's report."""
        return _read_json(self / "report.json", HostErrorReport) or HostErrorReport()

    def read_host_settings(self) -> Settings:
        """Return the settings of the host's last start."""
        return read_settings(self / "host.json")

    def read_node_settings(self) -> NodeSettings:
        """Return the node of the running host, or else the one that `init` was given."""
        settings = self.read_host_settings().node if self.is_running() else self.read_config().node
        if settings is None:
            raise InvalidInput(
                "this operator has no Bitcoin node",
                hint=f"run `grail operator init{self.home_option}` again, "
                "with --node URL --cookie FILE",
            )
        return settings

    def make_node_client(self) -> Node:
        """Return a client of the operator's node."""
        settings = self.read_node_settings()
        return Node(settings.url, settings.cookie)

    def is_locked(self) -> bool:
        """Whether `grail operator run` uses this folder. It may still be making its checks."""
        with self._open_lock_file() as handle:
            return not _try_lock_file(handle, fcntl.LOCK_SH)

    def is_running(self) -> bool:
        """Whether the operator's host has started."""
        return self.is_locked() and (self / "host.json").exists()

    @contextlib.contextmanager
    def hold_lock(self) -> Iterator[None]:
        """Hold the folder's lock. Raises `InvalidInput` if another process runs this operator."""
        deadline = time.monotonic() + LOCK_SECONDS  # `is_locked` holds the lock for a moment
        with self._open_lock_file() as handle:
            while not _try_lock_file(handle, fcntl.LOCK_EX):
                if time.monotonic() > deadline:
                    raise InvalidInput(
                        f"the operator in {self.path} is running already", hint="stop it first"
                    )
                time.sleep(0.02)
            for name in ("report.json", "host.json"):
                (self / name).unlink(missing_ok=True)
            yield

    @contextlib.contextmanager
    def _open_lock_file(self) -> Iterator[int]:
        path = self / "run.lock"
        try:
            handle = os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600)
        except OSError as exc:
            raise make_unwritable_error(path, exc) from exc
        try:
            yield handle
        finally:
            os.close(handle)


class _Versioned(msgspec.Struct):
    format: int = FORMAT


def _try_lock_file(handle: int, mode: int) -> bool:
    try:
        fcntl.flock(handle, mode | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _read_json[S: msgspec.Struct](path: Path, kind: type[S]) -> S | None:
    raw = read_private(path)
    try:
        return None if raw is None else msgspec.json.decode(raw, type=kind)
    except (msgspec.DecodeError, UnicodeDecodeError) as exc:
        raise DecodeError(f"{path}: {exc}") from exc
