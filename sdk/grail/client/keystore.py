"""`net.keystore`: secrets that the operators store. Only a passkey or an enclave can read them.

    net.keystore.put("deploy key", b"...")     opens a page that creates a passkey
    net.keystore.get("deploy key")             opens a page that asks for the passkey

The operators themselves can read a secret only if a quorum of them breaks the protocol
(docs/internals/protocol.md, section 14).
"""

from __future__ import annotations

import json
import secrets
import warnings
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from typing import Any, Final

import anyio

from grail.calls.sync_calls import SyncWrapper, make_blocking
from grail.crypto.schnorr import KeyPair
from grail.display import Cell, Renderable
from grail.errors import DecodeError, InvalidInput, QuorumNotReached, WrongArguments
from grail.payments.session import Session
from grail.payments.signing import add_operator_names
from grail.protocol.attestation.verifier import Policy
from grail.protocol.keystore.authenticator import Answered, Authenticator
from grail.protocol.keystore.entry import (
    MAX_NAME,
    MAX_VALUE,
    Builds,
    Contents,
    Entry,
    Readers,
    hardened,
    read_entry,
    softened,
    written_entry,
)
from grail.protocol.links.identity import Attestor
from grail.quorum.asking import Operators
from grail.quorum.keystore import DecryptionRequest, fetch_newest_entry, store_entry
from grail.storage.store import Store
from grail.types import XOnlyKey
from grail.user_input.short_repr import format_input

FILE: Final = "kept.json"
"""File with the name and the id of each value (entry) that the user has stored."""

WALLET: Final = "wallet "
"""Prefix in the names of wallet backups. Users see these names when they choose a passkey."""

Reader = Authenticator | Policy
"""Who may read a value: the holder of a new passkey, or the enclaves that a policy accepts."""

Credential = Authenticator | Attestor
"""How a reader authenticates: by a passkey, or by an enclave's attestation."""


@dataclass(frozen=True, repr=False)
class Kept(Renderable):
    """A value that the operators store.

    Only this machine knows which `id` belongs to `name`, so an enclave elsewhere must ask by `id`.
    `hardened` says that the value is also encrypted with a secret of its passkey.
    """

    name: str
    id: str
    operators: int
    quorum: int
    readers: Readers
    hardened: bool

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        return {
            "name": self.name,
            "id": self.id,
            "operators": self.operators,
            "quorum": self.quorum,
            "passkey": self.readers.passkey is not None,
            "enclave": self.readers.builds is not None,
            "hardened": self.hardened,
        }

    def _title(self) -> str:
        return f"{self.name}: stored by {self.operators} operator{'s' * (self.operators != 1)}"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        passkey = "its passkey" if self.readers.passkey is not None else ""
        enclave = "an attested enclave" if self.readers.builds is not None else ""
        hardening_note = ", and the passkey's own secret" if self.hardened else ""
        return [
            ("unlocked by", " and ".join(filter(None, (passkey, enclave)))),
            ("takes", f"any {self.quorum} of the operators together{hardening_note}"),
        ]


class AsyncKeystore:
    """Stores values with the operators of a network. All methods are coroutines."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._name_index = _NameIndex(session.store)

    async def put(self, name: str, value: bytes, *readers: Reader) -> Kept:
        """Store a value with the operators, for these readers. The default is a new passkey.

        A reader is a passkey, or a `Policy` that says which enclaves may read. If you give both,
        reading needs both. If the name is taken, the new value replaces the old value, after the
        user has authenticated as a reader of the old value. Raises `InvalidInput`,
        `QuorumNotReached`, and `Unavailable` if no passkey was created.
        """
        _check_name_and_value(name, value)
        owner = self._name_index.find(name)
        if owner is None:
            new_entry = await self.create(name, value, *readers)
            self._name_index.add(name, new_entry.id)
            return new_entry
        if any(isinstance(reader, Policy) for reader in readers):
            raise InvalidInput(
                f"{name!r} is stored already, and its readers cannot be changed",
                hint="choose another name",
            )
        entry, contents, prf = await self._open_entry(name, owner, readers)
        new_contents = replace(contents, value=value)
        return await self._write_entry(new_contents, entry.readers, entry.version + 1, prf)

    async def get(self, name: str, *credentials: Credential) -> bytes:
        """Read a value. By default, the browser asks for the passkey.

        `name` is the name or the `id` of the value. Raises `InvalidInput` if there is no such
        value, and `QuorumNotReached` with the operators' reason if they do not release the value.
        """
        contents = (await self._open_entry(name, self._name_index.find(name), credentials))[1]
        if name not in (contents.name, str(KeyPair(contents.secret).public)):
            raise InvalidInput(
                f"this passkey is for {contents.name!r}, not for {name!r}",
                hint=f"choose the passkey of {name!r}, or ask for {contents.name!r}",
            )
        return contents.value

    async def opened(self, name: str, *credentials: Credential) -> Contents:
        """Open the entry that belongs to the user's passkey. `name` is only shown in the prompt."""
        return (await self._open_entry(name, None, credentials))[1]

    async def create(self, name: str, value: bytes, *readers: Reader) -> Kept:
        """As `put`, but always makes a new entry with a new id, even if the name is taken."""
        _check_name_and_value(name, value)
        _check_reader_types(readers)
        policies = [reader for reader in readers if isinstance(reader, Policy)]
        authenticators: list[Any] = [reader for reader in readers if not isinstance(reader, Policy)]
        if len(policies) > 1 or len(authenticators) > 1:
            raise InvalidInput(
                "keystore: got too many readers, expected at most one passkey and one policy"
            )
        contents = Contents(secrets.token_bytes(32), name, value, hardened=False)
        registration = None
        if authenticators or not policies:
            authenticator: Authenticator = (
                authenticators[0] if authenticators else _make_browser_authenticator()
            )
            owner = KeyPair(contents.secret).public
            # first check that operators answer, so that no passkey is made for nothing
            with self._open_operator_client() as operators:
                await DecryptionRequest.begin(operators, await self._fetch_group_key())
            registration = await _wait_for_user(authenticator, authenticator.create, owner, name)
        allowed_readers = Readers(
            None if registration is None else registration.passkey,
            Builds.of(policies[0]) if policies else None,
        )
        return await self._write_entry(
            contents, allowed_readers, 0, None if registration is None else registration.prf
        )

    async def _write_entry(
        self, contents: Contents, readers: Readers, version: int, prf: bytes | None
    ) -> Kept:
        """Encrypt and store an entry. `prf` is a secret that only the passkey can compute.

        With `prf`, the value is also encrypted with that secret, so not even a quorum can read the
        value.
        """
        network = self._session.network.id
        payload = contents if prf is None else hardened(network, contents, prf)
        entry = written_entry(network, await self._fetch_group_key(), payload, readers, version)
        with self._open_operator_client() as operators:
            operator_count = await store_entry(operators, entry)
        return Kept(
            contents.name,
            str(entry.owner),
            operator_count,
            operators.scope.quorum,
            readers,
            prf is not None,
        )

    async def _open_entry(
        self, name: str, owner: XOnlyKey | None, credentials: Sequence[Any]
    ) -> tuple[Entry, Contents, bytes | None]:
        """Open an entry; returns the entry, its contents, and the secret of the passkey (`prf`)."""
        _check_reader_types(credentials)
        network = self._session.network.id
        group_key = await self._fetch_group_key()
        with self._open_operator_client() as operators:
            opening = await DecryptionRequest.begin(operators, group_key)
            assertion, document = await _present_credentials(name, opening, credentials)
            if assertion is not None:
                if owner not in (None, assertion.owner):
                    raise InvalidInput(
                        f"this passkey does not belong to {name!r}", hint="choose another passkey"
                    )
                owner = assertion.owner
            if owner is None:
                raise InvalidInput(
                    f"keystore entry not found on this machine: {name!r}",
                    hint="if another machine stored the entry, pass the id that put() returned",
                )
            entry = await fetch_newest_entry(operators, owner)
            if entry is None:
                raise InvalidInput(
                    f"the operators of this network store nothing for the passkey of {name!r}",
                    hint="choose another passkey, or open the network where this one was created",
                )
            answer, prf = (None, None) if assertion is None else (assertion.answer, assertion.prf)
            shared_secret = await opening.recover_secret(entry, answer, document)
        return entry, softened(network, read_entry(network, entry, shared_secret), prf), prf

    async def _fetch_group_key(self) -> XOnlyKey:
        roster = (await self._session.refresh()).roster
        if not roster.has_group_key:
            raise InvalidInput(
                "the operators of this network have no group key, which the keystore needs to "
                "encrypt secrets",
                hint="start a new network: this network was created by the first version",
            )
        return roster.internal_key

    @contextmanager
    def _open_operator_client(self) -> Iterator[Operators]:
        """A client for the operators of the current roster. Errors show the operators' names."""
        session = self._session
        scope = self._session.scope()
        operators = Operators(scope, session.open_transport(scope.keys), session.limits)
        try:
            yield operators
        except QuorumNotReached as exc:
            raise add_operator_names(session, exc, scope) from exc
        if operators.report.lying:
            liars = session.file.named(", ".join(operators.report.lying), scope.keys)
            warnings.warn(
                f"false answers from {liars} were ignored: enough other operators answered",
                stacklevel=2,
            )


class Keystore(SyncWrapper[AsyncKeystore]):
    """Secrets that the operators store for their users."""

    put = make_blocking(AsyncKeystore.put, 'net.keystore.put("deploy key", b"...")')
    get = make_blocking(AsyncKeystore.get, 'net.keystore.get("deploy key")')


class _NameIndex:
    """The names that this user has given to entries on this machine, with the entries' ids."""

    def __init__(self, store: Store) -> None:
        self._store = store

    def _read_ids(self) -> dict[str, str]:
        raw = self._store.read(FILE)
        try:
            ids = {} if raw is None else json.loads(raw)
            return {str(name): str(XOnlyKey.from_hex(id_)) for name, id_ in ids.items()}
        except (ValueError, AttributeError, TypeError, RecursionError) as exc:
            raise DecodeError(
                f"{self._store.format_path(FILE)}: not a list of names and ids"
            ) from exc

    def find(self, name: str) -> XOnlyKey | None:
        """The id of the entry with this name or id; None for a name that is not known here."""
        entry_id = self._read_ids().get(name)
        if entry_id is None and len(name) == 64:
            try:
                return XOnlyKey.from_hex(name)
            except ValueError:
                return None
        return None if entry_id is None else XOnlyKey.from_hex(entry_id)

    def add(self, name: str, id_: str) -> None:
        with self._store.hold_lock():
            ids = {**self._read_ids(), name: id_}
            self._store.write(FILE, json.dumps(ids, indent=1).encode(), lasting=True)


def _check_name_and_value(name: str, value: bytes) -> None:
    if not isinstance(name, str) or not 0 < len(name) <= MAX_NAME or not name.isprintable():
        raise InvalidInput(
            f"keystore: the name {format_input(name, 60)} is invalid",
            hint=f"use 1 to {MAX_NAME} printable characters",
        )
    if not isinstance(value, bytes):
        raise InvalidInput(
            f"keystore: got {type(value).__name__}, expected bytes",
            hint="convert a string with text.encode()",
        )
    if len(value) > MAX_VALUE:
        raise InvalidInput(
            f"keystore: got a value of {len(value):,} bytes, expected at most {MAX_VALUE:,}",
            hint="encrypt the value, store it elsewhere, and put only its key in the keystore",
        )


def _check_reader_types(readers: Sequence[object]) -> None:
    """Raise `WrongArguments` for an invalid reader. It may be a password, so it is not shown."""
    for reader in readers:
        is_device = any(hasattr(reader, method) for method in ("create", "answer", "document"))
        if not is_device and not isinstance(reader, Policy):
            raise WrongArguments(
                f"got a {type(reader).__name__}, expected a passkey's device, such as a USB key",
                hint="the keystore takes no password. Omit the argument, and the browser asks "
                "for a passkey. To back up a wallet without one, write down wallet.mnemonic()",
            )


async def _present_credentials(
    name: str, opening: DecryptionRequest, credentials: Sequence[Any]
) -> tuple[Answered | None, bytes | None]:
    attestors = [credential for credential in credentials if hasattr(credential, "document")]
    authenticators = [
        credential for credential in credentials if not hasattr(credential, "document")
    ]
    assertion = document = None
    if attestors:
        fields = opening.challenge, opening.reply.public, None
        document = await anyio.to_thread.run_sync(attestors[0].document, *fields)
    if authenticators or not attestors:
        authenticator: Authenticator = (
            authenticators[0] if authenticators else _make_browser_authenticator()
        )
        assertion = await _wait_for_user(
            authenticator, authenticator.answer, opening.challenge, name
        )
    return assertion, document


async def _wait_for_user[T](authenticator: Authenticator, call: Callable[..., T], *args: Any) -> T:
    """Run a call that waits for the user. If it is cancelled, close the page in the browser."""
    try:
        return await anyio.to_thread.run_sync(call, *args, abandon_on_cancel=True)
    except BaseException:
        stop = getattr(authenticator, "stop", None)
        if stop is not None:
            stop()
        raise


def _make_browser_authenticator() -> Authenticator:
    from grail.web.passkeys import PasskeyPage

    return PasskeyPage()
