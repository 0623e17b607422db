"""Members get the key of the next roster by their documents, whatever hosts do to their links."""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import partial
from types import SimpleNamespace
from typing import Any

from scenarios.peers_world import NEXT_PCRS, Towns, module

from grail.crypto.frost import GroupKey
from grail.protocol.requests import frames
from grail.protocol.requests.key_frames import KeyTerms, SignedFirst
from grail.wire import answered
from grail_enclave.group.key_ceremony import KeyCeremony


@dataclass
class Handover:
    """Four attested enclaves, of whom three signed so far, and all four do from now on."""

    towns: Towns

    def __post_init__(self) -> None:
        self.towns.give_shares()
        now = self.towns.roster
        self.now = KeyTerms(now.keys, now.quorum)
        self.next = KeyTerms(now.keys, len(now.keys))
        rosters = [SimpleNamespace(keys=t.keys, quorum=t.quorum, epoch=0) for t in self.terms]
        members: Any = SimpleNamespace(
            record=SimpleNamespace(rosters=rosters), newest=lambda: rosters[-1]
        )
        enclaves = {each.key.public: each.enclave for each in self.towns.stations}
        ranked = [enclaves[key] for key in now.keys]
        self.peers = [each._peers for each in ranked]
        ceremonies = [KeyCeremony(each._keys, members, each._peers) for each in ranked]
        self.members = [
            {kind: partial(answered, answer, name=kind) for kind, answer in each.handlers().items()}
            for each in ceremonies
        ]
        ((self.group, _),) = self.members[0][frames.KEY_GROUP](self.now.fields())
        for each in ranked:  # as once a deploy is on record
            each._keys.set_group_key(GroupKey.parse(self.group).key)
        join = [self.next.fields(), self.group]
        self.firsts = [each[frames.KEY_JOIN](join) for each in self.members]

    @property
    def terms(self) -> tuple[KeyTerms, KeyTerms]:
        return self.now, self.next

    def parts(self) -> list[list[int]]:
        """Whose part holds, for each member."""
        reshare = [self.next.fields(), self.group, self.firsts]
        dealt = [each[frames.KEY_RESHARE](reshare) for each in self.members]
        check = [self.now.fields(), self.firsts, dealt]
        return [each[frames.KEY_CHECK](check) for each in self.members]

    def shown(self, at: int, document: bytes) -> None:
        """This member's answer comes with another document."""
        said = SignedFirst.from_fields(self.firsts[at])
        self.firsts[at] = replace(said, document=document).fields()


def test_F17_who_has_no_link_gets_its_share_by_its_document() -> None:
    """Hosts that cut links at the right moment would else keep the key from a quorum."""
    assert Handover(Towns.of()).parts() == [[1, 2, 3, 4]] * 4


def test_F17_who_shows_nothing_that_holds_gets_nothing() -> None:
    """No document, another member's, one for another message, one that is too old."""
    made = Handover(Towns.of())
    other = SignedFirst.from_fields(made.firsts[1]).document
    for document in (b"", b"junk", other, made.peers[0].attest_message(b"another message")):
        made.shown(0, document)
        # What it deals to itself is never asked of anybody.
        assert made.parts()[0] in ([], [1])
        assert made.parts()[1:] == [[1, 2, 3, 4]] * 3
    late = Handover(Towns.of())
    late.towns.now += 3 * 3_600
    assert all(len(holds) <= 1 for holds in late.parts())


def test_A16_an_enclave_of_another_build_gets_nothing() -> None:
    towns = Towns.of(3, 3)
    other = towns.add(own=module(towns.configuration, NEXT_PCRS, clock=towns.date))
    towns.configuration = replace(towns.configuration, operators=4)
    made = Handover(towns)
    seat = made.next.keys.index(other.key.public)
    assert len(made.parts()[seat]) <= 1
