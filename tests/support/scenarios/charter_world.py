"""Cards, a charter and operators' folders, for enclaves in this process."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from functools import cache
from pathlib import Path

from grail.apps.shipped import compile_shipped_apps
from grail.crypto.schnorr import KeyPair
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter
from grail.protocol.founding.notice import Notice, content_of
from grail.protocol.founding.statement import Statement
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.roster import notice_digest, vouch_digest
from grail.storage.private_files import ensure_private_folder, write_private
from grail_operator.folder import FORMAT, Choices, OperatorFolder
from scenarios.enclave_world import World
from scenarios.peers_world import IMAGE, attesting

OTHER_BUILD = (b"\x0e" * 48, *IMAGE[1:])


def secret_of(name: str) -> bytes:
    return hashlib.sha256(name.encode()).digest()


def key_of(name: str) -> KeyPair:
    return KeyPair(secret_of(name))


@cache
def card_of(name: str, *, key: str = "", url: str = "", build: tuple = IMAGE) -> Card:
    """A card, signed by the key that is derived from `key` or from the name."""
    url = url or f"https://{name}.invalid"
    return Card.signed(key_of(key or name), name, url, certificate=b"c", build=build, zones=[name])


def charter_of(*cards: Card, **changes: object) -> Charter:
    """The charter that `found` would make on regtest with the seed's keys, but for `changes`."""
    apps, first = compile_shipped_apps(), World.begun().configuration
    policy = Configuration(
        first.network,
        first.pinned,
        apps.zkbtc.vk,
        len(cards),
        2 * len(cards) // 3 + 1,
        single_party=True,
        attesting=attesting(images=tuple(sorted({card.build for card in cards}))),
    )
    bundles = (apps.zkbtc.bundle, apps.token.bundle, apps.pool)
    raw = tuple(bundle.serialize() for bundle in bundles)
    return Charter(replace(policy, **changes).to_json(), cards, raw)


def notice_of(
    charter: Charter, card: Card, enclave: KeyPair, serial: int = 1, key: str = ""
) -> Notice:
    """A notice, signed by this enclave, and by the key that is derived from `key` or the name."""
    said = charter.digest, card, serial, Statement(card.seat(enclave.public))
    digest = notice_digest(content_of(*said))
    vouch = enclave.sign(vouch_digest(charter.policy.network.id, digest))
    return Notice(*said, vouch, key_of(key or card.name).sign(digest))


def folder_of(root: Path, name: str, charter: Charter | None = None) -> OperatorFolder:
    """An operator's folder, without a node and an image."""
    folder = OperatorFolder(ensure_private_folder(root / name))
    write_private(folder / "card.key", secret_of(name).hex().encode())
    folder.save_json("operator.json", Choices(FORMAT, "127.0.0.1", 1, emulated=True))
    folder.save_document(card_of(name))
    if charter is not None:
        folder.save_document(charter)
    return folder
