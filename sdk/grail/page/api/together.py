"""The API's endpoints for several steps in one transaction."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated

from msgspec import Meta, Struct, structs

from grail.calls.deferred import discard_deferred_callbacks
from grail.calls.user_warnings import redirect_warnings
from grail.client.app_results import ActionResult
from grail.client.async_app import Preview
from grail.client.together.block import AsyncTogether
from grail.client.wallet import AsyncWallet
from grail.display import format_amount
from grail.errors import GrailError
from grail.page.api import formatting
from grail.page.api.actions import (
    CalleeEffects,
    SavedPreview,
    find_preview,
    list_api_callees,
    report_unaccepted_risks,
    save_preview,
)
from grail.page.api.apps import Coin, to_api_coin
from grail.page.api.balance_rows import iter_amount_rows, make_reader
from grail.page.api.together_steps import AnyStep, DepositStep, RemovalStep, StepAdder
from grail.page.api.values import (
    Amount,
    Change,
    Decimals,
    Event,
    Paying,
    Receipt,
    RequireUnits,
    Rows,
    Slippage,
    SlippagePercent,
    TokenName,
    Value,
    WalletName,
    open_local_wallet,
    open_payer,
    parse_decimal,
    read_slippage,
    to_api_events,
    to_api_receipt,
    to_json_value,
)
from grail.payments.balance_change import SATS
from grail.protocol.charms.stage_format import MAX_ACTIONS
from grail.user_input.basis_points import PER_WHOLE
from grail.user_input.quantities import SLIPPAGE
from grail.wallet.named_values import iter_labelled_owners
from grail.web.api import ApiCall
from grail.web.error_texts import ErrorReader


class StepsWish(Paying, kw_only=True):
    """Steps that all happen or none, in order. The wallet pays and gets only their sum.

    `at_least` has minimums of that sum in units; a negative one limits what the wallet pays.
    """

    wallet: WalletName
    steps: Annotated[list[AnyStep], Meta(min_length=1, max_length=MAX_ACTIONS)]
    at_least: dict[TokenName, Change] = {}  # noqa: RUF012 -- msgspec copies it
    slippage: Slippage | None = None
    slippage_percent: SlippagePercent = None
    require_units: RequireUnits = False


class StepsRequest(StepsWish, kw_only=True):
    """A `StepsWish`. With the `id` of its `preview`, it is held to what that preview showed.

    A step that would risk the wallet's privacy or funds is rejected, unless that preview had the
    same warning, or `accept_warnings` is true.
    """

    preview: str | None = None
    accept_warnings: bool = False


class StepEffects(Struct):
    """What one step does. The fields are those of an action's preview; `opened` has new coins."""

    app: str
    action: str
    gets: dict[str, Change]
    paid: dict[str, dict[str, Amount]]
    opened: list[Coin]
    returned: Value
    wrote: dict[str, Value]
    events: list[Event]
    called: list[CalleeEffects]


class StepsPreview(Struct):
    """What several steps would do now. `gets` is their sum, and `fee` is for the miners.

    `limits` has the worst sum that sending this preview accepts. It also accepts the `risks`. Show
    users the `warnings`.

    If the steps repeat an interrupted call that has paid, `earlier` is true, and this shows what
    that call's transaction `txid` did.
    """

    id: str
    wallet: str
    gets: dict[str, Change]
    limits: dict[str, Change]
    steps: list[StepEffects]
    fee: Amount
    rows: Rows
    decimals: Decimals
    risks: list[str]
    warnings: list[str]
    earlier: bool = False
    txid: str | None = None


class StepsReceipt(Receipt):
    """A `Receipt` with what each step did."""

    steps: list[StepEffects] = []  # noqa: RUF012 -- msgspec copies it


def _describe_step(step: ActionResult) -> StepEffects:
    return StepEffects(
        step.app,
        str(getattr(step.action, "name", step.action)),
        to_json_value(step.gets),
        to_json_value({owner: gets for owner, gets in step.paid.items() if gets}),
        list(map(to_api_coin, step.opened)),
        to_json_value(step.returned),
        to_json_value(step.wrote),
        to_api_events(step),
        list_api_callees(step),
    )


def _read_own_slippage(wish: StepsWish) -> int | None:
    """Return None without a limit: one that is stated also accepts that much price impact."""
    if wish.slippage is None and wish.slippage_percent is None:
        return None
    return read_slippage(wish.slippage, wish.slippage_percent)


async def _fill_block(
    call: ApiCall,
    wallet: AsyncWallet,
    wish: StepsWish,
    *,
    slippage: int | None,
    fee_rate: int | None,
    once: str | None = None,
) -> AsyncTogether:
    at_least = {
        token: f"{parse_decimal(units, 'at_least', signed=True)} units"
        for token, units in wish.at_least.items()
    }
    block = wallet.together(at_least=at_least, slippage=slippage, fee_rate=fee_rate, once=once)
    adder = StepAdder(call, block, wish.wallet, require_units=wish.require_units)
    await block._find_earlier_blocks()  # noqa: SLF001 -- even the first step's text may fail
    try:
        await adder.add_steps(wish.steps)
    except GrailError as error:
        block._name_earlier_payments(error)  # noqa: SLF001 -- a `with` block does this
        raise
    return block


def _identify_request(wallet: AsyncWallet, wish: StepsWish) -> object:
    return wallet.script, wish.steps, wish.at_least


def _compute_limits(
    wish: StepsWish, steps: Sequence[Preview], gets: Mapping[str, int], slippage: int
) -> dict[str, int]:
    """Return the worst sum within the slippage.

    A liquidity step leaves a small and erratic remainder, so its own amounts are the measure.
    """
    sizes = {token: abs(units) for token, units in gets.items()}
    for written, step in zip(wish.steps, steps, strict=True):
        if isinstance(written, DepositStep | RemovalStep):
            sizes |= {name: max(abs(n), sizes.get(name, 0)) for name, n in step.gets.items()}
    limits = {}
    for token, units in gets.items():
        limit = units - sizes[token] * slippage // PER_WHOLE
        limits[token] = max(limit, 0) if units > 0 else limit
    return limits


def _format_step_rows(steps: Sequence[Preview], reader: ErrorReader) -> list[tuple[str, str]]:
    zkbtc = reader.get_unit("zkBTC")
    rows = []
    for number, step in enumerate(steps, 1):
        flows = [
            f"{'takes' if units < 0 else 'gives'} {reader.format_amount(abs(units), token)}"
            for token, units in sorted(step.gets.items(), key=lambda item: item[1] > 0)
            if units
        ]
        summary = "; ".join(flows) or "takes and gives nothing"
        rows.append((f"step {number}", f"{step.app} {step.what}: {summary}"))
        for payee, payout in iter_labelled_owners(step.paid):
            rows += [(f"{payee} gets", formatting.format_holdings(payout, zkbtc))] if payout else []
        rows += formatting.format_coin_rows(step.coins, step.ended, zkbtc)
        rows += formatting.format_callee_rows(step.called, zkbtc)
    return rows


async def preview_together(call: ApiCall, body: StepsWish) -> StepsPreview:
    """What several steps in one transaction would do now. Nothing is sent."""
    return (await preview_with_step_rows(call, body))[0]


async def preview_with_step_rows(
    call: ApiCall, body: StepsWish, *, once: str | None = None
) -> tuple[StepsPreview, list[tuple[str, str]]]:
    """Return a preview, and those of its rows that are not about the wallet's own balances."""
    wallet = open_local_wallet(call.session, body.wallet)
    own_slippage = _read_own_slippage(body)
    with redirect_warnings(call.record_warning), discard_deferred_callbacks():
        block = await _fill_block(
            call, wallet, body, slippage=own_slippage, fee_rate=body.fee_rate, once=once
        )
        preview = await block.preview()
    quoted = block._get_previewed()  # noqa: SLF001 -- only this module keeps a block's preview
    slippage = SLIPPAGE if own_slippage is None else own_slippage
    limits = _compute_limits(body, preview.steps, preview.gets, slippage)
    for key, units in body.at_least.items():
        name = key if key == SATS else wallet.labels.format_token(wallet.labels.resolve_token(key))
        limits[name] = max(int(units), limits.get(name, int(units)))
    saved_preview = SavedPreview(
        _identify_request(wallet, body),
        quoted,
        tuple(call.warnings),
        body.fee_rate,
        slippage,
        limits=limits,
    )
    reader = make_reader(call, in_btc=body.in_btc)
    step_rows = _format_step_rows(preview.steps, reader)
    amount_rows = iter_amount_rows(body.wallet, preview.gets, limits, reader)
    tokens = [token for step in preview.steps for token in step.gets]
    api_preview = StepsPreview(
        save_preview(call, saved_preview),
        body.wallet,
        to_json_value(preview.gets),
        to_json_value(limits),
        list(map(_describe_step, preview.steps)),
        str(preview.fee),
        [*amount_rows, *step_rows, ("miners' fee", format_amount(preview.fee))],
        dict(wallet.labels.denominations.select(tokens).decimals),
        [] if quoted is None else list(quoted.risks),
        [],  # `add_call_report` adds the warnings
        preview.earlier,
        None if preview.txid is None else str(preview.txid),
    )
    return api_preview, step_rows


async def send_together(call: ApiCall, body: StepsRequest) -> StepsReceipt:
    """Send several steps as one transaction."""
    wallet = open_payer(call, body.wallet, body.balance_limits)
    saved = find_preview(call, body.preview, wallet.script, _identify_request(wallet, body))
    slippage = _read_own_slippage(body)
    if slippage is None and saved.slippage != SLIPPAGE:
        slippage = saved.slippage
    fee_rate = saved.fee_rate if body.fee_rate is None else body.fee_rate
    with redirect_warnings(call.record_warning), discard_deferred_callbacks():
        block = await _fill_block(
            call, wallet, body, slippage=slippage, fee_rate=fee_rate, once=call.once
        )
        if saved.call is not None:
            block._hold_to(saved.quoted, saved.limits)  # noqa: SLF001 -- see `_get_previewed`
        elif body.accept_warnings:
            block._accept_risks()  # noqa: SLF001 -- in Python, a preview does this
        with report_unaccepted_risks():
            receipt = await block.send()
    api_receipt = await to_api_receipt(wallet, receipt, in_btc=body.in_btc)
    return StepsReceipt(
        **structs.asdict(api_receipt), steps=list(map(_describe_step, receipt.steps))
    )
