"""Deploys the minters of an app's own tokens, and checks those of an app that others deployed.

A minter must know its app's address, which comes from the first input of the app's deploy. So the
wallet first makes that coin, then deploys the minters without it, and then the app. Money goes
only into the last transaction: an interruption before it costs nothing but fees.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from grail.client.app_arguments import Arguments
from grail.client.apps.lookalikes import foreign_tokens
from grail.contract.description import Description
from grail.contract.own_tokens.fields import own_tokens_in
from grail.draft.app_call import AppOnChain
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER, Draft, Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import ChainFull, InvalidInput, Unavailable
from grail.payments.hints import ROOM_HINT
from grail.payments.operation import Coins, Operation
from grail.payments.send import Payer, send
from grail.types import OutPoint

Build = Callable[[Purse], Assembled]


def with_ids(arguments: Arguments, ids: Mapping[str, int]) -> Arguments:
    """Return a deploy's arguments with the numbers of the own tokens."""
    return replace(arguments, private={**arguments.private, **ids})


async def make_origin(
    wallet: Payer, app: Description, *, fee_limit: int | None, fee_rate: int | None
) -> OutPoint:
    """Make the coin from which an app will get its id."""

    def build(purse: Purse) -> Assembled:
        draft = Draft(wallet.session.context())
        draft.pay(purse.keep_at, CARRIER)
        draft.fund(purse)
        return draft.assemble()

    what, most = f"{app.name} preparation", FeeLimit(fee_limit)
    operation = Operation(what, [app.compiled.vk], build, most, coins=Coins.UNCONFIRMED)
    return OutPoint((await send(wallet, operation, once=None, fee_rate=fee_rate)).txid, 0)


def sparing(origin: OutPoint, build: Build) -> Build:
    """Return a builder that leaves a coin unspent."""
    return lambda purse: build(
        replace(purse, coins=[coin for coin in purse.coins if coin.outpoint != origin])
    )


def beginning_with(origin: OutPoint, build: Build) -> Build:
    """Return a builder whose deploy has a coin as its first input. That raises `Unavailable`."""

    def built(purse: Purse) -> Assembled:
        for coin in purse.coins:
            if coin.outpoint == origin:
                return build(replace(purse, origin=coin))
        raise Unavailable(
            f"another call has spent {origin}, which was to give the app its id",
            hint="only fees were paid: deploy the app again",
        )

    return built


def check(name: str, app: AppOnChain) -> None:
    """Raise `InvalidInput` unless only the app can mint its own tokens, and so for its callees.

    Raises `ChainFull` while a minter's deploy is unconfirmed, since its sender could replace it.
    """
    for fault in foreign_tokens(name, app):
        raise InvalidInput(
            f"{fault}: nothing was paid",
            hint="do not use this app: no honest wallet has deployed it",
        )
    for minter in _minters(app):
        if minter.pool and not minter.pool.spendable(app.context.height, unconfirmed=False):
            raise ChainFull(
                f"{name} was deployed a moment ago, and no block has it yet", hint=ROOM_HINT
            )


def _minters(app: AppOnChain) -> Iterator[AppOnChain]:
    fields, own = app.description.coins[0].fields, own_tokens_in(app.description.apps)
    for at, other in app.peers.items():
        yield from [other] if fields[at][0] in own else _minters(other)
