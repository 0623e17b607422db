"""What an enclave keeps for users, and whom it helps to open it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from fakes.passkeys import Signer
from scenarios.enclave_world import World, ask, rule
from scenarios.quorum import group_key, shares

from grail.codec import encode
from grail.crypto import frost
from grail.crypto.essr import Purpose, ReceivingKey, Sealed, seal
from grail.crypto.schnorr import KeyPair
from grail.protocol.attestation.chain import Root
from grail.protocol.attestation.verifier import Measurement, Policy
from grail.protocol.keystore.entry import (
    MAX_NAME,
    MAX_VALUE,
    Builds,
    Contents,
    Entry,
    OneTimeKey,
    Question,
    Readers,
    challenge,
    hardened,
    packed,
    purpose,
    read_entry,
    read_parts,
    written_entry,
)
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Reply
from grail_devnet.local.attestation import IMAGE, Attestation
from grail_enclave.enclave import Enclave
from grail_enclave.group.keystore import ENTRIES
from grail_enclave.state.records import Records

OPERATORS, QUORUM = 4, 3
HERS, MALLORYS = Signer.of(), Signer.of()
GROUP = group_key(OPERATORS, QUORUM)
SECRET = b"\x11" * 32


@pytest.fixture(scope="module")
def world() -> World:
    return World.begun(OPERATORS, QUORUM)


@pytest.fixture
def enclaves(world: World) -> list[Enclave]:
    return world.enclaves()


def entry(
    world: World,
    value: bytes = b"my words",
    *,
    version: int = 0,
    readers: Readers | None = None,
    secret: bytes = SECRET,
) -> Entry:
    contents = Contents(secret, "wallet alice", value, hardened=False)
    readers = readers or Readers(HERS.passkey)
    return written_entry(world.network.id, GROUP, contents, readers, version)


class Visit:
    """One question to one enclave, from the one-time key on."""

    def __init__(self, enclave: Enclave) -> None:
        self.enclave, self.network = enclave, enclave.network_id
        self.key = OneTimeKey.from_fields(ask(enclave, frames.KEYSTORE_ASK).unwrap()).key
        self.reader, self.reply = KeyPair.generate(), ReceivingKey.generate()

    @property
    def challenge(self) -> bytes:
        return challenge(self.network, self.reader.public, self.reply.public, [self.key])

    def sealed(self, about: Entry, answer: Any, document: bytes | None = None) -> bytes:
        question = Question(about, (self.key,), self.reply.public, answer, document)
        about_it = Purpose("question", self.network)
        return seal(packed(question), self.reader, self.key, about_it).serialize()

    def ask(self, about: Entry, by: Signer | None = HERS, **said: Any) -> Reply:
        answer = None if by is None else by.answer(self.challenge, **said)
        return ask(self.enclave, frames.KEYSTORE_OPEN, self.sealed(about, answer))

    def parts(self, reply: Reply) -> bytes:
        about_it = Purpose("parts", self.network, self.key)
        ((_, part),) = read_parts(self.reply.open(Sealed.parse(reply.unwrap()), about_it))
        return part


def put(enclave: Enclave, kept: Entry) -> Reply:
    return ask(enclave, frames.KEYSTORE_PUT, kept.serialize())


def test_a_quorum_opens_it_and_fewer_do_not(world: World, enclaves: list[Enclave]) -> None:
    kept = entry(world)
    for each in enclaves[:QUORUM]:  # the last one was away, and helps all the same
        put(each, kept).unwrap()
    visits = [Visit(each) for each in enclaves]
    parts = {
        seat: visit.parts(visit.ask(kept, counter=seat)) for seat, visit in enumerate(visits, 1)
    }
    group = shares(OPERATORS, QUORUM)[1].group
    for seat, part in parts.items():
        frost.check_part(group, seat, kept.owner, world.network.id, part)
    for left_out in parts:
        some = {seat: part for seat, part in parts.items() if seat != left_out}
        found = read_entry(world.network.id, kept, frost.joined(group, some))
        assert found.value == b"my words"
    with pytest.raises(Exception, match="expected at least 3"):
        frost.joined(group, {1: parts[1], 2: parts[2]})


def test_P19_an_operator_asks_without_the_passkey(world: World, enclaves: list[Enclave]) -> None:
    """With its own enclave, and with a passkey of its own."""
    kept = entry(world)
    assert rule(Visit(enclaves[0]).ask(kept, by=None)) == "PasskeyMissing"
    assert rule(Visit(enclaves[0]).ask(kept, by=MALLORYS)) == "PasskeyWrong"


def test_P19_W1_other_readers_for_somebodys_entry(world: World, enclaves: list[Enclave]) -> None:
    """What the owner signed has the readers in it, and they never change."""
    kept, enclave = entry(world), enclaves[0]
    put(enclave, kept).unwrap()
    theirs = Readers(MALLORYS.passkey)
    assert rule(put(enclave, replace(kept, readers=theirs))) == "SignatureInvalid"
    assert rule(Visit(enclave).ask(replace(kept, readers=theirs), by=MALLORYS)) == (
        "SignatureInvalid"
    )
    own = entry(world, secret=b"\x12" * 32, readers=theirs)
    assert rule(put(enclave, replace(own, owner=kept.owner))) == "Incorrect"
    opened_once = entry(world, readers=theirs, version=1)  # by who had the old passkey's help
    assert rule(put(enclave, opened_once)) == "ReadersFixed"
    assert ask(enclave, frames.KEYSTORE_GET, bytes(kept.owner)).unwrap() == kept.serialize()


def test_P19_an_old_value_is_set_back(world: World, enclaves: list[Enclave]) -> None:
    old, new = entry(world), entry(world, b"other words", version=1)
    for each in (old, new, new):
        put(enclaves[0], each).unwrap()
    assert rule(put(enclaves[0], old)) == "EntryOld"
    assert rule(Visit(enclaves[0]).ask(old)) == "EntryOld"
    Visit(enclaves[0]).ask(new).unwrap()


def test_no_part_for_a_key_that_has_not_signed(world: World, enclaves: list[Enclave]) -> None:
    """Else Mallory puts Alice's key into an entry of her own, and operators open both."""
    kept = entry(world)
    own = entry(world, secret=b"\x12" * 32, readers=Readers(MALLORYS.passkey))
    stolen = replace(own, owner=kept.owner, sealed=replace(own.sealed, sender=kept.owner))
    assert rule(Visit(enclaves[0]).ask(stolen, by=MALLORYS)) == "SignatureInvalid"


def test_W2_the_same_answer_for_another_key_or_entry(world: World, enclaves: list[Enclave]) -> None:
    """Who got at the answer has it, and asks under a key of his own."""
    kept, hers, other = entry(world), Visit(enclaves[0]), Visit(enclaves[0])
    answer = HERS.answer(hers.challenge)
    reply = ask(enclaves[0], frames.KEYSTORE_OPEN, other.sealed(kept, answer))
    assert rule(reply) == "ChallengeWrong"
    thief = Visit(enclaves[0])
    thief.key, thief.reply = hers.key, hers.reply  # all but the reader's own key
    reply = ask(enclaves[0], frames.KEYSTORE_OPEN, thief.sealed(kept, answer))
    assert rule(reply) == "ChallengeWrong"
    hers = Visit(enclaves[0])
    another = entry(world, secret=b"\x12" * 32, readers=Readers(MALLORYS.passkey))
    assert rule(hers.ask(another)) == "PasskeyWrong"


def test_W3_an_answer_that_comes_twice_late_or_elsewhere(world: World) -> None:
    now = [0.0]
    enclave, elsewhere = world.enclave(), world.enclaves(2)[1]
    enclave._entries._clock = lambda: now[0]
    kept, visit = entry(world), Visit(enclave)
    raw = visit.sealed(kept, HERS.answer(visit.challenge))
    assert rule(ask(elsewhere, frames.KEYSTORE_OPEN, raw)) == "QuestionOld"
    ask(enclave, frames.KEYSTORE_OPEN, raw).unwrap()
    assert rule(ask(enclave, frames.KEYSTORE_OPEN, raw)) == "QuestionOld"
    visit = Visit(enclave)
    now[0] = 599.0
    Visit(enclave)
    now[0] = 600.0
    assert rule(visit.ask(kept)) == "QuestionOld"


def test_W8_a_passkey_whose_counter_goes_back(world: World, enclaves: list[Enclave]) -> None:
    """There are two of it. Those that report zero, as synchronised ones do, do not count."""
    kept, enclave = entry(world), enclaves[0]
    for counter in (0, 0, 5):
        Visit(enclave).ask(kept, counter=counter).unwrap()
    for counter in (5, 4, 0):
        assert rule(Visit(enclave).ask(kept, counter=counter)) == "CounterBack"
    Visit(enclave).ask(kept, counter=6).unwrap()


def test_W13_what_is_kept_and_what_is_not_are_refused_alike(
    world: World, enclaves: list[Enclave]
) -> None:
    kept, made_up = entry(world), entry(world, secret=b"\x12" * 32)
    put(enclaves[0], kept).unwrap()
    said = [Visit(enclaves[0]).ask(each, by=MALLORYS).refusal for each in (kept, made_up)]
    assert len({(each.rule, each.message, each.got, each.expected) for each in said if each}) == 1
    assert ask(enclaves[0], frames.KEYSTORE_GET, bytes(made_up.owner)).unwrap() is None


def policy(attestation: Attestation, image: tuple[bytes, ...] = IMAGE) -> Policy:
    root = Root.from_pem(attestation.authority.root_pem)
    return Policy(root, (Measurement(dict(enumerate(image))),))


@pytest.mark.parametrize("both", [False, True])
def test_P19_an_attested_enclave_alone_or_with_a_passkey(
    world: World, enclaves: list[Enclave], both: bool
) -> None:
    ours, others = Attestation(), Attestation()
    passkey = HERS.passkey if both else None
    kept = entry(world, readers=Readers(passkey, Builds.of(policy(ours))))

    def asked(
        attestation: Attestation, by: Signer | None, key: Callable[[Visit], bytes] | None = None
    ) -> Reply:
        visit = Visit(enclaves[0])
        module = attestation.module(world.configuration)
        reply = visit.reply.public if key is None else key(visit)
        document = module.document(visit.challenge, reply, None)
        answer = None if by is None else by.answer(visit.challenge)
        return ask(enclaves[0], frames.KEYSTORE_OPEN, visit.sealed(kept, answer, document))

    asked(ours, HERS).unwrap()
    assert rule(Visit(enclaves[0]).ask(kept)) == "DocumentMissing"
    assert rule(asked(others, HERS)) == "RootUnknown"
    # Mallory had a good enclave answer her challenge; where answers go is the enclave's to say.
    assert rule(asked(ours, HERS, lambda _: bytes(32))) == "KeyUnattested"
    if both:
        assert rule(asked(ours, None)) == "PasskeyMissing"


def test_entries_are_there_after_a_restart(world: World) -> None:
    records = Records()
    first = Enclave(world.configuration, world.keys[0], records=records)
    kept = entry(world)
    put(first, kept).unwrap()
    records.take_changes()
    again = Enclave(world.configuration, world.keys[0], records=records)
    assert ask(again, frames.KEYSTORE_GET, bytes(kept.owner)).unwrap() == kept.serialize()
    assert ask(again, frames.KEYSTORE_LIST, bytes(32)).unwrap() == [[bytes(kept.owner), 0]]
    assert ask(again, frames.KEYSTORE_LIST, bytes(kept.owner)).unwrap() == []


def test_a_full_store_says_so(world: World, monkeypatch: pytest.MonkeyPatch) -> None:
    enclave = world.enclave()
    put(enclave, entry(world)).unwrap()
    monkeypatch.setattr("grail_enclave.group.keystore.MAX_BYTES", 900)
    assert rule(put(enclave, entry(world, secret=b"\x12" * 32))) == "Busy"
    put(enclave, entry(world, b"my word", version=1)).unwrap()  # in the place of the first


def test_one_time_keys_have_room_for_so_many(
    enclaves: list[Enclave], world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("grail_enclave.group.keystore.MAX_KEYS", 2)
    first, *others = (Visit(enclaves[0]) for _ in range(3))
    kept = entry(world)
    assert rule(first.ask(kept)) == "QuestionOld"
    for visit in others:
        visit.ask(kept).unwrap()


def test_who_fills_the_store_stops_no_opening(
    world: World, enclaves: list[Enclave], monkeypatch: pytest.MonkeyPatch
) -> None:
    """One enclave has the entry, the other was away when it was written."""
    kept, junk = entry(world), entry(world, secret=b"\x12" * 32)
    here, away = enclaves[:2]
    put(here, kept).unwrap()
    put(away, junk).unwrap()
    monkeypatch.setattr("grail_enclave.group.keystore.MAX_BYTES", here._entries._size)
    assert rule(put(here, junk)) == "Busy"
    Visit(here).ask(kept, counter=1_000).unwrap()  # a longer number than before
    assert rule(Visit(here).ask(kept, counter=1_000)) == "CounterBack"
    Visit(away).ask(kept).unwrap()


def test_one_user_who_asks_for_keys_pushes_out_nobodys_question(
    world: World, enclaves: list[Enclave]
) -> None:
    """As many as a host passes on for one requester while somebody looks for his passkey."""
    visit, entries = Visit(enclaves[0]), enclaves[0]._entries
    for _ in range(6_000 * 2):
        entries.create_one_time_key()
    visit.ask(entry(world)).unwrap()


def test_one_liar_who_was_asked_uses_up_no_key_of_the_others(
    world: World, enclaves: list[Enclave]
) -> None:
    """What it got names all one-time keys. It asks first, with the passkey's answer or with junk."""
    kept, hers, liar = entry(world), Visit(enclaves[0]), Visit(enclaves[0])
    answer = HERS.answer(hers.challenge)
    liar.key = hers.key
    assert rule(ask(enclaves[0], frames.KEYSTORE_OPEN, liar.sealed(kept, answer))) == (
        "ChallengeWrong"
    )
    ask(enclaves[0], frames.KEYSTORE_OPEN, hers.sealed(kept, answer)).unwrap()
    assert rule(hers.ask(kept)) == "QuestionOld"


def oversized(world: World) -> Entry:
    """An entry as large as earlier versions accepted it."""
    readers, owner = Readers(HERS.passkey), KeyPair(SECRET)
    about = purpose(world.network.id, 0, readers)
    sealed = seal(bytes(250_000), owner, ReceivingKey.generate().public, about)
    return Entry(owner.public, 0, readers, sealed)


def test_S33_an_entry_has_room_for_the_largest_value_and_no_more(world: World) -> None:
    enclave, network, large = world.enclave(), world.network.id, oversized(world)
    assert rule(put(enclave, large)) == "FrameInvalid"
    Visit(enclave).ask(large).unwrap()
    assert enclave._entries.get(large.owner) is None, "nor does opening it store it"
    contents = Contents(SECRET, "\N{KEY}" * MAX_NAME, bytes(MAX_VALUE), hardened=False)
    largest = hardened(network, contents, bytes(32))
    put(enclave, written_entry(network, GROUP, largest, Readers(HERS.passkey))).unwrap()


def test_a_large_entry_of_an_earlier_version_is_opened_and_inherited(world: World) -> None:
    large, (enclave, newcomer) = oversized(world), world.enclaves(2)
    enclave._entries.__init__(
        lambda: 0.0, Records({ENTRIES + large.owner: encode([large.serialize(), 7])})
    )
    assert rule(Visit(enclave).ask(large, counter=7)) == "CounterBack"
    Visit(enclave).ask(large, counter=8).unwrap()
    assert rule(Visit(enclave).ask(large, counter=8)) == "CounterBack"
    stored = ask(enclave, frames.KEYSTORE_GET, bytes(large.owner)).unwrap()
    ask(newcomer, frames.KEYSTORE_COPY, stored).unwrap()
    assert newcomer._entries.get(large.owner) == large


def test_S33_requests_to_open_entries_do_not_fill_the_store(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They are encrypted, so no host can count their entries against a quota."""
    monkeypatch.setattr("grail_enclave.group.keystore.MAX_BYTES", 20_000)
    enclave = world.enclave()
    for number in range(1, 5):
        Visit(enclave).ask(entry(world, bytes(4_400), secret=bytes([number]) * 32)).unwrap()
    put(enclave, entry(world, bytes(MAX_VALUE))).unwrap()
