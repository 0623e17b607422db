"""`grail operator found` makes a charter. `run` first accepts a charter or an invite."""

from __future__ import annotations

import hashlib
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from grail.apps.shipped import compile_network_apps
from grail.apps.zkbtc.roster import check_provable
from grail.bitcoin.network import REGTEST
from grail.client.chain.founding import build_configuration
from grail.client.keys.network import NetworkKeys
from grail.connection import invites
from grail.contract.circuits.ceremony.keys import Keys
from grail.display import Cell, Renderable
from grail.errors import FoundingInvalid, InvalidInput, NodeUnfit
from grail.node.cluster_limits import DEFAULT_UNCONFIRMED, uses_clusters
from grail.node.node import Node
from grail.node.own_node import NodeChain, check_cluster_support, check_node_requirements
from grail.protocol.attestation.root import AWS_ROOT
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter, Invite, check_distinct
from grail.protocol.requests.attesting import Attesting
from grail.protocol.requests.configuration import check_quorum
from grail.storage.hashed_files import HashedFiles
from grail.storage.private_files import ensure_private_folder
from grail_operator import consent, emulated, wallet
from grail_operator.board import Known
from grail_operator.folder import OperatorFolder


@dataclass(frozen=True)
class FounderInputs:
    """What a founder has, beside a charter, to make or to check it.

    - `cards`: the cards that he got from their owners
    - `keys`: the folder of the ceremony. Without it, the keys come from the public seed
    - `builds`: the first digits of the builds that he accepts beside his own
    - `trusts_keys`: whether he accepts keys to which he has not contributed
    - `trusts_ptau`: whether he accepts powers of tau that are not those of the Hermez ceremony
    """

    cards: Sequence[Card] = ()
    keys: Path | None = None
    builds: Sequence[str] = ()
    trusts_keys: bool = False
    progress: bool = False
    trusts_ptau: bool = False


@dataclass(frozen=True, repr=False)
class CharterShown(Renderable):
    """A summary of a charter, for comparison. `keys` is its ceremony, if verified here."""

    charter: Charter
    keys: Keys | None = None

    def _title(self) -> str:
        charter = self.charter
        policy = self.charter.policy
        chain = NodeChain(policy.network.chain, charter.challenge)
        quorum_text = f"any {policy.quorum} of {policy.operators} must sign"
        lines = [
            f"charter {charter.fingerprint}",
            f"{chain}: {quorum_text}, and {policy.network.k} confirmations are final",
        ]
        if policy.max_unconfirmed != DEFAULT_UNCONFIRMED:
            lines.append(f"unconfirmed calls of one app: at most {policy.max_unconfirmed}")
        if uses_clusters(policy.max_unconfirmed):
            lines.append("All operators and users need Bitcoin Core 31 or newer.")
        if policy.quorum == policy.operators:
            lines.append(invites.NO_SPARE_WARNING)
        if self.keys is not None:
            lines.append(
                f"keys by {', '.join(contributor.name for contributor in self.keys.contributors)}"
            )
            if not self.keys.hermez:
                lines.append("The powers of tau are not Hermez's. Their creators can forge proofs.")
        if policy.single_party:
            lines.append("The keys come from a public seed: anybody can forge proofs.")
        if charter.attesting.root != AWS_ROOT:
            lines.append(invites.EMULATED_WARNING)
        return "\n".join(lines)

    def _head(self) -> Sequence[str]:
        return "founder", "host", "card"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [(card.name, card.url, card.fingerprint) for card in self.charter.cards]

    def as_dict(self) -> dict[str, Any]:
        """Plain values for JSON."""
        return {
            "charter": self.charter.text(),
            "fingerprint": self.charter.fingerprint,
            "founders": [card.name for card in self.charter.cards],
            "quorum": self.charter.policy.quorum,
            "max_unconfirmed": self.charter.policy.max_unconfirmed,
        }


def _load_network_bundles(inputs: FounderInputs) -> tuple[tuple[bytes, ...], Keys | None]:
    """Return the bundles of the network's apps, with the verified keys of the ceremony."""
    if inputs.keys is None:
        return tuple(app.bundle.serialize() for app in compile_network_apps()), None
    network_keys = NetworkKeys.from_folder(inputs.keys, show_progress=inputs.progress)
    return network_keys.bundles, network_keys.ceremony


async def create_charter(
    folder: OperatorFolder,
    inputs: FounderInputs,
    quorum: int | None = None,
    depth: int | None = None,
    max_unconfirmed: int = DEFAULT_UNCONFIRMED,
) -> CharterShown:
    """Make a charter whose deploy this operator will publish. Nothing is stored or paid.

    Raises `InvalidInput`, `FoundingInvalid`, `CeremonyInvalid`, `NodeUnfit` or `Unavailable`.
    """
    own_card = folder.read_card()
    cards = tuple(sorted({own_card, *inputs.cards}, key=lambda card: card.name))
    check_distinct(cards)
    quorum = 2 * len(cards) // 3 + 1 if quorum is None else quorum
    check_quorum(len(cards), quorum)
    check_provable(len(cards), quorum)
    builds = tuple(sorted({card.build for card in cards}))
    consent.check_builds(builds, [own_card.build], inputs.builds, cards)
    authority, root = (
        emulated.generate_authority() if folder.read_config().emulated else (b"", AWS_ROOT)
    )
    async with folder.make_node_client() as node:
        node_chain = await check_node_requirements(node, calls=("scantxoutset",))
        await check_cluster_support(node, max_unconfirmed)
        if inputs.keys is None and node_chain.chain != REGTEST:
            raise InvalidInput(
                f"got no keys, and operators on {node_chain.chain.name} reject keys from the "
                "public seed",
                hint="hold a ceremony with `grail keys`, and specify its folder with --keys",
            )
        coin = await wallet.select_deploy_coin(
            node, wallet.load_or_create_account(folder, node_chain.chain)
        )
        bundles, keys = _load_network_bundles(inputs)
        policy = await build_configuration(
            node,
            node_chain.chain,
            coin,
            hashlib.sha256(bundles[0]).digest(),
            operators=len(cards),
            quorum=quorum,
            k=depth,
            max_unconfirmed=max_unconfirmed,
            single_party=keys is None,
            attesting=Attesting(root, builds),
        )
    return CharterShown(
        Charter(policy.to_json(), cards, bundles, node_chain.challenge, authority), keys
    )


def check_charter(folder: OperatorFolder, charter: Charter, inputs: FounderInputs) -> CharterShown:
    """Make a founder's checks that need no node. Raises as `create_charter` does."""
    consent.check_charter_for_founder(charter, folder.read_card(), inputs.cards, inputs.builds)
    _check_hardware(folder, charter)
    if inputs.keys is None and not charter.policy.single_party:
        raise InvalidInput(
            "the charter has the keys of a ceremony, which you must verify",
            hint="get the ceremony's last folder, and specify it with --keys",
        )
    bundles, keys = _load_network_bundles(inputs)
    if bundles != charter.bundles:
        raise FoundingInvalid(
            "KeysSwapped",
            f"the charter's keys differ from those of {inputs.keys or 'this version and its seed'}",
            hint="use the same folder of keys, and the same version, as the charter's creator",
        )
    if keys is not None:
        consent.check_ceremony(keys, trusts_keys=inputs.trusts_keys, trusts_ptau=inputs.trusts_ptau)
    return CharterShown(charter, keys)


def _check_hardware(folder: OperatorFolder, charter: Charter) -> None:
    if folder.read_config().emulated:
        emulated.load_authority(charter)
    else:
        consent.check_nitro_root(charter)


async def check_node_chain(node: Node, charter: Charter) -> None:
    """Raise `NodeUnfit` unless the node is fit, and has the block from which enclaves start."""
    policy = charter.policy
    await check_node_requirements(node, NodeChain(policy.network.chain, charter.challenge))
    await check_cluster_support(node, policy.max_unconfirmed)
    height = policy.pinned.height
    header = policy.pinned.header.serialize()
    if await node.getblockcount() < height or await node.headers(height, height) != [header]:
        raise NodeUnfit(
            f"node {node.url}: it does not have the charter's block at height {height:,}",
            hint="connect it to the other operators' nodes (-addnode), and wait until it is synced",
        )


def save_charter(folder: OperatorFolder, summary: CharterShown) -> None:
    """Store a checked charter, with the files that the host will serve."""
    files = HashedFiles(ensure_private_folder(folder / "files"))
    for key in () if summary.keys is None else summary.keys.keys:
        files.put(key.read())
    files.put(summary.charter.serialize())
    folder.save_document(summary.charter)


async def check_invite(
    folder: OperatorFolder, invite: Invite, node: tuple[str, str], *, progress: bool
) -> tuple[CharterShown, Known]:
    """Make a user's checks of a network. Returns its charter, and a newcomer's first board."""
    with tempfile.TemporaryDirectory() as scratch:
        network = await invites.join_network(
            invite, *node, folder=Path(scratch), show_progress=progress
        )
    _check_hardware(folder, network.charter)
    consent.check_policy(network.charter)
    seeds = tuple(member.card for member in network.members if member.card is not None)
    return CharterShown(network.charter), Known(
        network.state.epoch, network.state.keys, seeds=seeds
    )
