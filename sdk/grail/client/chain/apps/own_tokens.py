"""Deploys the minters of an app's own tokens, and checks those of an app that others deployed.

A minter must know its app's address, which comes from the first input of the app's deploy. So the
wallet first makes that coin, then deploys the minters without it, and then the app. Money goes
only into the last transaction: an interruption before it costs nothing but fees.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from grail.client.arguments.app_arguments import Arguments
from grail.client.chain.apps.lookalikes import find_own_token_problems
from grail.contract.compiled.description import Description
from grail.contract.datatypes.own_tokens.fields import list_own_token_fields
from grail.draft.app_call import AppOnChain
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER, Draft, Purse
from grail.draft.fee_limit import FeeLimit
from grail.errors import ChainFull, InvalidInput, Unavailable
from grail.payments.hints import WAIT_FOR_BLOCK_HINT
from grail.payments.operation import CoinPolicy, Operation
from grail.payments.send import Payer
from grail.types import OutPoint

TxBuilder = Callable[[Purse], Assembled]


def with_token_ids(arguments: Arguments, ids: Mapping[str, int]) -> Arguments:
    """Return a deploy's arguments with the numbers of the own tokens."""
    return replace(arguments, private={**arguments.private, **ids})


def plan_origin_coin(wallet: Payer, app: Description, fee_limit: int | None) -> Operation:
    """Return the operation whose first output is the coin from which an app will get its id."""

    def build(funding: Purse) -> Assembled:
        draft = Draft(wallet.session.context())
        draft.pay(funding.keep_at, CARRIER)
        draft.fund(funding)
        return draft.assemble()

    label = f"{app.name} preparation"
    max_fee = FeeLimit(fee_limit)
    return Operation(label, [app.compiled.vk], build, max_fee, coins=CoinPolicy.UNCONFIRMED)


def exclude_coin(origin: OutPoint, build: TxBuilder) -> TxBuilder:
    """Return a builder that leaves a coin unspent."""
    return lambda funding: build(
        replace(funding, coins=[coin for coin in funding.coins if coin.outpoint != origin])
    )


def pin_first_input(origin: OutPoint, build: TxBuilder) -> TxBuilder:
    """Return a builder that spends `origin` first, or raises `Unavailable` if it is spent."""

    def build_from_origin(funding: Purse) -> Assembled:
        for coin in funding.coins:
            if coin.outpoint == origin:
                return build(replace(funding, origin=coin))
        raise Unavailable(
            f"another call has spent {origin}, from which the app's id is derived",
            hint="only fees were paid: deploy the app again",
        )

    return build_from_origin


def check_minters(name: str, app: AppOnChain) -> None:
    """Raise `InvalidInput` unless only the app can mint its own tokens, and so for its callees.

    Raises `ChainFull` while a minter's deploy is unconfirmed, since its sender could replace it.
    """
    for problem in find_own_token_problems(name, app):
        raise InvalidInput(
            f"{problem}: nothing was paid",
            hint="do not use this app: it was not deployed by a standard wallet",
        )
    for minter in _iter_minters(app):
        if minter.pool and not minter.pool.is_spendable(app.context.height, unconfirmed=False):
            raise ChainFull(
                f"{name} was deployed a moment ago, and no block has it yet",
                hint=WAIT_FOR_BLOCK_HINT,
            )


def _iter_minters(app: AppOnChain) -> Iterator[AppOnChain]:
    fields = app.description.main_utxo.fields
    token_fields = list_own_token_fields(app.description.apps)
    for index, peer in app.peers.items():
        yield from [peer] if fields[index][0] in token_fields else _iter_minters(peer)
