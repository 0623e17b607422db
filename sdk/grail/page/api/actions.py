"""The API's endpoints that use apps: previews, actions, escrows and attempted thefts."""

from __future__ import annotations

import secrets
from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any, Literal
from weakref import WeakKeyDictionary

from msgspec import Struct

from grail.calls.user_warnings import PrivacyWarning, redirect_warnings
from grail.client import async_app
from grail.client.app_coins import CoinView
from grail.client.app_escrows import make_place_kwargs
from grail.client.async_app import AsyncDeployedApp
from grail.client.trade_limits import Quoted
from grail.contract.call import DEPLOY
from grail.contract.held import SATS
from grail.display import amount
from grail.display.user_input import SLIPPAGE, outpoint
from grail.draft.draft import CARRIER
from grail.errors import GrailError, InvalidInput
from grail.page.api import words
from grail.page.api.apps import Changed, Coin, changes, coin_of, opened
from grail.page.api.arguments import read
from grail.page.api.refusals import explained
from grail.page.api.values import (
    Amount,
    Change,
    Event,
    Input,
    Paying,
    Receipt,
    Rows,
    Slippage,
    Value,
    WalletName,
    contract_of,
    events_of,
    number,
    own_wallet,
    plain,
    receipt_of,
    spent_under_key,
)
from grail.page.names import short
from grail.payments.recovery import has_paid
from grail.payments.session import Session
from grail.thefts import attempt, gates
from grail.web.api import Call, NotFound

PREVIEWS = 200
"""Number of the newest previews that `use` can refer to."""


class WarningNotAccepted(GrailError):
    """An action would cost its caller's privacy, and the client has not seen the warning."""


class Trial(Paying):
    """An action's arguments by name, and the wallet that would send it.

    The default `slippage` is that of the action's preview, or else half a percent.
    """

    wallet: WalletName
    arguments: dict[str, Any] = {}  # noqa: RUF012 -- msgspec copies it
    slippage: Slippage | None = None


class Use(Trial):
    """An action. With the `id` of its `preview`, the result is held to what that preview showed.

    An action that would cost the caller's privacy is refused, unless that preview had the same
    warning, or `accept_warnings` is true.
    """

    preview: str | None = None
    accept_warnings: bool = False


class Preview(Struct):
    """What an action would do now.

    `gets` is what the wallet receives, and `paid` what others receive, by token. `coins` are opened
    or changed, and `ended` are closed. `fee` is for the miners. Show users the `warnings`.
    `limits` has the worst `gets` that `use` accepts, for the amounts that no argument fixes.
    """

    id: str
    wallet: str
    gets: dict[str, Change]
    paid: dict[str, dict[str, Amount]]
    changes: list[Changed]
    coins: list[Coin]
    ended: list[Coin]
    fee: Amount
    returned: Value
    wrote: dict[str, Value]
    events: list[Event]
    warnings: list[str]
    rows: Rows
    limits: dict[str, Change]


class Escrow(Paying):
    """Units of a token to leave for an app, such as an order, and the escrow's fields.

    The escrow also holds `sats`. In an order, they pay the fee of the wallet that fills it.
    """

    wallet: WalletName
    token: str
    amount: Amount
    fields: dict[str, Amount] = {}  # noqa: RUF012 -- msgspec copies it
    sats: Amount = "0"


class OfEscrow(Paying):
    """One of the wallet's escrows, by its outpoint."""

    wallet: WalletName
    escrow: str


class Thief(Input):
    """The wallet that tries to steal. By default, it sends a worthless proof."""

    wallet: WalletName
    how: Literal["", "no proof"] = ""


class Check(Struct):
    """A group of the operators' checks, and the question that it asks."""

    name: str
    asks: str
    passed: bool


class Theft(Struct):
    """The result of an attempted theft. `checks` ends with the first that failed."""

    summary: str
    succeeded: bool
    rule: str
    why: str
    checks: list[Check]


@dataclass(frozen=True)
class _Shown:
    """The call that a preview was made for, and what the preview showed."""

    call: object = None
    quoted: Quoted | None = None
    warnings: tuple[str, ...] = ()
    fee_rate: int | None = None
    slippage: int = SLIPPAGE


_SHOWN: WeakKeyDictionary[Session, dict[str, _Shown]] = WeakKeyDictionary()
"""The previews by their ids."""


async def _wanted(call: Call, given: Trial) -> tuple[AsyncDeployedApp, str, dict[str, object]]:
    """The app, the action's name and its arguments. Raises `InvalidInput`."""
    app, name = await opened(call), call.named["action"]
    methods = app.description.methods
    known = [each for each in methods if methods[each].is_action and each != DEPLOY]
    if name not in known:
        raise NotFound(
            f"{app.name} has no action {name[:80]!r}", hint=f"it has: {', '.join(known)}"
        )
    wallet = own_wallet(call.session, given.wallet)
    return app, name, read(app, methods[name], given.arguments, wallet)


async def preview(call: Call, given: Trial) -> Preview:
    """What an action would do now. Nothing is sent."""
    wallet = own_wallet(call.session, given.wallet)
    app, name, arguments = await _wanted(call, given)
    before, warned = await app.state(), list[str]()
    with redirect_warnings(lambda warning: warned.append(str(warning))), explained(app):
        found = await app.preview(wallet, name, (), arguments, given.fee_rate)
    warned += [found.warning] if found.warning else []
    # `found.gets` calls an unnamed app's token by its class, but the API has its id
    found = replace(found, gets={t: n for (who, t), n in found.quoted.own.items() if not who})
    shown, id_ = _SHOWN.setdefault(call.session, {}), secrets.token_hex(8)
    made_for = wallet.script, app.contract, name, arguments
    slippage = SLIPPAGE if given.slippage is None else given.slippage
    limits = _limits(found.gets, found.arguments.private.values(), slippage)
    shown[id_] = _Shown(made_for, found.quoted, tuple(warned), given.fee_rate, slippage)
    if len(shown) > PREVIEWS:
        del shown[next(iter(shown))]
    return Preview(
        id_,
        given.wallet,
        plain(found.gets),
        plain({who: gets for who, gets in found.paid.items() if gets}),
        changes(before, found.state),
        [coin_of(each) for each in found.coins],
        [coin_of(each) for each in found.ended],
        str(found.fee),
        plain(found.returned),
        plain(found.wrote),
        events_of(found),
        warned,
        _in_words(given.wallet, before, found, limits),
        plain(limits),
    )


def _limits(gets: Mapping[str, int], given: Collection[int], slippage: int) -> dict[str, int]:
    """The worst amounts within the slippage, except for typed amounts and new coins' sats."""
    fixed = {token for token, n in gets.items() if abs(n) in given}
    if (sats := gets.get("sats", 0)) < 0 and sats % CARRIER == 0:
        fixed.add("sats")
    return {t: n - abs(n) * slippage // 10_000 for t, n in gets.items() if t not in fixed}


def _in_words(
    who: str, before: CoinView, found: async_app.Preview, limits: Mapping[str, int]
) -> list[tuple[str, str]]:
    rows = [
        (f"{who} {'gets' if n > 0 else 'pays'}", amount(abs(n), short(token)))
        for token, n in sorted(found.gets.items(), key=lambda each: each[1] > 0)
    ]
    for name, sign in (("minimum", 1), ("maximum", -1)):
        if bound := {t: abs(n) for t, n in limits.items() if found.gets[t] * sign > 0}:
            rows.append((name, f"{words.held(bound)}, or the action is refused"))
    rows += [(f"{other} gets", words.held(gets)) for other, gets in found.paid.items() if gets]
    rows += words.change_rows(before, found.state, found)
    rows += [*words.coin_rows(found.coins, found.ended), *words.called_rows(found.called)]
    rows += [] if found.returned is None else [("result", words.shown(found.returned))]
    return [*rows, *words.event_rows(found), ("miners' fee", amount(found.fee))]


async def use(call: Call, given: Use) -> Receipt:
    """Carry out an action of an app."""
    wallet = own_wallet(call.session, given.wallet)
    app, name, arguments = await _wanted(call, given)
    seen, warned = _Shown(), list[str]()
    if given.preview is not None:
        seen = _SHOWN.get(call.session, {}).get(given.preview, seen)
        is_repeat = seen.call is None and has_paid(call.session, wallet.script, call.once)
        if seen.call != (wallet.script, app.contract, name, arguments) and not is_repeat:
            raise InvalidInput(
                "this preview has expired, or was made for another call", hint="make a new preview"
            )

    def check(warning: Warning) -> None:
        # A warning in the answer would come too late, so the client must have accepted it before.
        is_accepted = given.accept_warnings or str(warning) in seen.warnings
        if isinstance(warning, PrivacyWarning) and not is_accepted:
            raise WarningNotAccepted(
                str(warning),
                hint='nothing was sent. To send it anyway, add "accept_warnings": true, or give '
                "the id of a new preview that shows this warning",
            )
        warned.append(str(warning))

    with redirect_warnings(check), explained(app):
        # not `wallet.use`: an app's parameter may have the same name as an option of the wallet
        sent = await app.use(
            wallet,
            name,
            app.reader.read(app.description.method(name), (), arguments),
            fee_limit=None,
            slippage=seen.slippage if given.slippage is None else given.slippage,
            quoted=seen.quoted,
            once=call.once,
            fee_rate=seen.fee_rate if given.fee_rate is None else given.fee_rate,
        )
    return await receipt_of(wallet, sent, warned)


async def place(call: Call, given: Escrow) -> Receipt:
    """Leave an escrow for an app, such as an order. An action of the app settles it later."""
    wallet, app = own_wallet(call.session, given.wallet), await opened(call)
    escrow = app.description.escrow
    known = [name for name, _ in escrow.fields[1:]] if escrow else []
    if escrow and given.fields.keys() != {*known}:
        raise InvalidInput(f"{escrow.name} has other fields", hint=f"give {', '.join(known)}")
    numbers: dict[str, Any] = {name: number(given.fields[name], name) for name in known}
    holding: dict[Any, int] = {given.token: number(given.amount, "amount")}
    holding |= {SATS: sats} if (sats := number(given.sats, "sats")) else {}
    numbers, warned = make_place_kwargs(app, numbers, given.fee_rate), list[str]()
    with redirect_warnings(lambda warning: warned.append(str(warning))):
        sent = await wallet.place(app, holding, once=call.once, **numbers)
    return await receipt_of(wallet, sent, warned)


async def take_back(call: Call, given: OfEscrow) -> Receipt:
    """Take back an escrow that no action has settled, from the height `take_back_at` on."""
    wallet, app = own_wallet(call.session, given.wallet), await opened(call)
    at = outpoint(given.escrow)
    for each in await app.positions():
        if each.handle == at:
            sent = await wallet.take_back(app, each, fee_rate=given.fee_rate, once=call.once)
            return await receipt_of(wallet, sent)
    if earlier := await spent_under_key(wallet, at, call.once):
        return await receipt_of(wallet, earlier)
    raise NotFound(f"{app.name} has no open escrow {at}", hint="choose one of the app's coins")


async def steal(call: Call, given: Thief) -> Theft:
    """Try to steal what an app or zkBTC's vault holds, to see which check refuses it."""
    session = call.session
    wallet, contract = own_wallet(session, given.wallet), contract_of(session, call.named["app"])
    found = await attempt.steal(session, wallet.account, contract, given.how)
    stopped = gates.gate_of(found.rule)
    tried = gates.GATES if stopped is None else gates.GATES[: stopped + 1]
    checks = [Check(gate.name, gate.asks, at != stopped) for at, gate in enumerate(tried)]
    known = stopped is not None or found.succeeded  # silent operators have checked nothing
    summary = str(found).partition("\n")[0]
    return Theft(summary, found.succeeded, found.rule, found.why, checks if known else [])
