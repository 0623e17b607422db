"""Joins a network of independent operators by its invite.

docs/internals/founding-checks.md lists the checks.

An invite is the hash of a charter, and some URLs. The user's own node says who the operators are,
so the hosts at these URLs are trusted for nothing. Nothing is saved until all checks have passed.
"""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, Final

import anyio

from grail.apps.shipped import compile_shipped_apps
from grail.bitcoin.addresses import Roster
from grail.display import Cell, Renderable
from grail.display.progress import open_progress_bar
from grail.errors import DecodeError, FoundingInvalid, GrailError, InvalidInput, TooNew, Unavailable
from grail.node.node import Node
from grail.node.own_node import (
    LOGIN,
    NodeChain,
    check_cluster_support,
    check_node_requirements,
    move_login_to_file,
)
from grail.payments.joined_network import list_operator_hosts
from grail.payments.operator_finder import update_operators
from grail.payments.session import Session
from grail.protocol.attestation.root import Root
from grail.protocol.founding.charter import APPS, Charter, Invite
from grail.protocol.founding.endorsements import check_endorsed
from grail.protocol.founding.text import MAX_BYTES
from grail.protocol.roster.state import RosterState
from grail.quorum import files
from grail.quorum.members import FALSE_INVITE_HINT, Member, survey_members
from grail.quorum.transport import Host, HttpTransport
from grail.storage import network_file
from grail.storage.network_file import ELSEWHERE, NetworkFile
from grail.storage.private_files import ensure_private_folder, read_private, write_private
from grail.storage.store import MemoryStore, Store

CHARTER_FILE: Final = "charter.cbor"
CONFIGURATION_FILE: Final = "configuration.json"

RESERVED_NAMES: Final = ("default", "class")
"""Names that stand for a devnet, and for the class that was joined last."""

EMULATED_WARNING: Final = (
    "The hardware is emulated: anybody can forge its attestation documents, so they prove nothing, "
    "and each operator can read its enclave's keys. Use this network for tests only."
)
NO_SPARE_WARNING: Final = (
    "All operators must sign. If one of them loses its store or quits, nobody can replace it, and "
    "the vault's coins are lost."
)
TRUST_WARNING: Final = (
    "Anybody can create a charter, and run all of its operators. Use this network only if the "
    "invite came from somebody whom you trust."
)


class _Mistyped(FoundingInvalid, InvalidInput):
    """The string is not an invite. That is both a failed check and invalid input."""


@dataclass(frozen=True, repr=False)
class Joined(Renderable):
    """A network that passed the checks: its saved file, its charter and its operators."""

    file: NetworkFile
    charter: Charter
    state: RosterState
    members: tuple[Member, ...]

    @property
    def emulated(self) -> bool:
        """Whether the documents come from another root than AWS's, whatever the charter claims."""
        return not Root(self.charter.attesting.root).is_aws

    @property
    def warnings(self) -> list[str]:
        """Warnings about the risks that the checks cannot rule out."""
        setups = (bundle.setup for bundle in self.charter.parsed_bundles)
        single_party_apps = [
            app for app, setup in zip(APPS, setups, strict=True) if setup.single_party
        ]
        keys_warning = (
            f"One party created the keys of {', '.join(single_party_apps)}, and can forge proofs."
        )
        has_no_spare = self.state.quorum == len(self.state.seats)
        conditions = {
            EMULATED_WARNING: self.emulated,
            keys_warning: single_party_apps,
            NO_SPARE_WARNING: has_no_spare,
            TRUST_WARNING: True,
        }
        return [text for text, applies in conditions.items() if applies]

    def _title(self) -> str:
        summary = f"{self.file.chain}, any {self.state.quorum} of {len(self.members)} must sign"
        charter = f"charter {self.charter.fingerprint}"
        return "\n".join([f"joined network {self.file.name}: {summary}", charter, *self.warnings])

    def _head(self) -> Sequence[str]:
        return "operator", "host", "build", "check"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [
            (
                operator["name"],
                operator["url"] or "",
                (operator["build"] or "")[:12],
                operator["told"],
            )
            for operator in self._describe_operators()
        ]

    def _describe_operators(self) -> list[dict[str, Any]]:
        return [
            {
                "name": member.name,
                "key": str(member.key),
                "url": member.card and member.card.url,
                "build": member.build and member.build[0].hex(),
                "verdict": member.verdict,
                "told": member.told,
            }
            for member in sorted(self.members, key=lambda member: member.name)
        ]

    def as_dict(self) -> dict[str, Any]:
        """Return the network's summary as plain values for JSON. A `build` is PCR0."""
        return {
            "network": self.file.name,
            "chain": self.file.chain,
            "charter": self.charter.digest.hex(),
            "epoch": self.state.epoch,
            "quorum": self.state.quorum,
            "emulated": self.emulated,
            "operators": self._describe_operators(),
            "warnings": self.warnings,
        }


def parse_invite(invite: Invite | str) -> Invite:
    """Read an invite's text. Raises `FoundingInvalid` InviteInvalid, or `TooNew`."""
    try:
        return invite if isinstance(invite, Invite) else Invite.from_text(invite)
    except TooNew:
        raise
    except InvalidInput as exc:
        hint = exc.hint or "an operator gets the invite from: grail operator status"
        raise _Mistyped("InviteInvalid", str(exc), hint=hint) from exc


def _make_unpinned_hosts(urls: Sequence[str]) -> list[Host]:
    """Return hosts whose certificates are unknown. They get no secret, and are not trusted."""
    return [Host(url, is_unchecked=True) for url in urls]


async def _download_charter(invite: Invite) -> bytes:
    """Request the charter from all of an invite's hosts at once, since most may be gone."""
    downloads = list[bytes]()
    errors = list[str]()
    urls_without_charter = list[str]()

    async def download_from(host: Host) -> None:
        async with HttpTransport([host]) as transport:
            try:
                downloads.append(
                    await files.download_file(invite.charter, transport, most=MAX_BYTES)
                )
                tasks.cancel_scope.cancel()
            except Unavailable as exc:
                errors.append(exc.faults)
                with contextlib.suppress(GrailError, TimeoutError):
                    if not await files.has_file(invite.charter, transport, 0):
                        urls_without_charter.append(host.url)

    async with anyio.create_task_group() as tasks:
        for host in _make_unpinned_hosts(invite.urls):
            tasks.start_soon(download_from, host)
    if downloads:
        return downloads[0]
    if urls_without_charter:
        raise FoundingInvalid(
            "CharterUnknown",
            f"the invite refers to a charter that {', '.join(sorted(urls_without_charter))} "
            "does not have",
            expected=invite.charter.hex(),
            hint="ask an operator for the current invite: grail operator status",
        )
    raise Unavailable(
        f"no host in the invite provides the charter: {'; '.join(sorted(errors))}",
        hint="check your connection, or ask an operator for a newer invite",
    )


async def fetch_charter(invite: Invite | str) -> Charter:
    """Fetch an invite's charter by its hash, from any of its hosts.

    Raises `FoundingInvalid` InviteInvalid, CharterUnknown or CharterInvalid, and `Unavailable` if
    no host answers.
    """
    invite = parse_invite(invite)
    raw = await _download_charter(invite)
    try:
        return Charter.parse(raw)
    except TooNew:
        raise
    except InvalidInput as exc:
        message = f"the invite refers to a file that is not a charter: {exc}"
        raise FoundingInvalid("CharterInvalid", message, hint=FALSE_INVITE_HINT) from exc


def _make_network_file(charter: Charter, folder: Path, node_url: str, cookie: Path) -> NetworkFile:
    """Return a network's file, without operators."""
    folder = folder.absolute()
    return NetworkFile(
        name=folder.name,
        folder=folder,
        chain=charter.policy.network.chain.name,
        node_url=node_url,
        node_cookie=cookie,
        configuration=folder / CONFIGURATION_FILE,
        operators=(),
        manager=ELSEWHERE,
        token="",
        charter=folder / CHARTER_FILE,
    )


async def open_chain_only_session(
    charter: Charter, node_url: str, cookie: Path, store: Store
) -> Session:
    """Return a session that has read the chain and knows no operators, even before the deploy."""
    apps = compile_shipped_apps().with_bundles(charter.bundles)
    file = _make_network_file(charter, Path("unsaved"), node_url, cookie)
    session = Session(file, charter.policy, Node(node_url, cookie), apps, store=store)
    try:
        await session.ledger.follow_node()
    except BaseException:
        await session.close()
        raise
    return session


async def open_session(file: NetworkFile, store: Store | None = None) -> Session:
    """Open a joined network. `store` has the wallets; by default they are in the file's folder."""
    return await Session.open(file, compile_shipped_apps(), store=store)


def get_active_roster(session: Session) -> Roster:
    """Return the newest final roster on the session's chain.

    Raises `FoundingInvalid` DeployMissing, DeployNotFinal or CharterDiffers.
    """
    ledger = session.ledger
    network = session.network
    if (epoch := ledger.record.deciding(ledger.height + 1)) is not None:
        return epoch.roster
    deploy = ledger.get_spender(network.grail_outpoint)
    if deploy is None:
        raise FoundingInvalid(
            "DeployMissing",
            f"node {session.node.url} has no deploy of this network, at block {ledger.height:,}",
            got="no transaction",
            expected=f"a transaction that spends {network.grail_outpoint}",
            hint="connect your node to the operators' chain (-addnode), or wait for the deploy",
        )
    height = ledger.get_confirmation_height(deploy)
    if height is not None and not ledger.record.epochs:
        raise FoundingInvalid(
            "CharterDiffers",
            f"transaction {deploy} spent the charter's coin, but deploys no zkBTC with its keys",
            hint=FALSE_INVITE_HINT,
        )
    depth = 0 if height is None else ledger.height - height + 1
    raise FoundingInvalid(
        "DeployNotFinal",
        f"the network's deploy has {depth} of {network.k} confirmations",
        got=str(depth),
        expected=str(network.k),
        hint=f"join again after {network.k - depth} more blocks",
    )


def _contains_network(folder: Path, charter: Charter) -> bool | None:
    """Whether a folder has this network, even with one file damaged. None if it has no network."""
    expected = charter.policy.to_json().encode(), charter.serialize()
    stored = read_private(folder / CONFIGURATION_FILE), read_private(folder / CHARTER_FILE)
    return None if stored == (None, None) else expected[0] == stored[0] or expected[1] == stored[1]


def _choose_network_folder(charter: Charter, name: str | None) -> Path:
    """Return the folder of a network: the one that it has, or a new one. Raises `InvalidInput`."""
    root = network_file.get_joined_folder()
    folders = (path for path in sorted(root.iterdir()) if path.is_dir())
    if existing_folder := next(
        (folder for folder in folders if _contains_network(folder, charter)), None
    ):
        if name not in (None, existing_folder.name):
            raise InvalidInput(
                f"you have joined this network as {existing_folder.name}, "
                "and your wallets are there",
                hint=f"omit the name; or rename the folder {existing_folder}",
            )
        return existing_folder
    name = name or f"net-{charter.digest[:4].hex()}"
    if name in RESERVED_NAMES or (network_file.get_networks_root() / name).exists():
        raise InvalidInput(
            f"the name {name} is in use by a devnet or a classroom", hint="choose another name"
        )
    return root / name


def _check_folder_free(folder: Path, charter: Charter) -> None:
    """Raise `InvalidInput` if a folder has the files of another network."""
    if _contains_network(folder, charter) is False:
        raise InvalidInput(
            f"{folder} already holds a different network, and may contain its wallets",
            hint="choose another name",
        )


def _load_saved_operators(folder: Path) -> tuple[network_file.Operator, ...]:
    """Return the operators from an earlier join. Raises `TooNew`."""
    try:
        return network_file.load(folder).operators
    except TooNew:
        raise
    except (Unavailable, DecodeError):  # joining again mends a damaged file
        return ()


async def join_network(
    invite: Invite | Charter | str,
    node_url: str,
    cookie: Path | str | None,
    *,
    name: str | None = None,
    folder: Path | None = None,
    urls: Sequence[str] = (),
    show_progress: bool = False,
) -> Joined:
    """Check a network against the user's node and the operators' attestations, and save its file.

    - `name`: the network's name on this machine
    - `folder`: where to save it, instead of among the joined networks. Wallets there are kept
    - `urls`: further hosts to ask for notices
    - `show_progress`: whether to show a progress bar

    Raises `FoundingInvalid` with the name of the failed check, `QuorumNotReached` if too many
    operators are silent, `NodeUnfit`, `Unavailable` and `InvalidInput`.
    """
    if name is not None and not network_file.NAME.fullmatch(name):
        hint = "use 1 to 32 characters: a-z, 0-9, dash and underscore"
        raise InvalidInput(f"network's name: got {name[:40]!r}", hint=hint)
    source = invite if isinstance(invite, Charter) else parse_invite(invite)
    with (
        tempfile.TemporaryDirectory() as scratch,
        open_progress_bar("join", 3, shown=show_progress) as step,
    ):
        login = move_login_to_file(node_url, cookie, Path(scratch) / LOGIN)
        step("charter")
        charter = source if isinstance(source, Charter) else await fetch_charter(source)
        folder = _choose_network_folder(charter, name) if folder is None else folder
        _check_folder_free(folder, charter)
        saved_operators = _load_saved_operators(folder)
        step("chain")
        async with contextlib.aclosing(Node(*login)) as node:
            chain = NodeChain(charter.policy.network.chain, charter.challenge)
            await check_node_requirements(node, chain, operator=False)
            await check_cluster_support(node, charter.policy.max_unconfirmed)
        session = await open_chain_only_session(charter, *login, MemoryStore())
        await session.close()
        roster = get_active_roster(session)
        step("operators")
        invite_hosts = _make_unpinned_hosts(
            [*urls, *(source.urls if isinstance(source, Invite) else ())]
        )
        survey_result = await survey_members(
            charter, roster, [*invite_hosts, *list_operator_hosts(saved_operators)], HttpTransport
        )
    state = survey_result.require_attested_quorum()
    check_endorsed(charter, session.ledger.record.rosters[0], survey_result.endorsements)
    # The network's file comes last: a folder without it is no network.
    file = _make_network_file(
        charter,
        ensure_private_folder(folder),
        *move_login_to_file(node_url, cookie, folder / LOGIN),
    )
    write_private(file.configuration, charter.policy.to_json().encode(), lasting=True)
    write_private(folder / CHARTER_FILE, charter.serialize(), lasting=True)
    file = update_operators(replace(file, operators=saved_operators), survey_result)
    file.save()
    return Joined(file, charter, state, survey_result.members)
