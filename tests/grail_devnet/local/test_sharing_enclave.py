"""What one operator of a network in one process has checked, the others take over."""

from __future__ import annotations

import math
from collections.abc import Sequence
from itertools import cycle
from types import SimpleNamespace

import pytest

import grail
from grail.bitcoin.spv import MAX_HEADERS, HeaderChain, Tip
from grail.protocol.requests.frames import HEADERS, Frame
from grail_devnet.local import network
from grail_enclave.rules.audit import Audit
from grail_enclave.state.caches import Verdict
from grail_host.chain import auditor

pytestmark = pytest.mark.devnet


def test_headers_are_checked_once_and_a_wrong_one_is_taken_by_nobody(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    checked: list[int] = []
    real = HeaderChain.extend_raw

    def extend(chain: HeaderChain, headers: Sequence[bytes], latest: float = math.inf) -> Tip:
        checked.append(len(headers))
        return real(chain, headers, latest)

    with grail.local(proofs=False) as net:
        enclaves = [each.line.enclave for each in net.network.operators]
        before = enclaves[0]._headers.copy()
        net.network._mine_and_advance_clock(b"\x51", 30, chain := net.network.line.save())
        raws = [block.header for block in chain.chain.blocks[before.tip.height + 1 :]]
        monkeypatch.setattr(HeaderChain, "extend_raw", extend)
        wrong = [*raws[:-1], raws[-1][:72] + bytes(4) + raws[-1][76:]]  # another target
        for enclave in enclaves:
            assert enclave.reply(Frame(HEADERS, wrong).raw).refusal.rule == "HeadersInvalid"
            assert enclave._headers.tip == before.tip
        assert checked == [30] * 4, "what one refuses, the others look at too"
        checked.clear()
        replies = [enclave.reply(Frame(HEADERS, raws).raw) for enclave in enclaves]
        assert checked == [30, 0, 0, 0]
        tip = real(before, raws)
        assert [enclave._headers.tip for enclave in enclaves] == [tip] * 4
        assert [reply.body for reply in replies] == [[tip.hash, tip.height, tip.work]] * 4


def test_hosts_that_look_at_different_moments_have_headers_checked_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    checked: list[bytes] = []
    real = HeaderChain._checked

    def check(chain: HeaderChain, headers: Sequence[bytes], latest: float) -> object:
        checked.extend(headers)
        return real(chain, headers, latest)

    with grail.local(proofs=False) as net:
        hosts = [operator.host for operator in net.network.operators]
        turns = cycle(hosts)

        async def next_host_looks(_: float) -> None:
            await next(turns).service.follower.sync()

        for _ in hosts:
            net.mine()
            net.portal.call(next_host_looks, 0)
        monkeypatch.setattr(HeaderChain, "_checked", check)
        monkeypatch.setattr(network, "asyncio", SimpleNamespace(sleep=next_host_looks))
        net.travel(9 * MAX_HEADERS)
        for _ in hosts:
            net.portal.call(next_host_looks, 0)
        tips = {each.line.enclave._headers.tip.height for each in net.network.operators}
        assert tips == {net.height}
        # The first frame of each host begins elsewhere; all others are equal.
        assert len(checked) <= (9 + len(hosts)) * MAX_HEADERS


def test_a_history_is_audited_once_but_an_enclave_finds_its_own_contradiction(monkeypatch):
    checks, real = [], Audit.check
    monkeypatch.setattr(auditor, "POLL_SECONDS", 3_600.0)  # only this test lets the hosts look
    monkeypatch.setattr(Audit, "check", lambda *given: checks.append(1) or real(*given))
    with grail.local(proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        tokens = [alice.issue(10**9, name).token for name in "AB"]
        pool = alice.create_pool(tokens[0], 10**8, tokens[1], 10**8)
        txid = alice.swap(pool, "A", 10_000).txid
        alice.swap(pool, "A", 10_000)
        operators = [*net.network.operators]
        enclaves = [each.line.enclave for each in operators]
        counts = []
        for operator, enclave in zip(operators, enclaves, strict=True):
            if operator is operators[-1]:  # it has trusted other charms than the check finds
                block, verdict = enclaves[0]._verdicts.get(txid)
                enclave._verdicts.keep(txid, block, Verdict(verdict.charms[::-1], whole=False), 1)
            net.portal.call(operator.host.service.follower.sync)
            net.portal.call(operator.host.service.auditor.audit_queued_anchors)
            counts.append(len(checks))
            checks.clear()
        assert counts[0] > 0
        assert counts[1:] == [0, 0, 1]
        assert all(each._verdicts.get(txid)[1].whole for each in enclaves)
        assert [each._audit.alarm for each in enclaves] == [None, None, None, txid]
