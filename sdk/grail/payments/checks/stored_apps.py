"""Allows payments into an app only if enough hosts store the files needed to withdraw.

Enough are n - q + 1 of n hosts: every quorum of q then includes one of them. A transaction that
takes anything out of the apps is never held back (docs/internals/protocol.md, "Stored apps").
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
from grail.quorum.app_uploads import AppFiles, HostResults
from grail.quorum.transport import HostTransport
from grail.runtime import web_wording
from grail.types import Txid
from grail.wallet import family
from grail.wallet.ledger import Ledger

RESTORE_HINT = web_wording.add_web_wording(
    "net.app(id, Class, keys=FOLDER, **first_entries) rebuilds an app and uploads it",
    web="ask the app's author to upload it again",
)

_PAY_ANYWAY_HINT = web_wording.add_web_wording(
    f"{RESTORE_HINT}. To pay the app anyway, e.g. to repay a loan: net.app(id, own_copy=True)",
    web="ask the app's author to upload it again, and then repeat the call",
)


def _get_hosts_and_min_copies(session: SendContext) -> tuple[HostTransport, int]:
    roster = session.context().roster
    return session.open_transport(roster.keys), len(roster.keys) - roster.quorum + 1


async def check_storage_capacity(session: SendContext, apps: Sequence[AppFiles]) -> None:
    """Raise `Refused` StorageFull if too few hosts can store a new app."""
    if not apps:
        return
    hosts, min_copies = _get_hosts_and_min_copies(session)
    answers = await session.known_apps.uploader.find_hosts_with_capacity(hosts, apps, min_copies)
    if len(answers.succeeded) < min_copies and answers.errors:
        raise Refused(
            FULL,
            f"{len(answers.succeeded)} hosts have space for {apps[0].name}, expected {min_copies}: "
            f"nothing was paid. {files.format_host_errors(hosts, answers.errors)}",
            hint="the operators must raise their storage quota for apps, or free disk space",
        )


async def upload_apps(
    session: SendContext, apps: Sequence[AppFiles], *, is_new: bool = False
) -> bool:
    """Upload missing files. Warns if too few hosts store them, or answer for a new app.

    Returns False if too few hosts have answered to tell.
    """
    if not apps:
        return True
    for app in apps if is_new else ():
        _track_if_unconfirmed(session, app)
    hosts, min_copies = _get_hosts_and_min_copies(session)
    answers = await session.known_apps.uploader.upload(hosts, apps, min_copies)
    if len(answers.succeeded) < min_copies and (is_new or answers.errors):
        shortfall = _format_shortfall(apps[0].name, hosts, answers, min_copies)
        advice = f"Keep its class, keys and initial entries: {RESTORE_HINT}"
        warnings.warn(f"{shortfall}. {advice}", stacklevel=2)
    return len(answers.succeeded) >= min_copies or bool(answers.errors)


def _track_if_unconfirmed(session: SendContext, app: AppFiles) -> None:
    record = None if session.ledger.count_confirmations(app.txid) else session.outbox.get(app.txid)
    if record is not None and (tx_spell := spell.readable(record.tx)) is not None:
        for contract in tx_spell.contracts:
            if contract.vk == app.vk:
                session.known_apps.mark_unconfirmed(contract)


async def reupload_confirmed_apps(session: SendContext) -> None:
    """Recheck the user's deploys once they confirm. Until then, hosts may evict their files."""
    known_apps = session.known_apps
    ledger = session.ledger
    due_apps = [app for app, height in known_apps.unconfirmed.items() if height != ledger.height]
    known_apps.unconfirmed |= dict.fromkeys(due_apps, ledger.height)
    for app in due_apps:
        if any(
            main_utxo.height or main_utxo.signed_by_quorum
            for main_utxo in ledger.holders(app.nft, 0)
        ):
            apps = await collect_app_files(session, [app], with_keys=True, all_children=True)
            if not await upload_apps(session, apps):
                return  # the hosts are down: try again after the next block
            known_apps.mark_confirmed(app)


async def check_safe_to_pay_in(session: SendContext, assembled: Assembled) -> None:
    """Raise `Unavailable` if a transaction only pays into apps that too few hosts store."""
    apps = [act.contract for act in assembled.acts if act.app.bundle.about is not None]
    if apps and is_deposit_only(assembled):
        await ensure_apps_stored(session, apps)


async def ensure_apps_stored(session: SendContext, contracts: Iterable[Contract]) -> None:
    """Upload these apps' missing files. Raises `Unavailable` if too few hosts store them."""
    known_apps = session.known_apps
    contracts = [*contracts]
    if not known_apps.own_copies.isdisjoint(contracts):
        return
    if not (
        apps := await collect_app_files(session, contracts, with_keys=True, all_children=False)
    ):
        return
    hosts, min_copies = _get_hosts_and_min_copies(session)
    answers = await known_apps.uploader.upload(hosts, apps, min_copies)
    # the next steps report silent operators
    if len(answers.succeeded) < min_copies and answers.errors:
        raise Unavailable(
            f"nothing was paid, since you might be unable to withdraw from another machine: "
            f"{_format_shortfall(apps[0].name, hosts, answers, min_copies)}",
            hint=_PAY_ANYWAY_HINT,
        )


def _format_shortfall(
    name: str, hosts: HostTransport, answers: HostResults, min_copies: int
) -> str:
    causes = (
        files.format_host_errors(hosts, answers.errors)
        if answers.errors
        else "the others do not respond"
    )
    return f"{len(answers.succeeded)} hosts store all of {name}, expected {min_copies}: {causes}"


async def collect_app_files(
    session: SendContext, contracts: Iterable[Contract], *, with_keys: bool, all_children: bool
) -> list[AppFiles]:
    """Return the files of the deployed apps and their families, except built-in files.

    Without `all_children`, a child's children are left out: no call of these apps needs them.
    """
    known_apps = session.known_apps
    ledger = session.ledger
    apps = dict[bytes, AppFiles]()
    for contract in contracts:
        for member in family.iter_family_members(ledger, contract, known_apps.opened.get):
            if (
                member.contract is None
                or (txid := _find_tx_naming_app(ledger, member.contract)) is None
            ):
                continue
            if (bundle := ledger.bundles.get(member.contract.vk)) is None:
                continue
            missing_children = [
                child for child in bundle.children if known_apps.get_bundle(child) is None
            ]
            await known_apps.fetch_bundles(missing_children, _get_hosts_and_min_copies(session)[0])
            for app in known_apps.list_family_files(bundle, txid, with_keys=with_keys):
                if all_children or app.vk in (bundle.vk, *bundle.children):
                    apps.setdefault(app.vk, app)
    return [*apps.values()]


def _find_tx_naming_app(ledger: Ledger, app: Contract) -> Txid | None:
    """Return a transaction that names an app, even if a missing bundle hides its main UTXO."""
    for main_utxo in ledger.holders(app.nft, 0):
        return main_utxo.outpoint.txid
    if not ledger.find_missing_bundles_for_scripts(ledger.record.guarded(app, ledger.network)):
        return None
    return next((tx.txid for tx in ledger.iter_newest_first() if app.vk in spell.vks([tx])), None)


def is_deposit_only(assembled: Assembled) -> bool:
    """Whether the apps of a transaction together gain some sats or tokens, and lose none."""
    assert assembled.spell is not None
    scripts = {
        assembled.context.get_guarded_address(act.contract).script_pubkey for act in assembled.acts
    }
    inputs = ((-1, spend.coin.output, spend.coin.charms) for spend in assembled.spends)
    outputs = ((1, *pair) for pair in zip(assembled.tx.outputs, assembled.spell.outs, strict=False))
    gains = Counter[App | None]()
    own_tokens = {act.contract.token for act in assembled.acts}
    for sign, output, charms in (*inputs, *outputs):
        if output.script in scripts:
            gains[None] += sign * (output.sats - CARRIER)
            gains.update({app: sign * units for app, units in charms.items() if app.tag == TOKEN})
    # An app's own shares come back to it when their owner asks for a withdrawal.
    return min(gains.values(), default=0) >= 0 and any(
        gains[token] for token in gains.keys() - own_tokens
    )
