"""Frames that are none, headers without work, and first rosters of somebody's choosing."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from scenarios.enclave_world import ROSTER, ask

from grail.bitcoin import spv
from grail.bitcoin.addresses import Roster
from grail.codec import encode
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.frames import Frame
from grail.protocol.requests.roster import roster_fields
from socket_attacks.registry import STATELESS, Removal, Target, answering, attack, patched
from socket_attacks.scene import Scene, roster_without

_read = SigningRequest.from_fields


def lenient(value: object) -> SigningRequest:
    """The names that are known, and never mind the others."""
    assert isinstance(value, Mapping)
    return _read({name: value[name] for name in ("psbt", "bundles", "evidence")})


@attack(
    "FrameInvalid",
    "S4",
    "A14",
    gains="Mallory: adds limits of her own to the request, for a lenient reader to use",
    out=patched(SigningRequest, "from_fields", staticmethod(lenient)),
)
def a_request_that_says_it_was_verified(scene: Scene) -> Target:
    value = scene.house_use().request().fields()
    return Target(Frame(frames.VOTE, encode({**value, "verified": True})))


@attack(
    "HeadersInvalid",
    "S10",
    gains="Mallory: makes up a chain with any deposit in it, at no cost",
    out=patched(spv, "target_from_bits", answering(1 << 256)),
)
def a_header_without_work(scene: Scene) -> Target:
    header = scene.chain.fork(scene.chain.height).mine().header
    while int.from_bytes(header.hash, "little") < 1 << 255:
        header = replace(header, nonce=header.nonce + 1)
    return Target(Frame(frames.HEADERS, [header.serialize()]))


def proposed(roster: Roster) -> Frame:
    """The frame that asks for a signature on a first roster."""
    return Frame(frames.FIRST_ROSTER_SIGN, roster_fields(roster))


@attack(
    "NotMember",
    "R3",
    gains="Mallory: members sign a roster from which she left one of them out",
    out=Removal(index=1),
)
def a_roster_without_its_signer(scene: Scene) -> Target:
    assert scene
    return Target(proposed(roster_without(0)), bare=True)


@attack(
    "RosterFixed",
    "R4",
    gains="Mallory: makes two first rosters, each signed by all members that are in both",
    out=STATELESS,
)
def a_second_first_roster(scene: Scene) -> Target:
    assert scene
    frame = proposed(roster_without(1))

    def vouched(enclave: object) -> None:
        ask(enclave, frames.FIRST_ROSTER_SIGN, roster_fields(ROSTER)).unwrap()  # type: ignore[arg-type]

    return Target(frame, prepare=vouched, bare=True)
