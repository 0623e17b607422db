"""Builds signing requests, and gets the operators' signatures for them."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from dataclasses import replace
from functools import partial

import anyio

from grail.bitcoin.psbt import Psbt
from grail.draft.assembled import Assembled
from grail.errors import GrailError, Incorrect, NodeError, QuorumNotReached, Refused
from grail.node import clusters
from grail.payments.hints import PENDING_HINT
from grail.payments.known_apps import select_needed_bundles
from grail.payments.request_evidence import request_for
from grail.payments.request_log import LoggedRequest
from grail.payments.send_context import SendContext
from grail.protocol.charms.anchor import check_anchor
from grail.protocol.charms.first_release import is_first_format
from grail.protocol.requests.evidence import SigningRequest
from grail.protocol.requests.signing_job import SigningJob
from grail.protocol.rounds.messages import Scope
from grail.quorum.client import Collected, collect, show
from grail.quorum.health import check_health
from grail.quorum.report import REFUSED, Report
from grail.types import Txid
from grail.wallet.account import Account

BEHIND = frozenset(
    {"NotConfirmed", "DepositDepth", "ViewStale", "EpochClosed", "EpochBegins", "HistoryMissing"}
)
"""Refusals whose cause may pass within seconds, so the operator is asked again. The operator has
not seen the newest block yet, or has restarted and must check the coins' history again, or the list
of operators is changing."""

OUTDATED = frozenset({"FeeTooLow", "HeightStale", "RecoveryNear"})
"""Refusals that a retry cannot fix: the required fee has risen, or the block height in the
transaction is too old. A repeated call then builds a new transaction with the same coins."""

LAG_SECONDS = 10.0
"""Maximum number of seconds to wait until operators have seen a block that this node has."""

LAG_PAUSE = 0.1

TAKEOVER_SECONDS = 45.0
"""Maximum number of seconds to wait for a failover, if operators have enclaves in several zones."""

TAKEOVER_PAUSE = 0.5

TAKEOVER = frozenset({"QuorumNotReached", "ParentUnsafe"})
"""Refusals during a failover. Too few operators answer, and an enclave that has just taken over
cannot check unconfirmed transactions before it has learned who the operators are."""


async def build_signing_request(
    session: SendContext, proven: Assembled, *accounts: Account
) -> bytes:
    """Return the signing request for a proven transaction: PSBT, bundles and evidence."""
    previous = {
        txin.outpoint.txid: await session.ledger.fetch_transaction(txin.outpoint.txid)
        for txin in proven.tx.inputs
    }
    psbt = proven.psbt(previous, *accounts)
    return await prepare_request(session, psbt, select_needed_bundles(proven.bundles, [proven.tx]))


async def collect_signatures(
    session: SendContext, request: bytes, call_name: str = ""
) -> Collected:
    """Get the operators' signatures for a request. `call_name` labels it in the log.

    Retries with a `renew_request` request while operators have not seen the newest block, during a
    failover to another zone, and once if hosts have moved. Raises `Refused` or `QuorumNotReached`.

    Enclaves of earlier versions also demand the ancestors of change outputs (see `KnownChain`).
    But one such ancestor that nobody can check may spoil a request to today's enclaves. So each
    HistoryMissing switches between a request with these ancestors and one without them. The
    first switch is always tried, even if a hanging operator has used up the time for retries,
    or another operator has refused for another reason.

    Enclaves of 0.5 refuse a request with a bundle of version 2, even if only an anchor names it.
    If the quorum needs such an enclave, it gets a `lean` request (see `request_for`).
    """
    started = anyio.current_time()
    switches = 0
    has_searched_hosts = False
    lean = False
    while True:
        if is_first_format(session.ledger.record):
            raise QuorumNotReached(
                "QuorumNotReached",
                "this network is from the first release: no operator signs on it any more",
                replies={},
                hint="transfer what your wallets hold, or take deposits back: both still work",
            )
        scope = session.scope()
        job = SigningJob.read(session.network, request)
        report = Report()
        names = [session.file.get_operator_name(key) for key in scope.keys]
        log_entry = partial(
            LoggedRequest.from_report,
            report,
            names,
            call_name=call_name,
            txid=str(job.proposal.txid),
        )
        try:
            signatures = await collect(
                job,
                session.network,
                scope,
                session.open_transport(scope.keys),
                limits=session.limits,
                publish=session.publish,
                renew=partial(renew_request, session, of_change=bool(switches % 2), lean=lean),
                report=report,
                slow=session.slow,
            )
        except QuorumNotReached as exc:
            if not lean and report.refusing("BundleMismatch"):
                lean = True
                request = await renew_request(
                    session, request, of_change=bool(switches % 2), lean=lean
                )
                continue
            rule = exc.rule
            if rule == "ParentUnsafe" and _has_rejected_anchor(session, request, report):
                rule = "ViewStale"
            may_switch = not switches or rule in {"QuorumNotReached", *BEHIND}
            if may_switch and report.refusing("HistoryMissing"):
                rule = "HistoryMissing"  # few enclaves are old, but the quorum needs them
            switches += rule == "HistoryMissing"
            first_switch = rule == "HistoryMissing" and switches == 1
            if not first_switch and anyio.current_time() >= started + _get_retry_seconds(
                session, rule
            ):
                if (
                    rule == "QuorumNotReached"
                    and not has_searched_hosts
                    and await session.find_operators()
                ):
                    has_searched_hosts = True
                    continue
                error = add_operator_names(session, exc, scope)
                session.request_log.append(log_entry(failure=str(error)))
                if not error.hint:
                    error.hint = await _diagnose_missed_quorum(session, rule, job.proposal.txid)
                raise error from exc
            pause = LAG_PAUSE if rule in BEHIND else TAKEOVER_PAUSE
        except Refused as exc:
            session.request_log.append(log_entry(failure=str(exc)))
            if exc.rule == "OutpointTaken":
                await _fetch_conflicting_tx(session, scope, report, exc.got)
            raise
        else:
            shares = {
                scope.keys.index(key): signer_shares
                for key, signer_shares in signatures.shares.items()
            }
            session.request_log.append(log_entry(shares=shares))
            return replace(signatures, seconds=anyio.current_time() - started)
        await anyio.sleep(pause)
        await session.refresh()
        request = await renew_request(session, request, of_change=bool(switches % 2), lean=lean)


async def _diagnose_missed_quorum(session: SendContext, rule: str, txid: Txid) -> str:
    """Return a hint if the network's health explains a missed quorum, else an empty string."""
    file = session.file
    # Silence has a visible cause only on a devnet, whose processes are on this machine.
    if rule not in BEHIND and not (file.is_devnet and rule in TAKEOVER):
        return ""
    transport = session.open_transport([operator.key for operator in file.operators])
    is_attested = session.configuration.attesting is not None
    health = await check_health(file, session.node, transport, is_attested=is_attested)
    if health.can_sign:
        return ""
    advice = "; ".join(map(str, health.problems))
    is_pending = session.outbox.pending.get(txid) is not None
    return f"{advice}; {PENDING_HINT}" if is_pending else advice


def _has_rejected_anchor(session: SendContext, request: bytes, report: Report) -> bool:
    """Return whether operators have refused a parent that their own quorum has signed.

    An enclave does so just after a restart, until it has read the rosters on the chain again.
    """
    rejected_txids = {answer.got for answer in report.latest.values() if answer.verdict == REFUSED}
    for item in SigningRequest.parse(request).evidence:
        if item.prevouts is not None and str(item.tx.txid) in rejected_txids:
            with contextlib.suppress(Incorrect):
                check_anchor(item.tx, item.prevouts, session.ledger.record, session.ledger.network)
                return True
    return False


async def _fetch_conflicting_tx(
    session: SendContext, scope: Scope, report: Report, txid: str
) -> None:
    """Fetch a conflicting transaction that the node missed from the hosts that reported it.

    One of the asked hosts is honest. All are asked, since another may show the rival alone, and
    hide the transactions that build on it.
    """
    with contextlib.suppress(GrailError):
        await session.node.getmempoolentry(Txid.from_hex(txid))
        return
    reporters = [
        index
        for index, answer in report.latest.items()
        if answer.verdict == REFUSED and answer.got == txid
    ]
    for operator in reporters[: scope.spare + 1]:
        with contextlib.suppress(GrailError), anyio.move_on_after(session.limits.opener):
            body = clusters.encode_cluster_request(Txid.from_hex(txid))
            response = session.open_transport(scope.keys).post(operator, clusters.PATH, body)
            await clusters.submit_cluster(session.node, await response)


def _get_retry_seconds(session: SendContext, rule: str) -> float:
    """Return for how many seconds to retry after a rejection by this rule."""
    if session.file.replicated and rule in {*BEHIND, *TAKEOVER}:
        return TAKEOVER_SECONDS
    return LAG_SECONDS if rule in BEHIND else 0


async def renew_request(
    session: SendContext, request: bytes, *, of_change: bool = False, lean: bool = False
) -> bytes:
    """Return the same request, with its ancestors and Merkle proofs from the present chain."""
    old_request = SigningRequest.parse(request)
    try:
        return await prepare_request(
            session,
            Psbt.parse(old_request.psbt),
            old_request.bundles,
            of_change=of_change,
            lean=lean,
        )
    except NodeError:
        return request  # a parent is gone: the operators will refuse the request, and say why


async def prepare_request(
    session: SendContext,
    psbt: Psbt,
    bundles: Iterable[bytes],
    *,
    of_change: bool = False,
    lean: bool = False,
) -> bytes:
    """Return a PSBT's signing request. Sends operators the history that does not fit in it."""
    limit = session.configuration.max_ancestors
    request, history = await request_for(
        psbt, bundles, session.ledger, limit, of_change=of_change, lean=lean
    )
    if history:
        scope = session.scope()
        await show(history, scope, session.open_transport(scope.keys), session.limits)
    return request.serialize()


def add_operator_names(
    session: SendContext, error: QuorumNotReached, scope: Scope
) -> QuorumNotReached:
    """Return the same error, with the operators' names from the network's file."""
    insert_names = partial(session.file.named, keys=scope.keys)
    replies = {
        insert_names(operator): insert_names(reply) for operator, reply in error.replies.items()
    }
    detail = insert_names(error.detail)
    return QuorumNotReached(error.rule, detail, replies=replies, hint=error.hint)
