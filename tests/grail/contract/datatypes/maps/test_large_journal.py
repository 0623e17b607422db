"""A journal beyond 32 fields gets a bundle of version 3. Also `len` of a map."""

import hashlib
from typing import Annotated

import pytest
from reference_models.two_meanings import app_of

import grail
from grail import U64, Length, Map, Owner, Set, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, SpellIncorrect
from grail.payments.checks import operators_rules
from grail.protocol.charms.bundle import Bundle
from grail_enclave import enclave


class Claims(grail.PooledApp):
    claimed: Map[tuple[Owner, U64], U64] = Map(capacity=7)

    @action
    def claim(self, tx, rounds: Annotated[list[U64], Length(8)]):
        for each in rounds:
            self.claimed[tx.sender, each] += 1
            tx.emit("Claimed", who=tx.sender, round=each, keys=len(self.claimed))


class Club(grail.PooledApp):
    seats: Set[U64] = Set(capacity=7)

    @action
    def take(self, _, seat: U64) -> U64:
        if sum(seat > n for n in range(3)) == 3:
            self.seats.add(seat)
        return len(self.seats)


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield net


def test_eight_claims_with_their_events_fit(chain):
    for net in (grail.simulate(), chain):
        alice = net.wallet("alice")
        app = alice.deploy(Claims())
        events = alice.use(app.claim([1, 2, 2, 3, 1, 4, 5, 6])).events
        assert [each.keys for each in events] == [1, 2, 2, 3, 3, 4, 5, 6]
        assert sum(app.state.claimed.values()) == 8


def test_len_counts_only_the_side_that_the_call_takes(chain):
    for net in (grail.simulate(), chain):
        alice = net.wallet("alice")
        app = alice.deploy(Club())
        assert [alice.use(app.take(n)).returned for n in (1, 5, 5, 0, 9)] == [0, 1, 1, 1, 2]


def test_len_is_refused_if_keys_can_leave():
    class Leaving(Club):
        @action
        def leave(self, _, seat: U64):
            self.seats.discard(seat)

    with pytest.raises(InvalidInput, match=r"len\(\)"):
        describe(Leaving)


def test_earlier_software_can_be_shown_no_bundle_for_a_large_journal():
    bundle = describe(Claims).compiled.bundle
    raw = bundle.serialize()
    assert (bundle.version, describe(Club).compiled.bundle.version) == (3, 1)
    assert bundle.vk == bytes(~byte & 255 for byte in hashlib.sha256(raw).digest())
    for version in (1, 2, 4):
        with pytest.raises(SpellIncorrect):
            Bundle.parse(raw[:3] + bytes([version]) + raw[4:])


def test_operators_without_version_3_are_noticed_before_anything_is_paid(chain, monkeypatch):
    monkeypatch.setattr(enclave, "THIRD_VERSION", None)
    monkeypatch.setattr(operators_rules, "_supported_facts", {})
    alice = chain.wallet("alice")
    before = alice.balance()
    with pytest.raises(InvalidInput):
        alice.deploy(Claims())
    assert alice.balance() == before


def test_the_error_of_a_full_journal_has_the_largest_need():
    app = app_of(
        "    @action\n    def run(self, tx, people: list[Owner]):\n"
        "        for who in people * 3:\n            tx.emit('Seen', who=who)\n"
    )
    with pytest.raises(InvalidInput, match="Seen: 24 x 2") as error:
        describe(app)
    assert "Length" in error.value.hint
