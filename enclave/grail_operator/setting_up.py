"""`grail operator init`: makes an operator's folder and his card."""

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
from grail.storage.private_files import create_private, private_folder, write_private
from grail_host.runtime.certificate import new_identity, read_certificate
from grail_host.runtime.settings import NodeSettings
from grail_operator import emulated
from grail_operator.board import Board, Known
from grail_operator.folder import FORMAT, Choices, Folder

EVERYWHERE: Final = "0.0.0.0"  # noqa: S104 -- others must reach the host

TLS_FILES: Final = ("tls.key", "tls.pem")


@dataclass(frozen=True)
class InitOptions:
    """What `init` is told.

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


def image_of(path: Path) -> Image:
    """Return the build in an image file, or in a file of its PCRs. Raises `InvalidInput`."""
    pcrs = read_build(path).pcrs
    image = tuple(pcrs.get(index, b"") for index in range(3))
    check_images([image])
    return image


def listening(url: str, listen: str | None) -> tuple[str, int]:
    """Return the address and the port at which the host of a URL listens. Raises `InvalidInput`."""
    name = urlsplit(url).hostname or ""
    address = "::" if ":" in name else EVERYWHERE
    with contextlib.suppress(ValueError):
        if (own := ipaddress.ip_address("127.0.0.1" if name == "localhost" else name)).is_loopback:
            address = str(own)
    if listen is None:
        return address, port_of(url)
    given, _, port = listen.strip().rpartition(":")
    with contextlib.suppress(ValueError):
        if 0 < int(port) < 1 << 16:
            return str(ipaddress.ip_address(given.strip("[]") or address)), int(port)
    raise InvalidInput(
        f"--listen: got {listen[:60]!r}, expected PORT or ADDRESS:PORT", hint="such as 0.0.0.0:8443"
    )


async def init(folder: Folder, options: InitOptions) -> tuple[Card, Chain | None]:
    """Make the operator, or change his URL or node. Returns his card and his node's chain.

    The keys in a folder are never replaced, but a lost TLS key or certificate is made anew. Raises
    `InvalidInput`, `NodeUnfit` or `Unavailable`.
    """
    url = options.url.strip().lower().rstrip("/")
    check_name(options.name)
    port_of(url)
    address, port = listening(url, options.listen)
    if options.node is None and options.build is None:
        raise InvalidInput("got no Bitcoin node", hint="add --node URL --cookie FILE")
    build = None if options.build is None else image_of(options.build)
    private_folder(folder.path)
    with folder.running():
        last = _last_card(folder)
        if last is not None and folder.charter() is not None:
            _check_change(folder, last, options, url, build)
            build = last.build
        node, chain = await _node(folder, options)
        build = build or emulated.make_image(folder)
        if last is None or not all((folder / name).exists() for name in TLS_FILES):
            _make_keys(folder, urlsplit(url).hostname or "")
        zones = tuple(options.zones) or (last.zones if last else ("unnamed",))
        pinned = read_certificate(folder / "tls.pem")
        card = Card.signed(
            folder.key(), options.name, url, certificate=pinned, build=build, zones=zones
        )
        if last is not None and card.fields()[:-1] == last.fields()[:-1]:
            card = last  # a new signature would make it another card
        had = _last_choices(folder)
        was_chosen = had and last and (had.address, had.port) != listening(last.url, None)
        if had and was_chosen and options.listen is None:
            address, port = had.address, had.port
        choices = Choices(FORMAT, address, port, emulated=options.build is None, node=node)
        folder.keep_json("operator.json", choices)
        folder.keep(card)  # last: a folder without it has no operator
    return card, chain


def _last_choices(folder: Folder) -> Choices | None:
    return folder.choices() if (folder / "operator.json").exists() else None


def _last_card(folder: Folder) -> Card | None:
    """Return the operator's card, even if its file is lost. None if there is no operator yet.

    Raises `InvalidInput` if he has a charter and no copy of his card is left.
    """
    if (folder / "card").exists():
        return folder.card()
    if (charter := folder.charter()) is None:
        return None
    own, key = Known.load(folder).own, folder.key().public
    cards = [own.card, *charter.cards] if own else list(charter.cards)
    for card in cards:
        if card.key == key:
            return card
    raise InvalidInput(
        f"{folder / 'card'} is missing, and this operator has accepted a charter",
        hint="copy the card that he gave to the others to that file",
    )


def _check_change(
    folder: Folder, last: Card, options: InitOptions, url: str, build: Image | None
) -> None:
    """Raise `InvalidInput` if the operator's network would no longer know him after this change."""
    had = _last_choices(folder)
    is_emulated = had.emulated if had else bool(folder.accepted().authority)
    changes = {
        "name": options.name != last.name,
        "zones": bool(options.zones) and tuple(options.zones) != last.zones,
        "build": build not in (None, last.build) or is_emulated != (build is None),
    }
    for what, changed in changes.items():
        if changed:
            raise InvalidInput(
                f"{last.name} has accepted a charter, so the {what} cannot change",
                hint="for another operator, name another folder with --home",
            )
    has_tls = all((folder / name).exists() for name in TLS_FILES)
    is_same = (
        url == last.url and has_tls and read_certificate(folder / "tls.pem") == last.certificate
    )
    if not is_same and Board(folder.accepted(), last, Known.load(folder)).is_founding:
        raise InvalidInput(
            f"the charter has {last.name}'s card, so his URL and certificate cannot change before "
            "the deploy",
            hint="finish the founding, and change them then. Or make a new card in another folder "
            "(--home), and a new charter with it",
        )


async def _node(folder: Folder, options: InitOptions) -> tuple[NodeSettings | None, Chain | None]:
    """Examine the node. A login in its URL is stored only if the node is fit."""
    if options.node is None:
        return None, None
    charter, trial = folder.charter(), folder / f"{LOGIN}.new"
    expected = NodeChain(charter.policy.network.chain, charter.challenge) if charter else None
    try:
        async with Node(*move_login_to_file(options.node, options.cookie, trial)) as node:
            found = await check_node_requirements(node, expected)
    finally:
        trial.unlink(missing_ok=True)
    url, cookie = move_login_to_file(options.node, options.cookie, folder / LOGIN)
    return NodeSettings(url, str(cookie)), found.chain


def _make_keys(folder: Folder, host: str) -> None:
    identity = new_identity(host)
    with contextlib.suppress(FileExistsError):  # an earlier `init` has made it
        create_private(folder / "card.key", secrets.token_hex(32).encode())
    write_private(folder / "tls.key", identity.key, lasting=True)
    write_private(folder / "tls.pem", identity.certificate_pem, lasting=True)
