"""`grail operator init`: makes an operator's folder and card."""

from __future__ import annotations

import contextlib
import ipaddress
import secrets
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from grail.bitcoin.network import Chain
from grail.errors import InvalidInput
from grail.node.node import Node
from grail.node.own_node import LOGIN, NodeChain, check_node_requirements, move_login_to_file
from grail.protocol.attestation.builds import read_build
from grail.protocol.founding.card import Card, check_name, port_of
from grail.protocol.requests.attesting import Image, check_images
from grail.storage.private_files import create_private, ensure_private_folder, write_private
from grail_host.runtime.certificate import generate_tls_identity, read_certificate
from grail_host.runtime.settings import NodeSettings
from grail_operator import emulated
from grail_operator.board import Board, Known
from grail_operator.folder import FORMAT, Choices, OperatorFolder

ALL_INTERFACES: Final = "0.0.0.0"  # noqa: S104 -- others must reach the host

TLS_FILES: Final = ("tls.key", "tls.pem")


@dataclass(frozen=True)
class InitOptions:
    """The options of `grail operator init`.

    - `listen`: ADDRESS:PORT or PORT, if the host is not to listen at the port of its URL
    - `build`: the enclave's image file for AWS Nitro. Without it, the hardware is emulated
    """

    name: str
    url: str
    node: str | None = None
    cookie: Path | None = None
    listen: str | None = None
    build: Path | None = None
    zones: Sequence[str] = ()


def read_image_pcrs(path: Path) -> Image:
    """Return the build in an image file, or in a file of its PCRs. Raises `InvalidInput`."""
    pcrs = read_build(path).pcrs
    image = tuple(pcrs.get(index, b"") for index in range(3))
    check_images([image])
    return image


def resolve_listen_address(url: str, listen: str | None) -> tuple[str, int]:
    """Return the address and the port at which the host of a URL listens. Raises `InvalidInput`."""
    hostname = urlsplit(url).hostname or ""
    address = "::" if ":" in hostname else ALL_INTERFACES
    with contextlib.suppress(ValueError):
        if (
            ip := ipaddress.ip_address("127.0.0.1" if hostname == "localhost" else hostname)
        ).is_loopback:
            address = str(ip)
    if listen is None:
        return address, port_of(url)
    address_text, _, port = listen.strip().rpartition(":")
    with contextlib.suppress(ValueError):
        if 0 < int(port) < 1 << 16:
            return str(ipaddress.ip_address(address_text.strip("[]") or address)), int(port)
    raise InvalidInput(
        f"--listen: got {listen[:60]!r}, expected PORT or ADDRESS:PORT",
        hint="use a value such as 0.0.0.0:8443",
    )


async def init_operator(folder: OperatorFolder, options: InitOptions) -> tuple[Card, Chain | None]:
    """Make the operator, or change its URL or node. Returns its card and its node's chain.

    The keys in a folder are never replaced, but a lost TLS key or certificate is made anew. Raises
    `InvalidInput`, `NodeUnfit` or `Unavailable`.
    """
    url = options.url.strip().lower().rstrip("/")
    check_name(options.name)
    port_of(url)
    address, port = resolve_listen_address(url, options.listen)
    if options.node is None and options.build is None:
        raise InvalidInput("no Bitcoin node was specified", hint="add --node URL --cookie FILE")
    build = None if options.build is None else read_image_pcrs(options.build)
    ensure_private_folder(folder.path)
    with folder.hold_lock():
        old_card = _find_existing_card(folder)
        if old_card is not None and folder.read_charter() is not None:
            _check_card_change(folder, old_card, options, url, build)
            build = old_card.build
        node, chain = await _check_node_and_save_login(folder, options)
        build = build or emulated.make_image(folder)
        if old_card is None or not all((folder / name).exists() for name in TLS_FILES):
            _generate_key_files(folder, urlsplit(url).hostname or "")
        zones = tuple(options.zones) or (old_card.zones if old_card else ("unnamed",))
        certificate = read_certificate(folder / "tls.pem")
        card = Card.signed(
            folder.read_card_key(),
            options.name,
            url,
            certificate=certificate,
            build=build,
            zones=zones,
        )
        if old_card is not None and card.fields()[:-1] == old_card.fields()[:-1]:
            card = old_card  # a new signature would make it another card
        old_config = _read_existing_config(folder)
        has_custom_address = (
            old_config
            and old_card
            and (old_config.address, old_config.port) != resolve_listen_address(old_card.url, None)
        )
        if old_config and has_custom_address and options.listen is None:
            address, port = old_config.address, old_config.port
        config = Choices(FORMAT, address, port, emulated=options.build is None, node=node)
        folder.save_json("operator.json", config)
        folder.save_document(card)  # last: a folder without it has no operator
    return card, chain


def _read_existing_config(folder: OperatorFolder) -> Choices | None:
    return folder.read_config() if (folder / "operator.json").exists() else None


def _find_existing_card(folder: OperatorFolder) -> Card | None:
    """Return the operator's card, even if its file is lost. None if there is no operator yet.

    Raises `InvalidInput` if he has a charter and no copy of his card is left.
    """
    if (folder / "card").exists():
        return folder.read_card()
    if (charter := folder.read_charter()) is None:
        return None
    own_notice = Known.load(folder).own
    key = folder.read_card_key().public
    cards = [own_notice.card, *charter.cards] if own_notice else list(charter.cards)
    for card in cards:
        if card.key == key:
            return card
    raise InvalidInput(
        f"{folder / 'card'} is missing, and this operator has accepted a charter",
        hint="restore that file from the card that you sent to the other operators",
    )


def _check_card_change(
    folder: OperatorFolder, old_card: Card, options: InitOptions, url: str, build: Image | None
) -> None:
    """Raise `InvalidInput` if the network would no longer know the operator after this change."""
    old_config = _read_existing_config(folder)
    is_emulated = old_config.emulated if old_config else bool(folder.require_charter().authority)
    changes = {
        "name": options.name != old_card.name,
        "zones": bool(options.zones) and tuple(options.zones) != old_card.zones,
        "build": build not in (None, old_card.build) or is_emulated != (build is None),
    }
    for field_name, has_changed in changes.items():
        if has_changed:
            raise InvalidInput(
                f"{old_card.name} has accepted a charter, so the {field_name} cannot change",
                hint="for another operator, specify another folder with --home",
            )
    has_tls = all((folder / name).exists() for name in TLS_FILES)
    is_same = (
        url == old_card.url
        and has_tls
        and read_certificate(folder / "tls.pem") == old_card.certificate
    )
    if not is_same and Board(folder.require_charter(), old_card, Known.load(folder)).is_founding:
        raise InvalidInput(
            f"the charter has {old_card.name}'s card, "
            "so its URL and certificate cannot change before the deploy",
            hint="change them after the network is founded. Or create a new card in another "
            "folder (--home), and a new charter with it",
        )


async def _check_node_and_save_login(
    folder: OperatorFolder, options: InitOptions
) -> tuple[NodeSettings | None, Chain | None]:
    """Examine the node. A login in its URL is stored only if the node is fit."""
    if options.node is None:
        return None, None
    charter = folder.read_charter()
    temp_login = folder / f"{LOGIN}.new"
    expected_chain = NodeChain(charter.policy.network.chain, charter.challenge) if charter else None
    try:
        async with Node(*move_login_to_file(options.node, options.cookie, temp_login)) as node:
            node_chain = await check_node_requirements(node, expected_chain)
    finally:
        temp_login.unlink(missing_ok=True)
    url, cookie = move_login_to_file(options.node, options.cookie, folder / LOGIN)
    return NodeSettings(url, str(cookie)), node_chain.chain


def _generate_key_files(folder: OperatorFolder, host: str) -> None:
    identity = generate_tls_identity(host)
    with contextlib.suppress(FileExistsError):  # an earlier `init` has made it
        create_private(folder / "card.key", secrets.token_hex(32).encode())
    write_private(folder / "tls.key", identity.key, lasting=True)
    write_private(folder / "tls.pem", identity.certificate_pem, lasting=True)
