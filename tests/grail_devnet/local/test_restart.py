"""A killed local operator restarts with its key and its votes."""

import random
from collections import Counter, defaultdict

import pytest
from harness.scale import scale_count

import grail
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.draft.draft import Purse
from grail.errors import DecodeError, InvalidInput, QuorumNotReached, Unavailable
from grail.protocol.requests import frames
from grail.protocol.requests.frames import Frame, Reply
from grail.protocol.requests.signing_job import SigningJob
from grail_devnet.local.operators import EnclaveHere
from grail_enclave.sealed.sealed_start import IDENTITY
from grail_enclave.sealed.sealing import STATE
from grail_host.serving.service import REQUESTS

NAMES = [f"operator-0{number}" for number in range(1, 5)]


def fund_alice(net):
    alice = net.wallet("alice")
    deposit = alice.deposit(1_000_000)
    net.mine(6)
    alice.peg_in(deposit)
    net.mine()
    return alice


def build_peg_out_request(net, wallet, sats):
    """All such requests spend the vault's UTXO, so they conflict."""
    session = net.session
    context = net.portal.call(session.refresh)
    coins = [coin for coin in session.usable(wallet.script) if coin.charms]
    funding = Purse(coins, wallet.script, 2)
    draft = draft_peg_out(
        context,
        session.apps.zkbtc,
        session.list_vault_coins(),
        funding,
        burn=sats,
        pay_to=wallet.script,
    )
    return net.portal.call(session.request, draft.prove(), wallet.inner.account)


def ask_for_vote(net, name, request):
    """Ask the enclave directly, so that its host neither filters nor finishes the request."""
    operator = net.network.operators.named(name)
    net.portal.call(operator.host.service.follower.sync)
    reply = net.portal.call(operator.line.ask, frames.vote_frame(request))
    return "voted" if reply.refusal is None else reply.refusal.rule


def kill_and_restart(net, *names):
    for name in names:
        net.network.kill(name)
    for name in names:
        net.network.restart(name)


def check_that_votes_survive_until_an_undo(net, name):
    alice = fund_alice(net)
    first = build_peg_out_request(net, alice, 100_000)
    second = build_peg_out_request(net, alice, 200_000)
    with net.undo():
        assert ask_for_vote(net, name, second) == "voted"
    with net.undo():
        assert ask_for_vote(net, name, first) == "voted"
        kill_and_restart(net, name)
        assert ask_for_vote(net, name, second) == "RivalVoted"
    kill_and_restart(net, name)
    assert ask_for_vote(net, name, second) == "voted"


def test_P1_a_vote_survives_a_restart_but_not_an_undo(net):
    check_that_votes_survive_until_an_undo(net, "operator-01")


def test_the_quorum_returns_after_all_operators_were_killed(net, operators):
    alice = fund_alice(net)
    for name in NAMES:
        operators.kill(name)
    operators.restart("operator-01")
    operators.restart("operator-02")
    operators.restart("operator-03/enclave")
    with pytest.raises(QuorumNotReached):
        alice.peg_out(100_000)
    operators.restart("operator-03/host")
    assert alice.peg_out(100_000).signers == 3


def test_an_operator_restarts_while_the_node_is_down(net):
    alice = fund_alice(net)
    net.network.kill("operator-02")
    kill_and_restart(net, "operator-01", "bitcoind")
    assert alice.peg_out(100_000).signers == 3


def test_a_corrupt_operator_is_still_corrupt_after_a_restart(net):
    net.corrupt(1)
    kill_and_restart(net, "operator-01", "operator-02")
    assert [each.line.lies for each in net.network.operators] == [True, False, False, False]


@pytest.mark.parametrize("pcr0", [bytes(48), b"short", "text"])
def test_a_network_without_attestation_takes_no_measurement(operators, pcr0):
    operators.kill("operator-01")
    with pytest.raises(InvalidInput):
        operators.restart("operator-01", pcr0=pcr0)
    assert not operators.operators.named("operator-01").is_running


def test_P1_a_sealed_vote_survives_a_restart_but_not_an_undo():
    with grail.local(2, 2, attested=True, proofs=False) as net:
        # The operator with the greater key opens the link, so it need not wait for its peer.
        check_that_votes_survive_until_an_undo(net, "operator-02")


def test_a_sealed_store_opens_only_unchanged_and_for_the_same_measurement():
    with grail.local(1, 1, attested=True, proofs=False) as net:
        operator = net.network.operators.named("operator-01")
        rows = operator.store.rows
        secret = operator.line.enclave._records.get(IDENTITY)
        assert not any(secret in value for value in rows.values())
        net.network.kill("operator-01")

        with pytest.raises(Unavailable, match="AccessDeniedException"):
            net.network.restart("operator-01", pcr0=b"\x07" * 48)
        with net.undo():
            rows[STATE] = rows[STATE][::-1]
            with pytest.raises(DecodeError):
                net.network.restart("operator-01")
        assert not operator.is_running

        net.network.restart("operator-01")
        assert fund_alice(net).balance()[net.zkbtc] > 0


class Saboteur:
    """Kills operators in the middle of signing, and records what the enclaves sign."""

    def __init__(self, net, seed):
        self.net = net
        self.random = random.Random(seed)
        self.frames_until_kill = 0
        self.kills = Counter()
        self.signed_by_outpoint = defaultdict(set)

    def observe(self, line, frame, reply):
        if frame.kind not in REQUESTS:
            return
        if frame.kind == frames.SHARE and reply.refusal is None:
            request = REQUESTS[frame.kind](frame.body)
            proposal = SigningJob.read(self.net.session.network, request).proposal
            for outpoint in proposal.outpoints:
                self.signed_by_outpoint[outpoint].add(proposal.family)
        self.frames_until_kill -= 1
        if self.frames_until_kill == 0:
            self.kills[frame.kind] += 1
            line.enclave = None
            if self.random.random() < 0.5:
                raise Unavailable("the enclave is down: its reply is lost")


@pytest.mark.parametrize(
    ("kills", "attested"),
    [
        (3, False),
        pytest.param(scale_count(50, minimum=5), False, marks=pytest.mark.nightly),
        pytest.param(scale_count(50, minimum=5), True, marks=pytest.mark.nightly),
    ],
)
def test_random_kills_during_payments_lose_nothing(kills, attested, monkeypatch):
    ask_raw = EnclaveHere.ask_raw

    async def ask_and_observe(line, raw):
        answer = await ask_raw(line, raw)
        saboteur.observe(line, Frame.parse(raw), Reply.parse(answer))
        return answer

    with grail.local(attested=attested, proofs=False) as net:
        alice = fund_alice(net)
        expected_balance = alice.balance()[net.zkbtc]
        saboteur = Saboteur(net, seed=kills)
        monkeypatch.setattr(EnclaveHere, "ask_raw", ask_and_observe)
        for _ in range(kills):
            sats = saboteur.random.randint(5_000, 15_000)
            conflicting = build_peg_out_request(net, alice, sats + 1)
            saboteur.frames_until_kill = saboteur.random.randint(1, 9)  # 3 rounds of 3 operators
            alice.peg_out(sats)
            expected_balance -= sats
            (victim,) = (each.name for each in net.network.operators if not each.is_running)
            kill_and_restart(net, victim)
            assert ask_for_vote(net, victim, conflicting) in ("RivalVoted", "OutpointTaken")
            net.mine()
            assert alice.balance()[net.zkbtc] == expected_balance
            assert sum(coin.sats for coin in net.session.list_vault_coins()) == expected_balance
    print(dict(saboteur.kills))
    assert saboteur.kills.total() == kills
    assert {len(families) for families in saboteur.signed_by_outpoint.values()} == {1}
