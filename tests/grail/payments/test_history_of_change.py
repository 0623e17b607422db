"""Plain change brings no history with it, however many spells the wallet has paid for before."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import Any

import pytest

import grail
from grail.errors import QuorumNotReached, Refused
from grail.payments import request_evidence, signing
from grail.protocol.charms.bundle import vk_of
from grail.protocol.requests.evidence import SigningRequest, has_spell
from grail_enclave.rules.history import History

pytestmark = pytest.mark.devnet


def open_pool(net, owner) -> None:
    """Issue GOLD and SILVER, and open a pool of them, named POOL."""
    for name in ("GOLD", "SILVER"):
        owner.issue(10**6, name)
        net.mine()
    owner.create_pool("GOLD", 10**5, "SILVER", 10**5, name="POOL")
    net.mine()


@pytest.mark.parametrize("earlier", [False, True], ids=["enclaves of today", "earlier enclaves"])
def test_requests_and_audits_have_the_history_of_change_only_for_enclaves_that_demand_it(
    monkeypatch: pytest.MonkeyPatch, earlier: bool
) -> None:
    """A stored network goes on with the enclaves that it was made with, until it is upgraded."""
    if earlier:
        monkeypatch.setattr(History, "_is_uncovered", lambda *_: False)
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        open_pool(net, bob)
        bob.transfer("GOLD", 10_000, alice)
        net.mine()
        issued = []
        for number in range(6):  # each issue spends the change of the one before
            issued.append(alice.issue(1, f"T{number}").txid)
            net.mine()
        shown, collect = set(), signing.collect

        async def noted(job: Any, *given: Any, **named: Any) -> Any:
            evidence = SigningRequest.parse(job.proposal.body).evidence
            shown.update(item.tx.txid for item in evidence if has_spell(item.tx))
            return await collect(job, *given, **named)

        monkeypatch.setattr(signing, "collect", noted)
        first = alice.swap("POOL", "GOLD", 1_000)
        assert shown & set(issued) == set(issued if earlier else issued[-1:])

        net.mine()
        bob.swap("POOL", "GOLD", 1_000)  # names the first swap as an anchor, which hosts audit
        audited = 0
        for operator in net.network.operators:
            net.portal.call(operator.host.service.follower.sync)
            net.portal.call(operator.host.service.auditor.audit_queued_anchors)
            trusted = operator.line.enclave.trusted_state()
            known = partial(trusted.verdicts.known, on_chain=trusted.headers.height_of)
            audited += bool(known(first.txid) and known(first.txid).whole)
            assert earlier or not any(map(known, issued))
        assert audited >= net.session.configuration.quorum


def test_a_passing_refusal_does_not_add_the_history_of_change_for_good(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """With that history, one ancestor of an unknown app blocked all later calls of a connection."""
    with grail.local(proofs=False) as net:
        alice = net.wallet("alice")
        open_pool(net, alice)
        forms, request_for, collect = [], signing.request_for, signing.collect
        refusals = ["HistoryMissing", "NotConfirmed", "HistoryMissing", "HistoryMissing"]

        async def noted(*given: Any, of_change: bool, **more: Any) -> Any:
            forms.append(of_change)
            return await request_for(*given, of_change=of_change, **more)

        async def refusing(*given: Any, **named: Any) -> Any:
            if refusals:
                raise QuorumNotReached(refusals.pop(0), "for the moment", replies={})
            return await collect(*given, **named)

        monkeypatch.setattr(signing, "request_for", noted)
        monkeypatch.setattr(signing, "collect", refusing)
        for _ in range(2):
            alice.swap("POOL", "GOLD", 1_000)
        assert forms == [False, True, True, False, True, False]


@pytest.mark.parametrize("fault", ["is down", "hangs", "lags", "lies"])
def test_one_earlier_enclave_gets_the_history_of_change_while_another_operator_fails(
    monkeypatch: pytest.MonkeyPatch, fault: str
) -> None:
    """That is the state of a network in the middle of an upgrade."""
    with grail.local(proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        open_pool(net, bob)
        bob.transfer("GOLD", 10_000, alice)
        for name in ("ONE", "TWO"):
            net.mine()
            alice.issue(1, name)
        net.mine()
        failing, *_, old = net.network.operators
        cache, is_past = old.line.enclave.trusted_state().verdicts, History._is_uncovered
        monkeypatch.setattr(
            History,
            "_is_uncovered",
            lambda own, at: own._trusted.verdicts is not cache and is_past(own, at),
        )
        if fault == "is down":
            net.network.kill(failing.name)
        elif fault == "hangs":  # waiting for its answer takes all the time that retries have
            monkeypatch.setattr(signing, "LAG_SECONDS", 1.0)
            net.session.limits = replace(net.session.limits, answer=3.0)
            net.network.pause(failing.name)
        else:  # its refusal is as common as that of the earlier enclave, and comes first
            late, height = failing.line.enclave.trusted_state().verdicts, History.height

            def refusing(own: History, txid: Any) -> Any:
                if own._trusted.verdicts is late:
                    raise Refused("NotConfirmed" if fault == "lags" else "FeeTooLow", "it says so")
                return height(own, txid)

            monkeypatch.setattr(History, "height", refusing)
        swapped = alice.swap("POOL", "GOLD", 1_000)
        assert swapped.txid in net.portal.call(net.network.node.getrawmempool)


class Jar(grail.PooledApp):
    kept: grail.Token

    @grail.action
    def put(self, tx):
        tx.pay_in(self.kept, 1)


def test_a_lean_request_is_signed_without_the_bundles_that_only_anchors_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """An enclave of an earlier release could not read such a bundle."""
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        open_pool(net, alice)
        jar = alice.deploy(Jar(kept="GOLD"))
        alice.use(jar.put())  # the swap spends the GOLD that this call leaves over
        has_jar, request_for = {}, signing.request_for
        as_new = {jar.inner.description.compiled.bundle.serialize()}
        monkeypatch.setattr(request_evidence, "is_second_version", as_new.__contains__)

        async def lean(*given: Any, **named: Any) -> Any:
            for is_lean in (False, True):
                request, history = await request_for(*given, **named | {"lean": is_lean})
                has_jar[is_lean] = jar.contract.vk in map(vk_of, request.bundles)
            return request, history

        monkeypatch.setattr(signing, "request_for", lean)
        assert alice.swap("POOL", "GOLD", 1_000).signers == 1
        assert has_jar == {False: True, True: False}
