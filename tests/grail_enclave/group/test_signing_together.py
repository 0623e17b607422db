"""One nonce signs one thing: a second share with it would tell an operator's part of the key."""

from __future__ import annotations

from collections.abc import Sequence

import pytest
from scenarios.enclave_world import World, ask, rule, sign, vote

from grail.crypto.frost import Share
from grail.errors import Refused
from grail.protocol.requests.frames import Reply
from grail.protocol.requests.key_frames import read_offers, share_frame
from grail.protocol.rounds.messages import Commit, Family
from grail_enclave.enclave import Enclave
from grail_enclave.group.signer import MAX_OFFERS, GroupSigner


class Asked:
    """A quorum that has decided, and whoever asks its members for shares."""

    def __init__(self) -> None:
        world = World.begun(4, 3)
        self.request = world.request(world.peg_in(*world.paid()))
        self.enclaves = world.enclaves(3)
        self.votes = [vote(enclave, self.request) for enclave in self.enclaves]

    def package(self, enclaves: Sequence[Enclave] = ()) -> list[Commit]:
        """Fresh commitments of the three."""
        made = [sign(each, self.request, self.votes) for each in enclaves or self.enclaves]
        return [read_offers(reply.unwrap())[0].commit for reply in made]

    def share(self, package: Sequence[Commit], enclave: Enclave | None = None) -> Reply:
        """The first member's share, or that of another enclave."""
        frame = share_frame(package, self.request.serialize())
        return ask(enclave or self.enclaves[0], frame.kind, frame.body)


@pytest.fixture(scope="module")
def asked() -> Asked:
    return Asked()


def test_F1_F5_a_nonce_signs_once(asked: Asked) -> None:
    """The same commitments beside other members' new ones are another question."""
    first, other = asked.package(), asked.package()
    again = [first[0], *other[1:]]
    assert asked.share(first).refusal is None
    assert rule(asked.share(again)) == "NotCommitted"
    assert asked.share(other).refusal is None


def test_F2_a_copy_of_an_enclave_has_no_nonces(asked: Asked) -> None:
    """Whoever goes on from a memory that was kept commits anew."""
    package = asked.package()
    copy = asked.enclaves[0].copy()
    assert rule(asked.share(package, copy)) == "NotCommitted"
    assert asked.share(package).refusal is None


def test_F12_fewer_signers_or_others_get_no_share(asked: Asked) -> None:
    """A package without the own commitments, or without a quorum, is no question to answer."""
    package = asked.package()
    assert rule(asked.share(package[1:])) == "NotCommitted"
    assert rule(asked.share(package[:2])) == "NotCommitted"
    assert asked.share(package).refusal is None


def test_F17_many_dealings_push_out_no_fresh_commitments() -> None:
    """A member commits once for each; which one the others share is known only afterwards."""
    signer, family = GroupSigner(), Family(bytes(32))
    shares = [Share.alone() for _ in range(MAX_OFFERS + 1)]
    offers = [signer.commit(share, family, 1) for share in shares]
    for share, offered in zip(shares, offers, strict=True):
        signer.check(share, family, {1: offered}, {0: bytes(32)})
    for _ in range(MAX_OFFERS):
        signer.commit(shares[0], family, 1)
    with pytest.raises(Refused, match="NotCommitted"):
        signer.check(shares[0], family, {1: offers[0]}, {0: bytes(32)})
