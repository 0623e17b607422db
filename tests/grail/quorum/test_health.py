"""The verdict on a network, and the hints that errors take from it."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

import grail
from grail.errors import QuorumNotReached
from grail.payments import signing
from grail.payments.hints import PENDING_HINT
from grail.quorum.health import judge_health
from grail.quorum.readiness import ReadinessAnswers, ReadinessReport
from grail.storage.network_file import NetworkFile, Operator
from grail.storage.private_files import get_state_root

KEYS = frozenset("abcd")
CHAIN = SimpleNamespace(best="tip", blocks=100)
READY = ReadinessReport(1, KEYS, 3, KEYS, best=SimpleNamespace(hash="tip", height=100))


def judge(folder=Path("nowhere"), processes=None, **changes):
    """Judge four operators. `changes` replace their reports; None is an operator that is silent."""
    operators = tuple(Operator(f"op-{key}", key, "", folder) for key in sorted(KEYS))
    file = NetworkFile("lab", folder, "regtest", "", folder, folder, operators, (1, 1), "")
    reports = {key: each for key, each in (dict.fromkeys(KEYS, READY) | changes).items() if each}
    return judge_health(file, processes or {}, ReadinessAnswers(reports, set(reports)), CHAIN)


def test_a_network_without_problems_is_healthy():
    one_block_behind = replace(READY, best=SimpleNamespace(hash="parent", height=99))
    health = judge(a=one_block_behind)
    assert (health.status, health.hint) == ("healthy", "")
    assert set(health.operators.values()) == {"can sign"}


@pytest.mark.parametrize(
    ("report", "state"),
    [
        (None, "no answer"),
        (replace(READY, epoch=None), "catching up"),
        (replace(READY, epoch=0), "catching up"),
        (replace(READY, has_share=False), "no key share"),
        (replace(READY, heard=frozenset("ab")), "cut off"),
        (replace(READY, best=SimpleNamespace(hash="other", height=100)), "on another branch"),
    ],
)
def test_one_operator_that_cannot_sign_degrades_and_two_lose_the_quorum(report, state):
    one, two = judge(a=report), judge(a=report, b=report)
    assert (one.status, one.can_sign, one.operators["op-a"]) == ("degraded", True, state)
    assert (two.status, two.can_sign) == ("unhealthy", False)
    assert "op-a, op-b" in two.reason
    assert two.hint


def test_an_expelled_operator_does_not_count():
    health = judge(b=replace(READY, members=frozenset("bcd"), expelled=frozenset("a")))
    assert (health.status, health.operators["op-a"]) == ("degraded", "expelled")


def test_a_shorter_chain_needs_enough_blocks_to_be_the_longest():
    ahead = replace(READY, best=SimpleNamespace(hash="other", height=102))
    assert "net.mine(3)" in judge(a=ahead, b=ahead).hint


def test_a_mining_command_is_advised_only_if_it_reaches_the_devnet(tmp_path):
    ahead = replace(READY, best=SimpleNamespace(hash="other", height=102))
    in_state_folder = judge(get_state_root() / "devnet" / "lab", a=ahead, b=ahead)
    elsewhere = judge(tmp_path / "lab", a=ahead, b=ahead)
    assert "grail devnet mine 3 --name lab" in in_state_folder.hint
    assert "--name" not in elsewhere.hint


def test_dead_operators_are_blamed_and_not_the_others_that_miss_their_heartbeats():
    lonely = replace(READY, heard=frozenset("cd"))
    processes = {"op-a/host": "dead", "op-b/enclave": "paused"}
    health = judge(processes=processes, a=None, b=None, c=lonely, d=lonely)
    dead, paused = health.problems
    assert 'restart("op-a")' in dead.hint
    assert 'resume("op-b")' in paused.hint


@pytest.mark.parametrize(
    ("process", "status"),
    [("op-a.b/host", "degraded"), ("nsm/nsm", "degraded"), ("op-former/host", "healthy")],
)
def test_a_dead_process_counts_if_the_roster_may_need_it(process, status):
    assert judge(processes={"op-a.a/host": "running", process: "dead"}).status == status


def test_a_partition_is_named_as_the_cause(tmp_path):
    (tmp_path / "hosts").mkdir()
    (tmp_path / "hosts/op-a.cut").touch()
    assert "heal" in judge(tmp_path, a=replace(READY, heard=frozenset("a"))).hint


def test_after_a_replaced_block_the_hint_leads_to_a_call_that_works(monkeypatch):
    monkeypatch.setattr(signing, "LAG_SECONDS", 0)
    with grail.local(1, 1, proofs=False) as net:
        alice = net.wallet("alice")
        first, second = alice.deposit(100_000), alice.deposit(200_000)
        net.mine(6)
        alice.peg_in(first)
        node = net.session.node
        block = net.portal.call(node.getblockhash, net.height - 5)
        net.portal.call(node.invalidateblock, block)
        net.mine(6)
        with pytest.raises(QuorumNotReached) as caught:
            alice.peg_in(second)
        assert "net.mine(1)" in caught.value.hint
        assert PENDING_HINT in caught.value.hint
        net.mine(1)
        assert alice.peg_in(second).signers == 1
