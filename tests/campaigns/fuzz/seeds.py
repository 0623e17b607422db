"""Real objects for the fuzzers to start from, made when they are asked for.

What others published is read beside the repository where it lies there, and left out elsewhere.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache
from pathlib import Path

from fakes import simulator
from fakes.passkeys import Signer
from generators import ptau_file, sample_psbt, spellbook, staged_spells
from sample_apps import sample_circuit
from scenarios import ceremonies
from scenarios.enclave_world import (
    QUORUM,
    World,
    ask,
    ballot,
    open_round,
    promise,
    sign,
    vote,
    zkbtc_app,
)
from scenarios.peers_world import Towns
from scenarios.roster_world import OTHER_IMAGE, Network, first_state, following, keys

from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx
from grail.crypto import babyjub
from grail.crypto.essr import Purpose, ReceivingKey, seal
from grail.crypto.frost import Dealing, Resharing
from grail.draft.assembled import Assembled
from grail.protocol.keystore.entry import Contents, Question, Readers, packed, written_entry
from grail.protocol.requests import frames as kinds
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import HistoryPart, SigningRequest, TxEvidence
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import (
    Dealt,
    KeyTerms,
    carried_frame,
    commit_frame,
    read_offers,
    share_frame,
)
from grail.protocol.requests.link_frames import Sealed, carry_frame
from grail.protocol.requests.roster import NextRoster, next_roster_fields, roster_fields
from grail.protocol.rounds import messages as signed
from grail.protocol.rounds.closing import Close, Closing
from grail_enclave.enclave import Enclave

ROOT = Path(__file__).resolve().parents[3]
PUBLISHED = ROOT.parent / "shared" / "vectors"
MULTIPLIER = ROOT / "examples" / "multiplier"
"""A circuit of circom with snarkjs' keys, which is part of the repository."""
LARGEST = 40_000
"""Bytes of a published seed: what is larger is too slow to be changed a million times."""


# --------------------------------------------------------------------------------- an operator


@cache
def world() -> World:
    """A chain with zkBTC on it."""
    return World.begun()


@cache
def peg_in() -> Assembled:
    """A proven peg-in."""
    return world().peg_in(*world().paid())


@cache
def request() -> SigningRequest:
    """What a client asks for."""
    return world().request(peg_in())


def configuration() -> Configuration:
    """The operators' configuration."""
    return world().configuration


@cache
def _asked() -> tuple[list[Frame], list[bytes]]:
    """Frames of every kind that a request goes through, and what was answered."""
    raw = request().serialize()  # first, since it makes blocks that enclaves are to know
    enclaves = world().enclaves(QUORUM)
    opened = open_round(enclaves[1], 1, request())
    promises = [promise(each, opened, request()) for each in enclaves]
    later = [ballot(each, promises, request()) for each in enclaves]
    offers = sign(enclaves[0], request(), later)
    again = vote(enclaves[0], request())
    status = ask(enclaves[0], kinds.STATUS)
    promised = [signed.Promised.from_fields(reply.unwrap()) for reply in promises]
    votes = [signed.Vote.parse(reply.unwrap()) for reply in later]
    asked = [
        Frame(kinds.STATUS),
        Frame(kinds.STATUS, [14, 15, 16]),
        Frame(kinds.VOTE, raw),
        kinds.open_frame(1, raw),
        kinds.promise_frame(signed.Open.parse(opened.unwrap()), raw),
        kinds.ballot_frame([each.promise for each in promised], [votes], raw),
        commit_frame(votes, raw),
        share_frame([read_offers(offers.unwrap())[0].commit], raw),
        kinds.body_frame(votes[0].family),
        Frame(kinds.HEADERS, [header.serialize() for header in world().chain.headers[:5]]),
        Frame(kinds.FIRST_ROSTER_SIGN, roster_fields(world().first_roster.roster)),
        Frame(kinds.FIRST_ROSTER_ACCEPT, world().first_roster.fields()),
        Frame(kinds.RECORD, world().deploy_record().fields()),
        Frame(kinds.HISTORY, _history().fields()),
        Frame(kinds.ANCESTORS, _history().fields()),
        *_next_roster(),
        *_group_keys(),
        *linked()[0],
        *_keystore(),
        *(Frame(kind, None) for kind in kinds.KINDS),
    ]
    replies = [opened, promises[0], later[0], offers, again, status]
    return asked, [reply.serialize() for reply in replies]


def _history() -> HistoryPart:
    deploy = world().deploy
    shown = TxEvidence(deploy.serialize(), world().chain.prove(deploy.txid))
    return HistoryPart((zkbtc_app().bundle.serialize(),), (shown,))


def _next_roster() -> list[Frame]:
    """The first roster once more, in the next epoch."""
    first = world().first_roster
    after = replace(first.roster, epoch=1)
    signed_by_all = NextRoster(after, first.signatures)
    return [
        Frame(kinds.NEXT_ROSTER_SIGN, next_roster_fields(after)),
        Frame(kinds.NEXT_ROSTER_AGREE, signed_by_all.fields()),
    ]


def _group_keys() -> list[Frame]:
    """How a key is made, passed on to the next roster, and forgotten; and the end of an epoch."""
    terms = KeyTerms(tuple(pair.public for pair in simulator.keys(3)), 2)
    signed_ = [pair.sign(bytes(32)) for pair in simulator.keys(3)]
    dealings = {seat: Dealing(seat, 3, 2) for seat in (1, 2, 3)}
    firsts = {seat: one.first for seat, one in dealings.items()}
    packets = dealings[1].deal(ceremonies.without(1, firsts), bytes(32))
    share = ceremonies.three()[1]
    resharings = {seat: Resharing(seat, share.group, (1, 2, 3), 2) for seat in (1, 2, 3)}
    joined = {seat: one.first for seat, one in resharings.items()}
    dealt = Dealt(1, share.deal(joined, 2, bytes(32)), signed_[0])
    group = share.group.serialize()

    def said(messages: Mapping[int, bytes]) -> list[object]:
        return [[messages[seat], signed_[seat - 1], b"document"] for seat in sorted(messages)]

    closing = Closing.without_locks(_head(), simulator.keys(16)[3])
    return [
        Frame(kinds.KEY_BEGIN, terms.fields()),
        Frame(kinds.KEY_DEAL, said(firsts)),
        Frame(kinds.KEY_FINISH, [packets.get(seat, b"") for seat in (1, 2, 3)]),
        Frame(kinds.KEY_GROUP, terms.fields()),
        Frame(kinds.KEY_JOIN, [terms.fields(), group]),
        Frame(kinds.KEY_RESHARE, [terms.fields(), group, said(joined)]),
        Frame(kinds.KEY_CHECK, [terms.fields(), said(joined), [dealt.fields()]]),
        Frame(kinds.KEY_TAKE, [terms.fields(), said(joined), [dealt.fields()]]),
        Frame(kinds.KEY_FORGET, [group, signed_]),
        Frame(kinds.KEY_CARRIER, [bytes(key) for key in terms.keys]),
        carried_frame(terms.keys[0], signed_[0], Frame(kinds.KEY_JOIN, [terms.fields(), group])),
        Frame(kinds.EPOCH_CLOSE, [simulator.NFT.serialize(), [group, signed_]]),
        Frame(kinds.EPOCH_CLOSED, closing.fields()),
        Frame(kinds.EPOCH_TOLD, [1, bytes(36)]),
    ]


def _keystore() -> list[Frame]:
    """An entry for a passkey, and a question about it."""
    network, key = world().network.id, simulator.keys(3)[0]
    signer = Signer.of()
    contents = Contents(bytes([7]) * 32, "wallet alice", b"words", hardened=False)
    kept = written_entry(network, key.public, contents, Readers(signer.passkey))
    about = Purpose("question", network)
    to = ReceivingKey(bytes([8]) * 32).public
    question = Question(kept, (to,), to, signer.answer(bytes(32)), b"document")
    return [
        Frame(kinds.KEYSTORE_PUT, kept.serialize()),
        Frame(kinds.KEYSTORE_COPY, kept.serialize()),
        Frame(kinds.KEYSTORE_GET, bytes(kept.owner)),
        Frame(kinds.KEYSTORE_LIST, bytes(kept.owner)),
        Frame(kinds.KEYSTORE_OPEN, seal(packed(question), key, to, about).serialize()),
    ]


def frames() -> list[Frame]:
    """Frames as hosts send them."""
    return _asked()[0]


def replies() -> list[bytes]:
    """Replies as enclaves give them, and a refusal with what stands in the way."""
    blocker = signed.Blocker("InTheWay", 3)
    refused = kinds.Reply(None, _refusal(), blocker).serialize()
    return [*_asked()[1], refused, *linked()[1]]


def scope() -> signed.Scope:
    """What simulated messages are good for."""
    return simulator.scope()


def _refusal() -> signed.Refusal:
    key = simulator.keys(16)[3]
    made = signed.Refusal(
        simulator.NETWORK, simulator.CONFIGURATION, key.public, bytes(32), "Rule", "no", "a", "b"
    )
    return made.signed(key)


def _head() -> signed.Head:
    network, configured = simulator.NETWORK, simulator.CONFIGURATION
    return signed.Head(network, simulator.NFT, configured, 3, simulator.TIP)


@cache
def messages() -> list[bytes]:
    """Every kind of signed message, of a simulated roster."""
    key, of, head = simulator.keys(16)[3], simulator.proposal("T", "ab"), _head()
    lock = signed.LockName(simulator.NFT, 2, of.family)
    told = signed.Told(of.outpoints[0], None), signed.Told(of.outpoints[1], lock)
    nonces = (b"\x02" + bytes(key.public)) * 2  # each process must sign the same seeds
    made: Sequence[signed.Message] = (
        signed.Vote(head, 0, of.family, of.outpoints).signed(key),
        signed.Open(head, 3, of.family).signed(key),
        signed.Promise(head, 3, of.family, told).signed(key),
        signed.Commit(head, 3, of.family, of.outpoints, bytes(32), (nonces,) * 2).signed(key),
        Close(head, bytes(32)).signed(key),
    )
    return [*(each.serialize() for each in made), _refusal().serialize()]


# ------------------------------------------------------------------- enclaves among each other


@cache
def _towns() -> Towns:
    """Four attested operators."""
    made = Towns.of(4)
    made.start()
    return made


def attested() -> Enclave:
    """One of them."""
    return _towns().stations[0].enclave


@cache
def linked() -> tuple[list[Frame], list[bytes]]:
    """Frames by which hosts carry links and change the roster, and what was answered."""
    towns = _towns()
    here, there = towns.stations[2:]
    dial, tick, view = Frame(kinds.LINK_DIAL), Frame(kinds.TICK, 16), Frame(kinds.ROSTER_VIEW)
    ticked, shown = here.ask(tick), here.ask(view)
    begun = Sealed.from_fields(here.ask(dial))
    answer = Frame(kinds.LINK_ANSWER, begun.messages[0])
    answered = Sealed.from_fields(there.ask(answer))
    carry = carry_frame(begun.number, answered.messages[0])
    asked = [
        dial,
        answer,
        carry,
        tick,
        Frame(kinds.ROSTER_SAY, towns.first_state().serialize()),
        Frame(kinds.ROSTER_EXPECT, [bytes(key) for key in towns.roster.keys]),
        Frame(kinds.ROSTER_LEAVE, body=True),
        view,
        Frame(kinds.ATTEST, bytes(32)),
        Frame(kinds.NOTICE_SIGN, [bytes(32), b"card", 1, b"statement", [bytes(96), b""]]),
    ]
    bodies = (answered.fields(), here.ask(carry), ticked, shown)
    return asked, [Reply(body).serialize() for body in bodies]


def gossips() -> Network:
    """Members whose record has a next roster; one of them has its text."""
    made = Network.of(4)
    first = first_state(keys(4))
    after = following(first, images=(OTHER_IMAGE,))
    made.members[0].texts.say(after)
    for member in made.members:
        member.follow(first, after)
        member.beat()
    return made


@cache
def gossip() -> list[bytes]:
    """What one that knows the text and one that lacks it say, whichever begins."""
    told = []
    for begins in (0, 1):
        ends, at = gossips().members[:2], begins
        message: bytes | None = ends[at].gossip.begin()
        while message is not None:
            told.append(message)
            at = 1 - at
            message = ends[at].gossip.take(message)
    return told


# ------------------------------------------------------------------------------------ Bitcoin


@cache
def transactions() -> list[Tx]:
    """With witnesses and without, of our own and published ones."""
    return [world().deploy, peg_in().tx, *spelled(), *upstream()]


@cache
def psbts() -> list[Psbt]:
    """Of version 0."""
    return [sample_psbt.funded(), world().psbt(peg_in()), sample_psbt.funded(1)]


def psbts_2() -> list[bytes]:
    """Of version 2."""
    return [sample_psbt.write(*sample_psbt.fields(sample_psbt.funded(n))) for n in (1, 2)]


# ------------------------------------------------------------------------------------- Charms


@cache
def spelled() -> list[Tx]:
    """A transaction of each kind with a spell of ours."""
    drafts = (
        spellbook.deploy,
        spellbook.peg_in,
        spellbook.peg_out,
        spellbook.transfer,
        spellbook.issue,
        spellbook.create,
        spellbook.swap,
        spellbook.batch,
        spellbook.pay,
        spellbook.new_roster,
        staged_spells.zap,
    )
    return [draft().tx() for draft in drafts]


@cache
def upstream() -> list[Tx]:
    """Published transactions with spells of Charms."""
    from reference_models.upstream_real import names, raw

    if not (PUBLISHED / "charms").is_dir():
        return []
    return [Tx.parse(raw(PUBLISHED, name)) for name in names(PUBLISHED)]


def payloads() -> list[bytes]:
    """Spells of ours with their proofs."""
    from grail.protocol.charms import envelope

    return [envelope.payload(tx, envelope.spell_outputs(tx)[0]) for tx in spelled()]


def bundles() -> list[bytes]:
    """Descriptors with keys."""
    found = [each.serialize() for each in spellbook.BUNDLES.values()]
    return sorted(found, key=len)[:6]


# ------------------------------------------------------------------------------------- proofs


@cache
def proof() -> bytes:
    """A proof of the sample circuit."""
    return sample_circuit.proved().proof


def circuits(name: str) -> list[bytes]:
    """Files of this name: the sample circuit's own, the example's and the published ones."""
    own = {"circuit.r1cs": sample_circuit.R1CS, "witness.wtns": sample_circuit.WTNS}
    found = [own[name]] if name in own else []
    found.append((MULTIPLIER / name).read_bytes())
    published = [path.read_bytes() for path in sorted(PUBLISHED.glob(f"circom/*/{name}"))]
    found += [raw for raw in published if len(raw) <= LARGEST]
    return list(dict.fromkeys(found))  # the example is published too


def ptaus() -> list[bytes]:
    """The smallest powers of tau, cut from those of snarkjs, with and without phase 2."""
    found = [b"ptau\x01\x00\x00\x00\x0b\x00\x00\x00"]
    raw = ptau_file.CEREMONY.read_bytes()
    found += [ptau_file.cut(raw, 1, prepared=prepared) for prepared in (True, False)]
    return found


def programs() -> list[bytes]:
    """Witness programs: one of every operation, and that of a compiled app's action."""
    operations = b"".join(
        code.to_bytes(1, "little") + b"".join(n.to_bytes(4, "little") for n in (0, 1, 2))
        for code in range(13)
    )
    constants = b"".join(value.to_bytes(32, "little") for value in (0, 1))
    raw = b"GWP1" + b"".join(n.to_bytes(4, "little") for n in (1, 2)) + constants
    raw += (13).to_bytes(4, "little") + operations
    raw += (2).to_bytes(4, "little") + b"".join(n.to_bytes(4, "little") for n in (2, 15))
    return [raw]


def gnark_proofs() -> list[bytes]:
    """Proofs of SP1 in published transactions: 256 bytes after four of a header."""
    from grail.protocol.charms.upstream import proof as spells

    found = [spells.read(tx) for tx in upstream()]
    return [each.proof[-256:] for each in found if each is not None] or [bytes(256)]


def gnark_keys() -> list[bytes]:
    """Keys of Charms where they lie; their points are those of any such key."""
    from grail.protocol.charms.upstream import keys

    return sorted(keys.read(keys.folders()).values(), key=len)[:4] or [bytes(300)]


def babyjub_points() -> list[bytes]:
    """Packed points: the base, another, the identity."""
    base = babyjub.BASE
    return [point.pack() for point in (base, base.times(7), babyjub.Point(0, 1))]


def noise() -> list[bytes]:
    """For each place of a link a message of the length that is due there."""
    return [
        bytes([place]) + b"\x01" * size
        for place, size in enumerate((32, 32 + 48 + 16, 48 + 16, 16))
    ]


def addresses() -> list[bytes]:
    """Of every kind of output that the made chain has."""
    from grail import native
    from grail.errors import InvalidInput

    found = []
    for out in (out for tx in transactions() for out in tx.outputs):
        try:
            found.append(native.address_encode(out.script, "bcrt").encode())
        except InvalidInput:
            continue
    return found
