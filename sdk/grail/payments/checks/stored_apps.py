"""Lets money into an app only if enough hosts have the files that it takes to get it out again.

Enough are n - q + 1 of n hosts: every quorum of q then includes one of them. A transaction that
takes anything out of the apps is never held back (docs/protocol.md, "Stored apps").
"""

from __future__ import annotations

import warnings
from collections import Counter
from collections.abc import Iterable, Sequence

from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER
from grail.errors import Refused, Unavailable
from grail.payments.send_context import SendContext
from grail.protocol.charms import spell
from grail.protocol.charms.app import TOKEN, App, Contract
from grail.protocol.requests.apps import FULL
from grail.quorum import files
from grail.quorum.app_uploads import Answers, AppFiles
from grail.quorum.transport import HostTransport
from grail.types import Txid
from grail.wallet import family
from grail.wallet.ledger import Ledger

RESTORE = "net.app(id, Class, keys=FOLDER, **first_entries) rebuilds an app and uploads it"


def _hosts(session: SendContext) -> tuple[HostTransport, int]:
    roster = session.context().roster
    return session.ranked(roster.keys), len(roster.keys) - roster.quorum + 1


async def check_room(session: SendContext, apps: Sequence[AppFiles]) -> None:
    """Raise `Refused` StorageFull if too few hosts can store a new app."""
    if not apps:
        return
    hosts, enough = _hosts(session)
    answers = await session.known_apps.uploader.room(hosts, apps, enough)
    if len(answers.fine) < enough and answers.faults:
        raise Refused(
            FULL,
            f"{len(answers.fine)} hosts have room for {apps[0].name}, expected {enough}: nothing "
            f"was paid. {files.told(hosts, answers.faults)}",
            hint="the operators must enlarge their rooms for apps, or free disk space",
        )


async def upload(session: SendContext, apps: Sequence[AppFiles], *, is_new: bool = False) -> bool:
    """Upload what the hosts lack. Warns if too few have all, or if too few answer for a new app.

    Returns False if too few hosts have answered to tell.
    """
    if not apps:
        return True
    for app in apps if is_new else ():
        _note_if_unconfirmed(session, app)
    hosts, enough = _hosts(session)
    answers = await session.known_apps.uploader.upload(hosts, apps, enough)
    if len(answers.fine) < enough and (is_new or answers.faults):
        shortfall = _shortfall(apps[0].name, hosts, answers, enough)
        advice = f"Keep its class, keys and first entries: {RESTORE}"
        warnings.warn(f"{shortfall}. {advice}", stacklevel=2)
    return len(answers.fine) >= enough or bool(answers.faults)


def _note_if_unconfirmed(session: SendContext, app: AppFiles) -> None:
    sent = None if session.ledger.confirmations(app.txid) else session.outbox.get(app.txid)
    if sent is not None and (own := spell.readable(sent.tx)) is not None:
        for contract in own.contracts:
            if contract.vk == app.vk:
                session.known_apps.note_unconfirmed(contract)


async def upload_confirmed(session: SendContext) -> None:
    """Check each own deploy again once a block has it. Until then, hosts may evict its files."""
    known, ledger = session.known_apps, session.ledger
    due = [app for app, height in known.unconfirmed.items() if height != ledger.height]
    known.unconfirmed |= dict.fromkeys(due, ledger.height)
    for app in due:
        if any(pool.height or pool.signed_by_quorum for pool in ledger.holders(app.nft, 0)):
            apps = await files_of(session, [app], with_keys=True, all_children=True)
            if not await upload(session, apps):
                return  # the hosts are down: try again after the next block
            known.note_confirmed(app)


async def check(session: SendContext, built: Assembled) -> None:
    """Raise `Unavailable` if a transaction only pays into apps that too few hosts store."""
    apps = [act.contract for act in built.acts if act.app.bundle.about is not None]
    if apps and only_pays_in(built):
        await check_stored(session, apps)


async def check_stored(session: SendContext, contracts: Iterable[Contract]) -> None:
    """Upload what hosts lack of these apps. Raises `Unavailable` if too few have all then."""
    known, contracts = session.known_apps, [*contracts]
    if not known.own_copies.isdisjoint(contracts):
        return
    if not (apps := await files_of(session, contracts, with_keys=True, all_children=False)):
        return
    hosts, enough = _hosts(session)
    answers = await known.uploader.upload(hosts, apps, enough)
    if len(answers.fine) < enough and answers.faults:  # the next steps report silent operators
        raise Unavailable(
            f"nothing was paid, since you might not get it out again from another machine: "
            f"{_shortfall(apps[0].name, hosts, answers, enough)}",
            hint=f"{RESTORE}. To pay in anyway, as to repay a loan: net.app(id, own_copy=True)",
        )


def _shortfall(name: str, hosts: HostTransport, answers: Answers, enough: int) -> str:
    causes = files.told(hosts, answers.faults) if answers.faults else "the others do not answer"
    return f"{len(answers.fine)} hosts store all of {name}, expected {enough}: {causes}"


async def files_of(
    session: SendContext, contracts: Iterable[Contract], *, with_keys: bool, all_children: bool
) -> list[AppFiles]:
    """Return the families of those apps that are deployed, without what every wallet has.

    Without `all_children`, a child's children are left out: no call of these apps needs them.
    """
    known, ledger, apps = session.known_apps, session.ledger, dict[bytes, AppFiles]()
    for contract in contracts:
        for member in family.members(ledger, contract, known.opened.get):
            if member.contract is None or (txid := _naming(ledger, member.contract)) is None:
                continue
            if (bundle := ledger.bundles.get(member.contract.vk)) is None:
                continue
            unknown = [child for child in bundle.children if known.bundle(child) is None]
            await known.fetch_bundles(unknown, _hosts(session)[0])
            for app in known.files(bundle, txid, with_keys=with_keys):
                if all_children or app.vk in (bundle.vk, *bundle.children):
                    apps.setdefault(app.vk, app)
    return [*apps.values()]


def _naming(ledger: Ledger, app: Contract) -> Txid | None:
    """Return a transaction that names an app, even if a missing bundle hides the app's pool."""
    for pool in ledger.holders(app.nft, 0):
        return pool.outpoint.txid
    if not ledger.missing_at(ledger.record.guarded(app, ledger.network)):
        return None
    return next((tx.txid for tx in ledger.newest() if app.vk in spell.vks([tx])), None)


def only_pays_in(built: Assembled) -> bool:
    """Whether the apps of a transaction together gain some sats or tokens, and lose none."""
    assert built.spell is not None
    scripts = {built.context.guard(act.contract).script_pubkey for act in built.acts}
    spent = ((-1, each.coin.output, each.coin.charms) for each in built.spends)
    new = ((1, *each) for each in zip(built.tx.outputs, built.spell.outs, strict=False))
    gains, own = Counter[App | None](), {act.contract.token for act in built.acts}
    for sign, output, charms in (*spent, *new):
        if output.script in scripts:
            gains[None] += sign * (output.sats - CARRIER)
            gains.update({app: sign * n for app, n in charms.items() if app.tag == TOKEN})
    # An app's own shares come back to it when their owner asks for a withdrawal.
    return min(gains.values(), default=0) >= 0 and any(gains[each] for each in gains.keys() - own)
