"""A student's side of a class: sends names and results to the teacher, and gets all names."""

from __future__ import annotations

import contextlib
import hashlib
import json
import time
from base64 import b64encode
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import anyio
import httpx
import msgspec

from grail.errors import DecodeError, GrailError, InvalidInput, Refused, Unavailable
from grail.payments.outbox import discard_outgoing
from grail.payments.session import Session
from grail.protocol.charms.app import identity_of
from grail.storage import network_file
from grail.storage.class_list import GENERATION_FILE, Progress
from grail.storage.network_file import NetworkFile
from grail.storage.private_files import get_state_root, read_private, write_private
from grail.storage.store import FAUCET, WALLETS, DiskStore
from grail.wallet import class_names
from grail.wallet.account import Account
from grail.wallet.class_names import ClassNames, hash_wallet_claim
from grail.wallet.payee import list_wallet_names

CLASSES_FOLDER = "joined"
"""The folder in the state folder that has a folder for each class."""

LAST_CLASS_FILE = "last"
"""The file in `CLASSES_FOLDER` that names the class that was joined last."""

PROGRESS_FILE = "progress.json"
"""The file in a class's folder with the student's results there. The file beside a notebook is not
sent, because it may have the results of other students."""

LESSON_SECONDS = 12 * 3_600
"""How long after `grail.join` the results of exercises go to the teacher."""

PATIENCE, REPORT_TIMEOUT = 60.0, 3.0
"""Seconds to wait for the teacher's machine: to join, and to exchange names or results."""

MAX_ANSWER = 1 << 23
"""Maximum number of bytes in an answer of the teacher's machine."""

MAX_NAMES_PER_REQUEST = 100
"""Maximum number of wallets, and of tokens, in one request."""


class Classmates:
    """Exchanges names with the teacher's machine whenever the session reads the chain."""

    def __init__(self, session: Session) -> None:
        self._session = session
        self._sent = set[object]()

    async def exchange_names(self) -> None:
        """Send this machine's new names, and store those of the class.

        An error only leaves the names as they are, because no payment may fail for a name.
        """
        with contextlib.suppress(GrailError):
            await self._send_new_names()

    def fetch_names(self) -> None:
        """Fetch and store the class's names. Blocks for at most `REPORT_TIMEOUT` seconds."""
        with contextlib.suppress(GrailError):
            self._report_and_store_names({})

    async def _send_new_names(self) -> None:
        session = self._session
        store = session.store
        chain = session.network.chain
        files = [FAUCET, *(f"{WALLETS}/{name}.json" for name in list_wallet_names(store))]
        wallets = [path for path in files if path not in self._sent][:MAX_NAMES_PER_REQUEST]
        tokens = [
            named_token
            for named_token in session.labels.own.items()
            if named_token not in self._sent
        ][:MAX_NAMES_PER_REQUEST]
        origins = {
            identity_of(sent.tx.inputs[0].outpoint): sent.tx.inputs[0].outpoint
            for sent in (session.outbox if tokens else ())
        }
        report: dict[str, Any] = {"wallets": [], "tokens": []}
        for file in wallets:
            with contextlib.suppress(GrailError):  # damaged: opening the wallet reports that
                if (account := Account.find(store, file, chain)) is None:
                    continue
                claim = hash_wallet_claim(session.file.token.partition(".")[0], account.name)
                ownership_proof = {
                    "key": bytes(account.internal_key),
                    "signature": account.prove(claim),
                }
                report["wallets"].append(
                    {"name": account.name, **_encode_base64_values(ownership_proof)}
                )
        for name, token in tokens:
            origin = origins.get(token.identity)
            if origin and (parent := session.ledger.get_seen_tx(origin.txid)):
                proof = {
                    "vout": origin.vout,
                    **_encode_base64_values({"parent": parent.serialize()}),
                }
                report["tokens"].append({"name": name, "token": str(token), **proof})
        await anyio.to_thread.run_sync(self._report_and_store_names, report)
        self._sent.update(wallets, tokens)

    def _report_and_store_names(self, report: Mapping[str, Any]) -> None:
        """Send a report, and store the names in the answer."""
        store = self._session.store
        names_digest = hashlib.sha256(store.read(class_names.FILE) or b"").hexdigest()
        response = send_report(self._session.file, {**report, "known": names_digest})
        if isinstance(names := response.get("names"), str):
            raw = names.encode(errors="replace")
            ClassNames.parse(raw)
            store.write(class_names.FILE, raw)


def _encode_base64_values(values: Mapping[str, bytes]) -> dict[str, str]:
    return {name: b64encode(value).decode() for name, value in values.items()}


def send_report(
    file: NetworkFile, report: Mapping[str, Any], timeout: float = REPORT_TIMEOUT
) -> dict[str, Any]:
    """Send a report to a joined network's teacher. Raises the errors of `post_to_teacher`.

    If the teacher has loaded a state since the last report, this discards what this machine would
    otherwise send again: its transactions and its results.
    """
    response = post_to_teacher(
        file.node_url.removesuffix("/node"), "class", report, file.token, timeout
    )
    generation = str(response.get("generation", "")).encode(errors="replace")
    known_generation = read_private(file.folder / GENERATION_FILE)
    if generation and generation != known_generation:
        store = DiskStore.open(file.folder)
        if known_generation is not None:
            discard_outgoing(store)
            store.remove(PROGRESS_FILE)
        store.write(GENERATION_FILE, generation)
    return response


def sync_with_teacher(file: NetworkFile) -> bool:
    """Learn of a reset by an empty report. Returns whether the teacher's machine answered."""
    try:
        send_report(file, {})
    except GrailError:
        return False
    return True


def save_last_class(folder: Path) -> None:
    """Note that the user has just joined the class with this folder."""
    write_private(folder.with_name(LAST_CLASS_FILE), folder.name.encode())


def send_attempt(exercise: str, *, solved: bool, hints: int) -> None:
    """Send the result of a check to the teacher, if the user has joined a class today.

    Errors are ignored: the next check sends all results again.
    """
    last_class_file = get_state_root() / CLASSES_FOLDER / LAST_CLASS_FILE
    with contextlib.suppress(GrailError, OSError, ValueError, msgspec.DecodeError):
        if time.time() - last_class_file.stat().st_mtime < LESSON_SECONDS:
            folder = last_class_file.with_name((read_private(last_class_file) or b"").decode())
            file = network_file.load(folder)
            is_reachable = sync_with_teacher(file)
            raw = read_private(folder / PROGRESS_FILE) or b"{}"
            results = msgspec.json.decode(raw, type=dict[str, Progress])
            previous = results.get(exercise, Progress())
            if not previous.solved:
                results[exercise] = Progress(solved, previous.tries + 1, max(hints, previous.hints))
                write_private(folder / PROGRESS_FILE, msgspec.json.encode(results))
            if is_reachable:
                send_report(file, {"results": msgspec.to_builtins(results)})


def post_to_teacher(
    url: str, endpoint: str, body: Mapping[str, Any], token: str = "", timeout: float = PATIENCE
) -> dict[str, Any]:
    """Send a request to the teacher's machine.

    Raises `Unavailable`, `Refused`, `InvalidInput` and `DecodeError`.
    """
    headers = {"Accept-Encoding": "identity"}
    if token:
        headers["Authorization"] = f"Bearer {token}"
    try:
        # The URL is http. Without `verify=False`, each request would load all certificates.
        with httpx.stream(
            "POST",
            f"{url}/{endpoint}",
            json=body,
            headers=headers,
            timeout=timeout,
            trust_env=False,
            verify=False,  # noqa: S501
        ) as response:
            raw = bytearray()
            for chunk in response.iter_raw():
                raw += chunk
                if len(raw) > MAX_ANSWER:
                    raise DecodeError(f"{url}: this is not a shared network")
        payload = json.loads(raw)
    except (httpx.HTTPError, httpx.InvalidURL) as exc:
        raise Unavailable(
            f"{url}: nobody answers",
            hint="is `grail devnet share` still running there, and are you on the same network?",
        ) from exc
    except (ValueError, RecursionError) as exc:
        raise DecodeError(f"{url}: this is not a shared network") from exc
    if not isinstance(payload, dict):
        raise DecodeError(f"{url}: this is not a shared network")
    if response.status_code != httpx.codes.OK:
        title = str(payload.get("title", "Refused"))
        detail = str(payload.get("detail", ""))
        detail = detail.removeprefix(f"{title}: ")[:200]
        hint = str(payload.get("hint", ""))[:200]
        if title == "InvalidInput":
            raise InvalidInput(detail, hint=hint)
        raise Refused(title[:40], detail, hint=hint)
    return payload
