"""The client against real enclaves in memory: slow, dead and lying operators, rivals, finalising."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace

import anyio
import pytest
from fakes.memory_transport import Fault
from fakes.peers_in_memory import in_memory, peer
from fakes.simulator import simulated
from reference_models.kernel import verify_spend
from scenarios.enclave_world import (
    ALICE,
    KEYS,
    QUORUM,
    ROSTER,
    World,
    ballot,
    double_spend,
    open_round,
    promise,
    sign,
    two_coins,
    vote,
)

from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx
from grail.crypto.frost import Share
from grail.draft.assembled import Assembled
from grail.errors import Incorrect, InvalidInput, QuorumNotReached, Refused
from grail.protocol.requests import frames
from grail.protocol.requests.evidence import TxEvidence
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.key_frames import Offer, dealing_digest, read_offers
from grail.protocol.requests.roster import scope
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.messages import LockName, Promised, Refusal, Scope, Told, Vote
from grail.quorum.asking import QuorumLimits, Slow
from grail.quorum.client import Collected, collect
from grail.types import OutPoint, Txid
from grail.wallet.account import Account

QUICK = QuorumLimits(answer=2, opener=1, straggler=0.2, base=0.01, cap=0.1)


@pytest.fixture(scope="module")
def world() -> World:
    return World()


class Operators:
    """Sixteen fresh enclaves that know the world's chain, behind an in-memory transport."""

    def __init__(self, world: World) -> None:
        self.enclaves = world.enclaves()
        self.scope: Scope = scope(
            world.network.id, ROSTER, world.deploy.outpoint(0), world.configuration.digest
        )
        self.transport = in_memory(self.enclaves)
        self.network = world.network

    @property
    def faults(self) -> dict[int, Fault]:
        return self.transport.faults

    def collect(self, job: SigningJob, **more: object) -> Collected:
        """In virtual time: a slow operator costs nothing."""
        return simulated(
            lambda: collect(job, self.network, self.scope, self.transport, limits=QUICK, **more)
        )


def job(world: World, built: Assembled, *accounts: Account) -> SigningJob:
    return SigningJob.read(world.network, world.request(built, *accounts).serialize())


@pytest.fixture
def deposit(world: World):
    return world.paid()


@pytest.fixture
def built(world: World, deposit) -> Assembled:
    return world.peg_in(*deposit)


@pytest.fixture
def operators(world: World, built: Assembled) -> Operators:  # noqa: ARG001 -- its block first
    return Operators(world)


def test_a_quorum_signs_and_the_kernel_agrees(world, built, operators):
    done = operators.collect(job(world, built))
    verify_spend(done.tx.serialize(), built.spent_outputs)
    assert done.tx.txid == built.tx.txid
    assert len(done.signers) == 12
    assert done.decision.round == 0
    assert (done.report.dead, done.report.lying) == ((), ())


def test_the_witness_is_one_signature_whoever_signs(world, built, operators):
    """Nobody can tell from the chain who signed, nor that more than one did."""
    operators.faults.update({i: Fault(dead=True) for i in (0, 5, 15)})
    done = operators.collect(job(world, built))
    assert [len(item) for item in done.tx.inputs[0].witness] == [64]
    assert not {KEYS[i].public for i in (0, 5, 15)} & set(done.signers)


def test_four_dead_operators_are_named_and_it_completes(world, built, operators):
    operators.faults.update({i: Fault(dead=True) for i in (2, 3, 9, 14)})
    done = operators.collect(job(world, built))
    assert done.report.dead == ("operator 2", "operator 3", "operator 9", "operator 14")
    verify_spend(done.tx.serialize(), built.spent_outputs)


def test_eleven_operators_are_not_enough_and_the_error_says_who_is_missing(world, built, operators):
    operators.faults.update({i: Fault(dead=True) for i in range(4)})
    operators.faults[4] = Fault(delay=60)  # stopped, not dead: it never answers
    with pytest.raises(QuorumNotReached, match="11 operators voted, 12 are needed") as caught:
        operators.collect(job(world, built))
    error = caught.value
    assert error.rule == "QuorumNotReached"
    assert error.replies["operator 4"] == "silent: no answer in 2 s"
    assert "connection refused" in error.replies["operator 0"]
    assert sum(reply == "voted" for reply in error.replies.values()) == 11
    # Continued, it completes, and nothing that was voted before hinders.
    operators.faults[4] = Fault()
    assert len(operators.collect(job(world, built)).signers) == 12


def test_slow_operators_are_not_waited_for(world, built, operators):
    operators.faults.update({i: Fault(delay=1.9) for i in (1, 6, 7, 8)})
    done = operators.collect(job(world, built))
    assert done.seconds < 1.9


def flip(at: int) -> Callable[[Frame, bytes], bytes]:
    """A bit of the reply, counted from its end, is changed on the way."""
    return lambda _frame, raw: flipped(raw, at)


def flipped(raw: bytes, at: int) -> bytes:
    """With a bit changed in the byte that is so far from the end."""
    return raw[:-at] + bytes([raw[-at] ^ 1]) + raw[len(raw) - at + 1 :]


def only(kind: str, tamper: Callable[[Frame, bytes], bytes]) -> Fault:
    return Fault(tamper=lambda frame, raw: tamper(frame, raw) if frame.kind == kind else raw)


@pytest.mark.parametrize("kind", [frames.VOTE, frames.SHARE])
def test_F13_a_bad_part_is_noticed_and_its_sender_named_and_left_out(world, built, operators, kind):
    operators.faults.update({i: Fault(delay=0.1) for i in range(16)})  # the liars are there first
    # A bit of its own for each: shares are added, so equal changes may cancel each other.
    operators.faults.update({i: only(kind, flip(1 + i)) for i in (0, 4, 8, 11)})
    done = operators.collect(job(world, built))
    assert done.report.lying == ("operator 0", "operator 4", "operator 8", "operator 11")
    assert all(KEYS[i].public not in done.signers for i in (0, 4, 8, 11)) or kind == frames.VOTE
    verify_spend(done.tx.serialize(), built.spent_outputs)


@pytest.mark.parametrize(("ahead", "signed"), [(5, True), (11, True), (12, False)])
def test_S19_a_block_that_some_operators_have_already_stops_nothing(world, ahead, signed):
    """For them it is too late, for the others not: the votes stand, so it is brought to an end.

    With only so many votes that all of them may be liars', it was perhaps never in time.
    """
    operators, built = one_block_apart(world, ahead)
    if signed:
        done = operators.collect(job(world, built))
        verify_spend(done.tx.serialize(), built.spent_outputs)
        opened = [answer for answer in done.report.answers if answer.stage == "opened"]
        assert [answer.verdict for answer in opened] == ["opened"]  # asked of those in time alone
    else:
        with pytest.raises(QuorumNotReached, match="RecoveryNear"):
            operators.collect(job(world, built))


def test_S19_liars_that_voted_keep_nobody_waiting_for_what_is_too_late(world):
    """One honest operator voted, and four that go no further: there is no use in forty rounds."""
    operators, built = one_block_apart(world, 11)
    operators.faults.update({i: only(frames.PROMISE, lambda *_: b"") for i in range(12, 16)})
    with pytest.raises(QuorumNotReached, match="RecoveryNear"):
        operators.collect(job(world, built))


def one_block_apart(world: World, ahead: int) -> tuple[Operators, Assembled]:
    """A peg-in that is just in time, and a block later too late; so many have that one already."""
    deposit, coin = world.paid(delay=144)
    world.chain.mine_many(coin.height + 144 - 37 - world.chain.height)
    built = world.peg_in(deposit, coin)
    operators = Operators(world)
    world.chain.mine()
    world.feed(*operators.enclaves[:ahead])
    return operators, built


def offering(change: Callable[[bytes], bytes]) -> Fault:
    """A host that changes what its enclave commits to."""

    def tamper(_frame: Frame, raw: bytes) -> bytes:
        reply = Reply.parse(raw)
        if reply.refusal is not None:
            return raw
        (offer,) = read_offers(reply.body)
        commit = replace(offer.commit, nonces=tuple(map(change, offer.commit.nonces)))
        signed = commit.signed(KEYS[commit.head.sender])  # the whole machine lies
        return Reply([replace(offer, commit=signed).fields()]).serialize()

    return only(frames.COMMIT, tamper)


@pytest.mark.parametrize(
    "change",
    [
        lambda _: KEYS[0].sign(bytes(32)),
        lambda _: b"\2" + b"\xff" * 32 + b"\2" + b"\xff" * 32,
        lambda _: b"",
        lambda _: Share.alone().commit().commitments,
    ],
    ids=["no points", "not on the curve", "nothing", "another's"],
)
def test_F13_commitments_that_are_none_stop_nobody(world, built, operators, change):
    """Honest enclaves refuse a package that holds them: it is not they who are left out."""
    operators.faults.update({i: offering(change) for i in (0, 4, 8, 11)})
    done = operators.collect(job(world, built))
    assert not {KEYS[i].public for i in (0, 4, 8, 11)} & set(done.signers)
    verify_spend(done.tx.serialize(), built.spent_outputs)


def test_F13_a_bad_offer_beside_a_good_one_makes_nobody_a_liar(world, built, operators):
    """An enclave that was also given a share of some other key offers both."""

    def tamper(_frame: Frame, raw: bytes) -> bytes:
        reply = Reply.parse(raw)
        if reply.refusal is not None:
            return raw
        offers, share = read_offers(reply.body), Share.alone()
        commit = offers[0].commit
        nonces = (share.commit().commitments,) * len(commit.nonces)
        other = replace(commit, dealing=dealing_digest(share.group), nonces=nonces)
        other = Offer(share.group, other.signed(KEYS[commit.head.sender]))
        return Reply([each.fields() for each in (other, *offers)]).serialize()

    operators.faults.update({i: only(frames.COMMIT, tamper) for i in range(16)})
    done = operators.collect(job(world, built))
    assert len(done.signers) == 12


def test_five_liars_stop_it_and_are_named(world, built, operators):
    operators.faults.update({i: only(frames.SHARE, flip(5)) for i in range(5)})
    with pytest.raises(
        QuorumNotReached, match="operators signed, 12 are needed; false answers"
    ) as caught:
        operators.collect(job(world, built))
    assert all(caught.value.replies[f"operator {i}"].startswith("lied") for i in range(5))


def silent_at(kind: str) -> Callable[[Operators, int], Callable[[bytes], Awaitable[bytes]]]:
    """An operator that answers nothing of this kind."""

    def made(operators: Operators, operator: int) -> Callable[[bytes], Awaitable[bytes]]:
        inner = peer(operators.enclaves[operator])

        async def answer(raw: bytes) -> bytes:
            if Frame.parse(raw).kind == kind:
                await anyio.sleep_forever()
            return await inner(raw)

        return answer

    return made


@pytest.mark.parametrize("silent", [4, 5])
def test_F14_who_commits_and_gives_no_share_holds_nobody_up_for_ever(
    world, built, operators, silent
):
    """Four are left out one after the other; with five there is no quorum, and an end."""
    peers = list(operators.transport.peers)
    peers[:silent] = [silent_at(frames.SHARE)(operators, i) for i in range(silent)]
    operators.transport.peers = peers
    if silent == 4:
        done = operators.collect(job(world, built))
        assert set(done.signers) == {KEYS[i].public for i in range(4, 16)}
        return
    with pytest.raises(QuorumNotReached, match="operators signed"):
        operators.collect(job(world, built))


def test_F14_who_commits_and_gives_no_share_holds_up_one_transaction_and_not_the_next(
    world, built, operators
):
    """Where the others are no quorum, it is asked again."""
    operators.transport.peers = [
        silent_at(frames.SHARE)(operators, 0),
        *operators.transport.peers[1:],
    ]
    slow, wanted = Slow(), job(world, built)
    first, second = (operators.collect(wanted, slow=slow) for _ in range(2))
    assert first.seconds >= QUICK.opener > second.seconds
    assert KEYS[0].public not in second.signers
    operators.transport.peers = in_memory(operators.enclaves).peers
    for dead in range(12, 16):
        operators.faults[dead] = Fault(dead=True)
    assert KEYS[0].public in operators.collect(wanted, slow=slow).signers


def test_R4_another_members_vote_passed_on_does_not_count_twice(world, built, operators):
    """A lying host answers with the vote of its neighbour."""
    kept: dict[bytes, bytes] = {}

    def steal(frame: Frame, raw: bytes) -> bytes:
        kept.setdefault(frame.kind.encode(), raw)
        return kept[frame.kind.encode()]

    operators.faults.update({i: only(frames.VOTE, steal) for i in range(6)})
    with pytest.raises(QuorumNotReached, match="11 operators voted, 12 are") as caught:
        operators.collect(job(world, built))
    assert "of operator" in caught.value.replies["operator 5"]


def test_an_unsigned_or_foreign_refusal_does_not_count(world, built, operators):
    """A host cannot refuse in its enclave's name, nor with a refusal of something else."""

    def refuse(_frame: Frame, raw: bytes) -> bytes:
        vote = Vote.parse(Reply.parse(raw).body)
        foreign = operators.enclaves[3].reply(Frame(frames.VOTE, b"junk").raw)
        assert vote.head.sender == 3
        return foreign.serialize()

    operators.faults[3] = only(frames.VOTE, refuse)
    done = operators.collect(job(world, built))
    assert done.report.lying == ("operator 3",)


def test_a_refusal_by_all_carries_its_rule_and_who_said_it(world, built, operators):
    """A wrong proof: the rule is the protocol's, and every operator's signed answer is there."""
    spoiled = replace(built, tx=replace(built.tx, outputs=spoil(built.tx)))
    with pytest.raises(QuorumNotReached) as caught:
        operators.collect(job(world, spoiled))
    assert caught.value.rule == "ProofInvalid"
    assert all(reply.startswith("refused: ProofInvalid") for reply in caught.value.replies.values())


def spoil(tx: Tx):
    """The outputs with one bit of the proof in the OP_RETURN changed."""
    outputs = list(tx.outputs)
    at = next(i for i, out in enumerate(outputs) if out.script[:1] == b"\x6a")
    script = outputs[at].script
    where = script.index(b"GRL1") + 40
    flipped = script[:where] + bytes([script[where] ^ 1]) + script[where + 1 :]
    outputs[at] = replace(outputs[at], script=flipped)
    return tuple(outputs)


def test_S16_two_rivals_at_once_one_completes_and_the_other_is_told(world, deposit, operators):
    """Both coordinators run together; the loser learns the winner's txid."""
    rivals = [world.peg_in(*deposit, rate=rate) for rate in (2, 3)]
    jobs = [job(world, rival) for rival in rivals]
    ends: dict[int, Collected | Refused] = {}
    operators.faults.update({i: Fault(delay=0.01 * (i % 5)) for i in range(16)})

    async def both() -> None:
        async def run(number: int) -> None:
            try:
                ends[number] = await collect(
                    jobs[number],
                    operators.network,
                    operators.scope,
                    operators.transport,
                    limits=QUICK,
                )
            except Refused as exc:
                ends[number] = exc

        async with anyio.create_task_group() as group:
            for number in (0, 1):
                group.start_soon(run, number)

    simulated(both)
    won = [number for number, end in ends.items() if isinstance(end, Collected)]
    assert len(won) == 1
    lost = ends[1 - won[0]]
    assert isinstance(lost, Refused)
    assert (lost.rule, lost.got) == ("OutpointTaken", str(rivals[won[0]].tx.txid))
    winner = ends[won[0]]
    assert isinstance(winner, Collected)
    verify_spend(winner.tx.serialize(), rivals[won[0]].spent_outputs)


def split(world, operators, deposit) -> tuple[Assembled, Assembled]:
    """Seven enclaves have voted for one spend, nine for another; both users are gone."""
    one, two = (world.peg_in(*deposit, rate=rate) for rate in (2, 3))
    bodies = [world.request(each).serialize() for each in (one, two)]
    for index, enclave in enumerate(operators.enclaves):
        enclave.reply(frames.vote_frame(bodies[index >= 7]).raw)
    return one, two


def test_S16_a_split_that_both_left_is_finished_by_the_next(world, deposit, operators):
    one, _two = split(world, operators, deposit)
    done = operators.collect(job(world, one))
    assert done.decision.round >= 1
    verify_spend(done.tx.serialize(), one.spent_outputs)


@pytest.mark.parametrize("liars", [(3,), (0, 5, 9, 14)])
def test_S16_votes_that_nobody_can_show_stop_nobody(world, deposit, operators, liars):
    """Enclaves whose keys are out name a decision of a roster that never was, or only show one."""
    one, _two = split(world, operators, deposit)

    def lie(_frame: Frame, raw: bytes) -> bytes:
        reply = Reply.parse(raw)
        if reply.refusal is not None:
            return raw
        promise = Promised.from_fields(reply.body).promise
        head, family = replace(promise.head, roster=OutPoint(Txid(bytes(32)), 0)), promise.family
        vote = Vote(head, 0, family, promise.outpoints, signature=bytes(64))
        if promise.head.sender % 2:
            told = tuple(Told(o, LockName(head.roster, 0, family)) for o in promise.outpoints)
            promise = replace(promise, told=told).signed(KEYS[promise.head.sender])
        return Reply(Promised(promise, ((vote,),)).fields()).serialize()

    operators.faults.update({i: only(frames.PROMISE, lie) for i in liars})
    done = operators.collect(job(world, one))
    assert done.decision.round >= 1
    verify_spend(done.tx.serialize(), one.spent_outputs)


@pytest.mark.parametrize("liars", [(9,), (8, 9, 10, 11)])
@pytest.mark.parametrize("far", [1 << 20, (1 << 32) - 1])
def test_S16_rounds_that_liars_make_up_stop_nobody(world, deposit, operators, liars, far):
    """How far others have promised is a bare word: whoever believes it opens rounds for nobody."""
    one, _two = split(world, operators, deposit)

    def lie(_frame: Frame, raw: bytes) -> bytes:
        reply = Reply.parse(raw)
        if reply.blocker is None:
            return raw
        return replace(reply, blocker=replace(reply.blocker, promised=far)).serialize()

    operators.faults.update(dict.fromkeys(liars, Fault(tamper=lie)))
    done = operators.collect(job(world, one))
    assert done.decision.round >= 1
    verify_spend(done.tx.serialize(), one.spent_outputs)


def refusing(operators, operator: int, rule: str = "InputSpent", *compared: str) -> Fault:
    """An operator that refuses by this rule."""

    def answer(frame: Frame, _raw: bytes) -> bytes:
        key, scope = KEYS[operator], operators.scope
        about = (scope.network, scope.configuration, key.public, frame.subject)
        return Reply(refusal=Refusal(*about, rule, "as it says", *compared).signed(key)).serialize()

    return Fault(tamper=answer)


def test_the_caller_reads_what_the_operators_got_and_expected(world, deposit, operators):
    operators.faults.update({i: refusing(operators, i, "RowShort", "5", "7") for i in range(16)})
    with pytest.raises(QuorumNotReached, match="as it says; got 5; expected 7") as caught:
        operators.collect(job(world, world.peg_in(*deposit)))
    assert caught.value.rule == "RowShort"


def test_four_liars_alone_call_no_coin_spent(world, deposit, operators):
    """One more refuses for now, so no quorum votes; what most of them name may still be a lie."""
    operators.faults.update({i: refusing(operators, i) for i in range(4)})
    operators.faults[4] = refusing(operators, 4, "EpochBegins")
    with pytest.raises(QuorumNotReached) as caught:
        operators.collect(job(world, world.peg_in(*deposit)))
    assert caught.value.rule == "QuorumNotReached"


def test_what_most_saw_spent_is_over_though_some_would_go_on(world, deposit, operators):
    """Two have not seen the block yet, and hold votes for a rival: no reason to ask for ever."""
    rival, mine = (world.peg_in(*deposit, rate=rate) for rate in (2, 3))
    for enclave in (operators.enclaves[0], operators.enclaves[2]):
        enclave.reply(frames.vote_frame(world.request(rival).serialize()).raw)

    operators.faults.update({i: refusing(operators, i) for i in range(16) if i not in (0, 2)})
    with pytest.raises(Refused) as caught:
        operators.collect(job(world, mine))
    assert caught.value.rule == "InputSpent"
    # Four may lie: by their word alone nothing is over, and one of the rivals completes.
    operators.faults.clear()
    operators.faults.update({i: refusing(operators, i) for i in range(4, 8)})
    published: list[Tx] = []

    async def publish(tx: Tx) -> None:
        published.append(tx)

    with suppress(Refused):
        published.append(operators.collect(job(world, mine), publish=publish).tx)
    assert len(published) == 1


@pytest.mark.parametrize("held", ["decided", "voted in a round"])
@pytest.mark.parametrize("hiding", [(3,), (0, 5, 9, 14)])
def test_S16_hosts_that_hide_a_block_keep_no_outpoint(world, hiding, held):
    """Their enclaves hold on to what died in it, as they must: the others are enough."""
    built, vault, units, own = two_coins(world)
    operators = Operators(world)
    request = world.request(built, ALICE)
    if held == "decided":
        votes = [vote(enclave, request) for enclave in operators.enclaves]
        for enclave in operators.enclaves:
            sign(enclave, request, votes[:QUORUM]).unwrap()
    else:
        opened = open_round(operators.enclaves[1], 1, request)
        promises = [promise(enclave, opened, request) for enclave in operators.enclaves]
        for operator in hiding:
            ballot(operators.enclaves[operator], promises[:QUORUM], request).unwrap()
    conflict = double_spend(own)
    world.confirm(conflict)
    seeing = set(range(16)) - set(hiding)
    world.feed(*(operators.enclaves[operator] for operator in seeing))

    def checking(operator: int) -> Callable[[bytes], Awaitable[bytes]]:
        async def answer(raw: bytes) -> bytes:
            if operator in seeing and request.serialize() in raw:
                raise Refused("InputSpent", "the host's node does not know it as unspent")
            return await peer(operators.enclaves[operator])(raw)

        return answer

    operators.transport.peers = [checking(operator) for operator in range(16)]
    rival = world.peg_out(vault, units, 60_000)
    done = operators.collect(job(world, rival, ALICE))
    verify_spend(done.tx.serialize(), rival.spent_outputs)


def test_S17_what_twelve_voted_for_is_finished_by_a_rival_and_published(world, deposit, operators):
    """Twelve locked a decision whose user vanished: the rival finishes that one first."""
    one, two = (world.peg_in(*deposit, rate=rate) for rate in (2, 3))
    left = world.request(one)
    votes = [vote(enclave, left) for enclave in operators.enclaves[:12]]
    for enclave in operators.enclaves[:12]:
        sign(enclave, left, votes).unwrap()
    published: list[Tx] = []

    async def publish(tx: Tx) -> None:
        published.append(tx)

    with pytest.raises(Refused) as caught:
        operators.collect(job(world, two), publish=publish)
    assert (caught.value.rule, caught.value.got) == ("OutpointTaken", str(one.tx.txid))
    assert [tx.txid for tx in published] == [one.tx.txid]
    verify_spend(published[0].serialize(), one.spent_outputs)


def test_S18_every_reply_lost_once(world, built, operators):
    """Each operator's first reply to each kind of frame never arrives: one transaction all the same."""
    lost: set[tuple[int, str]] = set()

    def losing(operator: int) -> Callable[[bytes], Awaitable[bytes]]:
        inner = peer(operators.enclaves[operator])

        async def answer(raw: bytes) -> bytes:
            reply = await inner(raw)
            place = (operator, Frame.parse(raw).kind)
            if place not in lost:
                lost.add(place)
                await anyio.sleep_forever()
            return reply

        return answer

    operators.transport.peers = [losing(i) for i in range(16)]
    limits = replace(QUICK, tries=2)
    done = simulated(
        lambda: collect(
            job(world, built),
            operators.network,
            operators.scope,
            operators.transport,
            limits=limits,
        )
    )
    assert len(lost) >= 32
    verify_spend(done.tx.serialize(), built.spent_outputs)


def test_a_frame_that_comes_twice_changes_nothing(world, built, operators):
    operators.faults.update({i: Fault(duplicate=True) for i in range(16)})
    done = operators.collect(job(world, built))
    verify_spend(done.tx.serialize(), built.spent_outputs)


def test_a_request_is_read_from_its_bytes(world, built):
    """The Merkle roots come from the PSBT, and agree with the spell's addresses."""
    found = job(world, built)
    spends = built.check().quorum_inputs
    assert found.roots == {spend.index: spend.output.merkle_root for spend in spends}
    assert found.proposal.outpoints == built.check().guarded


def test_S16_a_request_with_a_spoiled_witness_is_none(world):
    """A family says nothing of witnesses: who shows a rival's request may have changed one."""
    request = world.request(two_coins(world)[0], ALICE)
    psbt = Psbt.parse(request.psbt)
    index = next(n for n, known in enumerate(psbt.inputs) if known.final_script_witness)
    first, *others = psbt.inputs[index].final_script_witness
    spoiled = psbt.with_input(index, final_script_witness=(flipped(first, 1), *others))
    other = replace(request, psbt=spoiled.serialize())
    SigningJob.read(world.network, request.serialize())
    with pytest.raises(Incorrect):
        SigningJob.read(world.network, other.serialize())


@pytest.mark.parametrize("part", ["tap_internal_key", "tap_merkle_root"])
def test_S16_a_request_with_a_spoiled_key_or_root_is_none(world, built, part):
    """Nor of these: under another root no operator's share would be part of a valid signature."""
    request = world.request(built)
    psbt = Psbt.parse(request.psbt)
    spoiled = psbt.with_input(0, **{part: type(getattr(psbt.inputs[0], part))(KEYS[0].public)})
    other = replace(request, psbt=spoiled.serialize())
    with pytest.raises(Incorrect, match="key and Merkle root do not match the spent output"):
        SigningJob.read(world.network, other.serialize())
    none = replace(request, psbt=psbt.with_input(0, **{part: None}).serialize())
    with pytest.raises(
        InvalidInput, match="has no witness, and no key and Merkle root for the quorum"
    ):
        SigningJob.read(world.network, none.serialize())


def test_S16_a_request_with_a_spoiled_amount_is_none(world, built):
    """Nor of amounts: what an input spends is read in the transaction that made it, and there only."""
    request = world.request(built)
    psbt = Psbt.parse(request.psbt)
    known = psbt.inputs[0]
    more = replace(known.witness_utxo, sats=known.witness_utxo.sats + 1)
    other = replace(known.non_witness_utxo, locktime=7)

    def refused(message, **changes):
        spoiled = replace(request, psbt=psbt.with_input(0, **changes).serialize(), evidence=())
        with pytest.raises(InvalidInput, match=message):
            SigningJob.read(world.network, spoiled.serialize())

    refused("is not that output", witness_utxo=more)
    refused("that made .* is missing", witness_utxo=more, non_witness_utxo=None)
    refused("that made .* is missing", non_witness_utxo=other)
    bare = psbt.with_input(0, non_witness_utxo=None, witness_utxo=None)
    evidence = (TxEvidence(known.non_witness_utxo.serialize()),)
    whole = replace(request, psbt=bare.serialize(), evidence=evidence)
    read = SigningJob.read(world.network, whole.serialize())
    assert read.prevouts == SigningJob.read(world.network, request.serialize()).prevouts
