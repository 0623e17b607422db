"""The steps of `POST together`, and how each is added to a block."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Annotated, Any

from msgspec import Meta

from grail.client.async_app import AppAction, AsyncDeployedApp, Preview
from grail.client.together.block import AsyncTogether
from grail.client.together.step_references import (
    match_reference,
    resolve_reference,
    takes_reference,
)
from grail.display import format_amount
from grail.errors import GrailError, InvalidInput
from grail.page.api.actions import parse_action
from grail.page.api.apps import open_app_for_call
from grail.page.api.liquidity import RangeInput, open_requested_pool, read_position_id
from grail.page.api.rejections import explain_rejections
from grail.page.api.values import AmountInput, Input, TokenName, parse_amount_field
from grail.user_input.quantities import keep_unit
from grail.web.api import ApiCall

AmountOrReference = (
    Annotated[
        str,
        Meta(
            max_length=400,
            description='Units, a number with its unit, or a reference such as "step1.USD".',
        ),
    ]
    | Annotated[int, Meta(ge=0, description="Units.")]
)
StepPosition = Annotated[
    AmountOrReference | None, Meta(description='A position\'s id, or "step1.returned".')
]
PoolName = Annotated[str, Meta(description="A pool's name or id.")]


class UseStep(Input, tag_field="do", tag="use"):
    """An action of an app. A number or a coin among its `arguments` may be a reference.

    "step1.USD" is what the first step gets or pays of that token, and "step1.USD+500" is 500 units
    more. "step1.returned" is its result, and "step1.opened" the coin that it opens. A reference
    follows its step if another user is faster.
    """

    app: str
    action: str
    arguments: dict[str, Any] = {}  # noqa: RUF012 -- msgspec copies it


class SwapStep(Input, tag_field="do", tag="swap"):
    """A swap in one pool: of `amount` for at least `min_out`, or for `buy` at most `max_in`.

    `get` is the output token. Only a pool of three or more tokens needs it.
    """

    pool: PoolName
    give: TokenName
    amount: AmountOrReference | None = None
    get: TokenName | None = None
    min_out: AmountInput | None = None
    buy: AmountInput | None = None
    max_in: AmountInput | None = None


class DepositStep(Input, tag_field="do", tag="add_liquidity"):
    """A deposit of at most these `amounts`, as for `liquidity/add`."""

    pool: PoolName
    amounts: Annotated[dict[TokenName, AmountOrReference], Meta(min_length=1, max_length=2)]
    prices: RangeInput = None
    position: StepPosition = None


class RemovalStep(Input, tag_field="do", tag="remove_liquidity"):
    """A removal of a `part`, as for `liquidity/remove`. Shares may be a reference."""

    pool: PoolName
    part: Annotated[str, Meta(max_length=400)]
    position: StepPosition = None


AnyStep = UseStep | SwapStep | DepositStep | RemovalStep


class StepAdder:
    """Adds a request's steps to a block. `previews` has one for each step."""

    def __init__(
        self, call: ApiCall, block: AsyncTogether, wallet_name: str, *, require_units: bool
    ) -> None:
        self._call = call
        self._block = block
        self._labels = call.session.labels
        self._wallet_name = wallet_name
        self._require_units = require_units
        self.previews: list[Preview] = []

    async def add_steps(self, steps: Sequence[AnyStep]) -> None:
        """Raises the errors of the block's methods, which then name the step."""
        for number, step in enumerate(steps, 1):
            try:
                self.previews.append(await self._add_step(step))
            except GrailError as error:
                error.args = (f"step {number}: {error.args[0]}", *error.args[1:])
                raise

    async def _add_step(self, step: AnyStep) -> Preview:
        if isinstance(step, UseStep):
            return await self._add_action(step)
        pool = await open_requested_pool(replace(self._call, path_params={"app": step.pool}))
        with explain_rejections(pool):
            if isinstance(step, SwapStep):
                return await self._add_swap(pool, step)
            read_position = self._resolve if match_reference(step.position) else read_position_id
            position = read_position(step.position)
            if isinstance(step, RemovalStep):
                is_number = step.part.isascii() and step.part.isdecimal()
                part = int(step.part) if is_number else self._resolve(step.part)
                return await self._block.remove_liquidity(pool, part, position=position)
            amounts = [self._read_amount(token, value) for token, value in step.amounts.items()]
            return await self._block.add_liquidity(
                pool, *amounts, prices=step.prices, position=position
            )

    async def _add_action(self, step: UseStep) -> Preview:
        call = replace(self._call, path_params={"app": step.app, "action": step.action})
        method = (await open_app_for_call(call)).description.methods.get(step.action)
        linked = {
            name: self._resolve(value)
            for name, value in step.arguments.items()
            if method and takes_reference(method, name) and match_reference(value)
        }
        typed = {name: value for name, value in step.arguments.items() if name not in linked}
        app, action, arguments = await parse_action(
            call, self._wallet_name, typed, require_units=self._require_units
        )
        with explain_rejections(app):
            return await self._block.use(AppAction(app, action), **arguments, **linked)

    async def _add_swap(self, pool: AsyncDeployedApp, step: SwapStep) -> Preview:
        swap = await self._block.swap(
            pool,
            step.give,
            None if step.amount is None else self._read_amount(step.give, step.amount),
            get=step.get,
            min_out=self._read_output(pool, "min_out", step.min_out),
            buy=self._read_output(pool, "buy", step.buy),
            max_in=None if step.max_in is None else self._read_amount(step.give, step.max_in),
        )
        [preview] = swap.steps
        return preview

    def _resolve(self, value: Any) -> Any:
        """Return the linked number for a reference, and any other value as it is."""
        reference = match_reference(value)
        return value if reference is None else resolve_reference(reference, self.previews)

    def _read_amount(self, token_name: str, value: str | int) -> int | str:
        """Return an amount of a token: a linked number, or a text that names the token."""
        labels = self._labels
        token = labels.resolve_token(token_name)
        name = labels.format_token(token)
        if (reference := match_reference(value)) is None:
            units = parse_amount_field(
                labels, name, value, [token], require_units=self._require_units
            )
            return format_amount(units, labels.get_denomination(token))
        if labels.get_known_app(reference["token"]) != token:
            raise InvalidInput(
                f"got {reference[0]}, expected an amount of {name}",
                hint=f"write step{reference['step']}.{name}",
            )
        return resolve_reference(reference, self.previews)

    def _read_output(
        self, pool: AsyncDeployedApp, name: str, value: str | int | None
    ) -> int | str | None:
        """Return an amount of a swap's output. The swap checks a token that the text names."""
        if value is None:
            return None
        units = parse_amount_field(
            self._labels, name, value, pool.list_amount_tokens(), require_units=self._require_units
        )
        return keep_unit(value, units)
