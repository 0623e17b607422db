"""A local network with a charter, whose hosts answer at https URLs in memory."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, replace
from functools import partial

import anyio

import grail
from grail.apps.shipped import compile_shipped_apps
from grail.bitcoin.addresses import Roster
from grail.connection import invites
from grail.crypto.schnorr import KeyPair
from grail.errors import Unavailable
from grail.http import Response
from grail.payments import session
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter, Invite
from grail.protocol.founding.endorsements import endorse
from grail.protocol.founding.notice import Notice, content_of
from grail.protocol.founding.statement import Statement
from grail.protocol.requests import files, frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.roster import notice_digest
from grail.quorum import members, notices
from grail.quorum.transport import CBOR, Host, HttpTransport
from grail.wire import written
from grail_devnet.local.attestation import IMAGE

NODE = {"node": "http://node.invalid", "cookie": "/no/cookie"}


@dataclass
class Seat:
    """An operator. `attests` answers the frame `attest` in place of his enclave."""

    name: str
    operator: object
    card_key: KeyPair
    card: Card
    first: Roster
    notice: Notice = None
    up: bool = True
    attests: object = None

    def ask(self, frame: Frame):
        return Reply.parse(self.operator.line.enclave.answer(frame.raw)).unwrap()

    def signed(self, charter: Charter, card: Card, serial: int) -> Notice:
        said = charter.digest, card, serial, Statement(card.seat(self.operator.key))
        endorsed = endorse(charter, self.first, self.card_key)
        content = content_of(*said, endorsed)
        vouch = self.ask(Frame(frames.NOTICE_SIGN, written(content)))
        return Notice(*said, vouch, self.card_key.sign(notice_digest(content)), endorsed)


def card_of(key: KeyPair, name: str, url: str) -> Card:
    return Card.signed(key, name, url, certificate=url.encode(), build=IMAGE, zones=["zone"])


class World:
    """`board` is what every host passes on; `strangers` are other servers, with their notices."""

    def __init__(self) -> None:
        self.net = grail.local(4, 3, attested=True, proofs=False)
        self.inner = self.net.network
        state = self.net.roster.state
        owners = {seat.key: seat.owner for seat in state.seats}
        self.seats = []
        for number, operator in enumerate(self.inner.operators):
            key, name = KeyPair.generate(), owners[operator.key]
            card = card_of(key, name, f"https://host{number}.invalid")
            self.seats.append(Seat(name, operator, key, card, state.roster))
        apps = compile_shipped_apps()
        bundles = (apps.zkbtc.bundle, apps.token.bundle, apps.pool)
        self.charter = Charter(
            self.inner.configuration.to_json(),
            tuple(seat.card for seat in self.seats),
            tuple(bundle.serialize() for bundle in bundles),
        )
        self._first = [replace(s, notice=s.signed(self.charter, s.card, 1)) for s in self.seats]

    def reset(self, monkeypatch) -> None:
        self.seats = [replace(seat) for seat in self._first]
        self.board = [seat.notice for seat in self.seats]
        self.files = [self.charter.serialize()]
        self.strangers: dict[str, list[Notice]] = {}
        self.asked: list[tuple[Host, str]] = []

        async def examine(*_, **__) -> None:
            """Only a real bitcoind can be examined."""

        for module in (invites, session):
            monkeypatch.setattr(module, "Node", lambda *_, **__: self.inner.node)
        monkeypatch.setattr(invites, "check_node_requirements", examine)
        monkeypatch.setattr(
            members, "GRACE_SECONDS", 60
        )  # a dead host fails at once, so nobody waits
        monkeypatch.setattr(members, "SURVEY_TIMEOUT", 60)
        monkeypatch.setattr(HttpTransport, "_send_post", self._post)

    def invite(self, charter: Charter = None, *urls: str) -> str:
        charter = charter or self.charter
        return Invite(charter.digest, urls or tuple(c.url for c in charter.cards)).text()

    def join(self, invite: str | None = None, **given):
        return anyio.run(
            partial(invites.join_network, invite or self.invite(), *NODE.values(), **given)
        )

    def move(self, seat: Seat, url: str) -> None:
        seat.card = card_of(seat.card_key, seat.name, url)
        seat.notice = seat.signed(self.charter, seat.card, seat.notice.serial + 1)
        self.board.append(seat.notice)

    async def _post(self, host: Host, path: str, body: bytes, _kind: str) -> Response:
        await anyio.lowlevel.checkpoint()
        self.asked.append((host, path))
        return Response(200, {"content-type": CBOR}, await self._answer(host, path, body))

    async def _answer(self, host: Host, path: str, body: bytes) -> bytes:
        seat = next((s for s in self.seats if s.card.url == host.url and s.up), None)
        if seat is None and host.url not in self.strangers:
            raise Unavailable(f"host {host.url}: connection refused")
        if seat and not host.is_unchecked and host.certificate != seat.card.certificate:
            raise Unavailable(f"host {host.url}: another certificate")
        if path == files.ASK:
            return self._file(body)
        if path == notices.ROUTE:
            return notices.encode_notices(
                [seat.notice, *self.board] if seat else self.strangers[host.url]
            )
        if seat is None:
            raise Unavailable(f"host {host.url}: HTTP 404")
        if path == frames.ATTEST and seat.attests is not None:
            return Reply(seat.attests(Frame.parse(body).body)).serialize()
        here = self.inner.operators.connect([Host(seat.operator.url)])
        if path not in frames.KINDS:
            return await anyio.to_thread.run_sync(self.inner.portal.call, here.post, 0, path, body)
        asked = self.inner.portal.call, here.ask, 0, Frame.parse(body)
        return (await anyio.to_thread.run_sync(*asked)).serialize()

    def _file(self, body: bytes) -> bytes:
        digest, _ = files.read_ask(body)
        raw = next((raw for raw in self.files if hashlib.sha256(raw).digest() == digest), None)
        return files.answer(raw and files.Piece(len(raw), raw))
