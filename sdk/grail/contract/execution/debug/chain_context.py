"""Reads the apps that an app's fields name from a chain, for a run as plain Python.

`chain` is always a `grail.draft.app_call.AppOnChain`, which belongs to a later layer.
"""

from __future__ import annotations

from typing import Any

from grail.contract.app_class.utxo_classes import CARRIER
from grail.contract.datatypes.abi.composites import ForeignCoinType
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.contract.execution.plain.around import (
    CallContext,
    PendingPayments,
    ReplayResolver,
    ResolvedApp,
    add_pending_payment,
)
from grail.contract.execution.plain.coins import Coin
from grail.protocol.charms.app import TOKEN, fe, script_fe
from grail.protocol.charms.fact_list import OWN
from grail.protocol.charms.state import element


def read_call_context(
    chain: Any, app: Any, resolver: ReplayResolver, *, has_maps: bool
) -> CallContext:
    """Return the call context for a `PlainApp`. Without `has_maps`, other apps' maps are empty."""
    apps = {}
    for field_index, other in chain.peers.items():
        field, _ = chain.description.main_utxo.fields[field_index]
        plain = app.others[field]
        main_utxo = read_main_utxo(other, plain)
        trees = other.trees_at(other.pool) if has_maps else ()
        maps = [{**tree.entries} for tree in trees] or [{} for _ in plain.maps]
        scope = other.contract.fe, fe(other.context.network.id)
        context = read_call_context(other, plain, resolver, has_maps=has_maps)
        apps[field] = ResolvedApp(plain, main_utxo, maps, scope, context)
    pending_payments: PendingPayments = {}
    for coin in chain.waiting:
        amounts = [(token.fe, coin.units(token)) for token in coin.charms]
        pending_payments = add_pending_payment(
            pending_payments, *(amounts[0] if amounts else (0, coin.sats - CARRIER))
        )
    return CallContext(
        chain.contract.token.fe, script_fe(chain.script), pending_payments, apps, resolver
    )


def read_main_utxo(chain: Any, app: Any) -> Coin:
    """Return an app's main UTXO for a `PlainApp`, which lacks the journal's fields."""
    main_utxo = to_plain_coin(chain, chain.pool)
    return main_utxo._replace(fields=main_utxo.fields[: len(app.main_kind.names)])


def read_foreign_coin(chain: Any, type_: ForeignCoinType, coin: Any) -> Coin:
    """Return the numbers of another app's coin."""
    names = [name for name, _ in chain.description.main_utxo.fields]
    return to_plain_coin(chain.peers[names.index(type_.field)], coin)


def to_plain_coin(chain: Any, coin: Any) -> Coin:
    """Return the numbers of one of an app's own coins."""
    kind, *stored_values = coin.charms[chain.contract.nft]
    coin_class = chain.description.coins[kind]
    fields = join_field_pieces(
        coin_class.means, map(element, (type_ for _, type_ in coin_class.fields), stored_values)
    )
    tokens = list(map(chain.token, (OWN, *chain.description.tokens)))
    units = (coin.units(token) if token else 0 for token in tokens)
    plain_coin = Coin(kind, fields, (*units, coin.sats - CARRIER))
    other_balances = {
        t.fe: coin.units(t) for t in coin.charms if t.tag == TOKEN and t not in tokens
    }
    return plain_coin._replace(
        holds=chain.description.amounts.build_holds(plain_coin, other_balances)
    )
