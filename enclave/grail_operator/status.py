"""`grail operator status`: where the operator stands, what is missing, and from whom."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from grail.display import Cell, Renderable
from grail.errors import GrailError
from grail.node.node import Node
from grail.protocol.founding.charter import Invite
from grail.protocol.requests.frames import ROSTER_VIEW, Status
from grail.protocol.requests.key_frames import KeyTerms
from grail.protocol.roster.shown import RosterShown, Sight
from grail.storage.private_files import read_private
from grail.types import OutPoint, XOnlyKey
from grail_host.founding import first_roster, handover, next_roster
from grail_host.founding.progress import Missing, ask
from grail_operator import wallet
from grail_operator.board import Board
from grail_operator.changes import own_enclave
from grail_operator.folder import Folder, Report
from grail_operator.readiness import Readiness, readiness_of

INVITE_URLS: Final = 4
"""Number of hosts in an invite. One that answers is enough."""

UNHEARD_MILLISECONDS: Final = 10_000
"""Age of a link after which its member should have echoed one of this enclave's heartbeats."""

MAX_NAMED: Final = 3
"""Maximum number of members whose trouble a stage's text gives. The table has all of them."""


@dataclass(frozen=True)
class Stage:
    """Where an operator stands. `name` is for programs; `waits` says that it is not his turn."""

    name: str
    text: str
    hint: str = ""
    waits: bool = True


@dataclass(frozen=True)
class Facts:
    """What the folder, the enclave and the node say.

    - `depth`: the confirmations of a deploy or roster that the enclave does not have yet, or None
    - `publishes`: whether this operator made the charter or the proposal that is at stake
    - `readiness`: what the members' hosts answer. They are asked once the enclave has its share
    """

    board: Board
    report: Report
    enclave: Status
    shown: RosterShown
    has_share: bool = False
    depth: int | None = None
    publishes: bool = False
    readiness: Readiness | None = None

    def is_alive(self, sight: Sight) -> bool:
        """Whether the enclave has a heartbeat of this member that lets it sign."""
        fresh = 1_000 * self.board.charter.attesting.fresh_seconds
        is_fresh = sight.alive is not None and sight.alive <= fresh
        return is_fresh and sight.key not in self.shown.guilty

    def trouble(self, key: XOnlyKey) -> str:
        """Why a member's host cannot serve a request, or "" if nothing is known against it."""
        is_member = key in self.enclave.keys
        return self.readiness.trouble(key) if self.readiness and is_member else ""


def _lacking(name: str, missing: Missing) -> Stage:
    return Stage("stuck" if missing.stuck else name, str(missing), missing.hint, not missing.stuck)


def _agreed(facts: Facts, what: str, document: str) -> Stage:
    if facts.publishes:
        return Stage("agreed", f"{what}: it is your turn", "grail operator publish", waits=False)
    return Stage("agreed", f"{what}, and the {document}'s maker publishes it")


def stage_of(facts: Facts) -> Stage:
    """Return where a running operator stands. Raises `StatementInvalid`."""
    stage, alarm, trouble = _stage_of(facts), facts.enclave.alarm, facts.report.own
    if trouble is not None and not trouble.stuck:
        text = f"{stage.text}; the host's last step failed: {trouble.text}"
        stage = replace(stage, text=text, hint=trouble.hint or stage.hint)
    if alarm is None or facts.enclave.index is None:
        return stage
    text = f"a quorum signed the incorrect transaction {alarm}"
    hint = "the enclave signs only roster changes"
    if facts.board.pending is None:
        return Stage("alarm", text, hint, waits=False)
    return Stage("alarm", f"{text}; {stage.text}", stage.hint or hint, stage.waits)


def _coin_taken(board: Board) -> Stage | None:
    """Return a founder's stage if the charter's coin is spent, but seemingly not by its deploy."""
    if not board.is_founding or any(each.founded for each in board.statements):
        return None
    text = "the charter's coin is spent, but no founder here has accepted a first roster"
    hint = "ask the charter's maker for a new one, and run that with --afresh"
    if len(board.statements) == len(board.charter.cards):
        return Stage("stuck", text, hint, waits=False)
    return Stage("reading", text, f"if this lasts, {hint}")


def _stage_of(facts: Facts) -> Stage:
    board, enclave, trouble = facts.board, facts.enclave, facts.report.own
    k = board.charter.policy.network.k
    if facts.depth is not None and (taken := _coin_taken(board)):
        return taken
    if facts.depth is not None and facts.depth < k:
        what = "deploy" if board.known.epoch is None else "next roster"
        return Stage("published", f"the {what} has {facts.depth} of {k} confirmations")
    if facts.depth is not None or enclave.epoch != board.known.epoch:
        hint = "if this lasts, the host's log says why the enclave refuses a roster"
        return Stage("reading", "the enclave reads the rosters from the chain", hint)
    own, pending = board.known.own, board.pending
    is_seen = pending is None or facts.report.proposal == pending.digest.hex()
    if own is None or own.enclave != enclave.key or not is_seen:
        return Stage("starting", "the host has not taken its next step yet")
    if trouble is not None and trouble.stuck:
        return Stage("stuck", trouble.text, trouble.hint, waits=False)
    if enclave.epoch is None:
        owners = [card.name for card in board.charter.cards]
        if missing := first_roster.missing(board.charter.policy, board.statements, owners):
            return _lacking("founding", missing)
        return _agreed(facts, "all founders have accepted the first roster", "charter")
    now = _seated(facts) if enclave.index is not None else _unseated(facts)
    if pending is None or now.waits:  # a proposal must not hide that the enclave cannot sign
        return now
    if missing := next_roster.missing(pending.last, pending.proposed, board.statements):
        return _lacking("agreeing", missing)
    return _agreed(facts, "a quorum has agreed to the next roster", "proposal")


def _seated(facts: Facts) -> Stage:
    enclave = facts.enclave
    if not (facts.has_share and enclave.seats[-1].begun):
        return Stage("handover", "the enclave waits for its share of the group key")
    if own := _own_fault(facts):
        return own
    alive = {sight.key for sight in facts.shown.sights if facts.is_alive(sight)}
    lacking = {
        key: why
        for key in enclave.keys
        if (why := facts.trouble(key) or ("" if key in alive else "no heartbeat"))
    }
    ready, needed = len(enclave.keys) - len(lacking), enclave.quorum
    counts = f"{ready} of {len(enclave.keys)} members are ready, and {needed} must sign"
    if ready >= needed:
        return Stage(
            "signing", f"the enclave signs in epoch {enclave.epoch}: {counts}", waits=False
        )
    if _is_unheard(facts):
        text = "the enclave hears other members, but they ignore its heartbeats"
        hint = (
            "if its store is an older copy from a backup, stop and start the operator once for "
            "each start since then. Or all other members stop at the same time, and start again"
        )
        return Stage("unheard", text, hint)
    names = {notice.enclave: notice.card.name for notice in facts.board.notices}
    causes = sorted(f"{names.get(key, key)}: {why}" for key, why in lacking.items())
    hint = (
        "ask them to run `grail operator status`. If one has a new URL, get his new card, and "
        "start again with it: grail operator run CARD..."
    )
    return Stage("alone", "; ".join([f"no quorum: {counts}", *causes[:MAX_NAMED]]), hint)


def _own_fault(facts: Facts) -> Stage | None:
    """Return the stage of a member whose own host or node keeps users from his enclave."""
    found, key = facts.readiness, facts.enclave.key
    if found is None or key not in found.probes:
        return None
    if trouble := found.probes[key].trouble:
        return Stage(
            "unreachable", f"the host cannot serve users: {trouble}", "read the host's log"
        )
    if found.lag(key):
        hint = "if this lasts, connect the node to the other operators' nodes (-addnode)"
        return Stage("behind", f"{found.trouble(key)} the other members", hint)
    if found.outside:
        text = f"{facts.board.card.url} does not answer, and no member has called: {found.outside}"
        hint = "check the name, the router and the firewall. For another URL: grail operator init"
        return Stage("unreachable", text, hint)
    return None


def _is_unheard(facts: Facts) -> bool:
    """Whether members send heartbeats on working links, but none has ever echoed this enclave's.

    Enclaves of release 0.4.0 stay so after their store was restored from a backup.
    """
    others = [sight for sight in facts.shown.sights if sight.key != facts.enclave.key]
    return all(sight.alive is None for sight in others) and any(
        sight.linked and sight.height is not None and (sight.attested or 0) > UNHEARD_MILLISECONDS
        for sight in others
    )


def _unseated(facts: Facts) -> Stage:
    if not any(seat.index is not None for seat in facts.enclave.seats):
        hint = "give a member your card. He proposes, and you agree first"
        return Stage("outside", "the enclave has no seat", hint, waits=False)
    board, enclave = facts.board, facts.enclave
    late = handover.late(enclave.epoch or 0, enclave.keys, enclave.quorum, board.statements)
    if late and enclave.key in board.known.former:
        names = sorted(notice.card.name for notice in board.notices if notice.enclave in late)
        text = f"the enclave has left the roster, but {handover.LACKING}: {', '.join(names)}"
        return Stage("leaving", text, "keep it running")
    text = "the enclave has left the roster, and the members need nothing more from it"
    return Stage("left", text, "you can stop it", waits=False)


@dataclass(frozen=True, repr=False)
class OperatorStatus(Renderable):
    """An operator's stage. `operators` has each one's name, URL and state."""

    name: str
    stage: Stage
    operators: Sequence[tuple[str, str, str]] = ()
    charter: str = ""
    invite: str = ""
    address: str = ""

    def _title(self) -> str:
        notes = {"next": self.stage.hint, "charter": self.charter, "wallet": self.address}
        lines = [f"{name}: {text}" for name, text in notes.items() if text]
        return "\n".join([f"{self.name}: {self.stage.text}", *lines])

    def _head(self) -> Sequence[str]:
        return "operator", "host", "state"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self.operators

    def __str__(self) -> str:
        return super().__str__() + (f"\n\n{self.invite}" if self.invite else "")

    def as_dict(self) -> dict[str, Any]:
        """Plain values for JSON."""
        return {
            "name": self.name,
            "stage": self.stage.name,
            "text": self.stage.text,
            "hint": self.stage.hint,
            "charter": self.charter or None,
            "invite": self.invite or None,
            "wallet": self.address or None,
            "operators": [dict(zip(self._head(), row, strict=True)) for row in self.operators],
        }


def _operators(facts: Facts) -> list[tuple[str, str, str]]:
    board, troubles, state = facts.board, facts.report.others, facts.shown.state
    heard = {notice.enclave: notice for notice in board.notices}
    if board.known.epoch is None or state is None:
        up = {notice.card.name for notice in board.notices}
        cards = board.charter.cards if board.is_founding else [n.card for n in board.notices]
        return [
            (c.name, c.url, troubles.get(c.name) or ("answers" if c.name in up else "not heard"))
            for c in sorted(cards, key=lambda card: card.name)
        ]
    sights, rows = {sight.key: sight for sight in facts.shown.sights}, []
    for seat in (*state.seats, *(board.pending.joining if board.pending else ())):
        sight, notice = sights.get(seat.key), heard.get(seat.key)
        agreed = (
            board.pending and notice and notice.statement.agreed == board.pending.proposed.digest
        )
        said = [
            "newcomer" if seat not in state.seats else "member",
            "alive" if sight and facts.is_alive(sight) else "",
            "has lied" if seat.key in facts.shown.guilty else "",
            "asks to leave" if sight and sight.leaving else "",
            "has agreed" if agreed else "",
            facts.trouble(seat.key) or troubles.get(seat.owner, ""),
        ]
        rows.append((seat.owner, notice.card.url if notice else "", ", ".join(filter(None, said))))
    return sorted(rows)


def _invite(facts: Facts) -> str:
    """Return the invite once this operator's enclave has accepted the deploy."""
    board = facts.board
    urls = [notice.card.url for notice in board.notices if notice.enclave in board.known.members]
    if facts.enclave.epoch is None or not urls:
        return ""
    return Invite(board.charter.digest, tuple(urls[:INVITE_URLS])).text()


async def _depth(node: Node, spent: OutPoint, k: int) -> int | None:
    """Return the confirmations, up to k, of a coin's spend. None if the coin is unspent."""
    if await node.gettxout(spent) is not None:
        return None
    if await node.gettxout(spent, mempool=False) is not None:
        return 0
    tip = await node.getblockcount()
    for depth in range(1, min(k, tip)):
        ((_, txs),) = await node.blocks(tip - depth + 1, tip - depth + 1)
        if any(txin.outpoint == spent for tx in txs for txin in tx.inputs):
            return depth
    return k


async def _enclave_facts(folder: Folder, board: Board) -> Facts:
    async with own_enclave(folder) as enclave:
        status = await enclave.status()
        shown = RosterShown.from_fields(await ask(enclave, ROSTER_VIEW))
        facts = Facts(board, folder.report(), status, shown)
        if status.epoch is not None and status.index is not None:
            terms = KeyTerms(status.keys, status.quorum)
            facts = replace(facts, has_share=await enclave.has_share(terms))
    return facts


async def _with_chain(facts: Facts, folder: Folder, script: bytes) -> Facts:
    board, network = facts.board, facts.board.charter.policy.network
    async with folder.node() as node:
        depth = await _depth(node, facts.enclave.port or network.grail_outpoint, network.k)
        coin = await node.gettxout(network.grail_outpoint)
    if board.pending is not None:
        publishes = read_private(folder / "proposed") == board.pending.digest
    else:
        publishes = coin is not None and coin.script == script
    return replace(facts, depth=depth, publishes=publishes)


async def look(folder: Folder) -> OperatorStatus:
    """Return the operator's status. Raises `InvalidInput` only for a damaged folder."""
    name = folder.card().name
    if folder.charter() is None:
        hint = "grail operator run CHARTER CARD..., or grail operator run INVITE"
        stage = Stage("new", "he has no network yet", hint, waits=False)
        stage = Stage("starting", "he checks the network") if folder.is_locked() else stage
        return OperatorStatus(name, stage, address=wallet.address_of(folder))
    board = Board.load(folder)
    account = wallet.account_of(folder, board.charter.policy.network.chain)
    stage = Stage("stopped", "he is not running", "grail operator run", waits=False)
    made = OperatorStatus(name, stage, charter=board.charter.fingerprint, address=account.address)
    if not folder.is_locked():
        return made
    try:
        facts = await _enclave_facts(folder, board)
    except GrailError as exc:
        hint = "if this lasts, read the host's log. On a standby machine, this is normal"
        return replace(made, stage=Stage("starting", str(exc), hint))
    try:
        facts = await _with_chain(facts, folder, account.script)
    except GrailError as exc:
        hint = "start the node, or name another one with `grail operator init`"
        stage = Stage("no-node", f"his Bitcoin node does not answer: {exc}", hint)
        return replace(made, stage=stage, operators=_operators(facts), invite=_invite(facts))
    try:
        if facts.has_share:
            facts = replace(facts, readiness=await readiness_of(folder, board, facts.enclave))
        stage = stage_of(facts)
    except GrailError as exc:
        stage = Stage("stuck", str(exc), exc.hint, waits=False)
    return replace(made, stage=stage, operators=_operators(facts), invite=_invite(facts))
