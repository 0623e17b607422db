"""Reads the apps that an app's fields name from a chain, for a run as plain Python.

`chain` is always a `grail.draft.app_call.AppOnChain`, which belongs to a later layer.
"""

from __future__ import annotations

from typing import Any

from grail.contract.abi.composites import ForeignCoin
from grail.contract.bytes32.halves import whole_fields
from grail.contract.held import CARRIER
from grail.contract.plain.around import Around, Found, Met, Waiting, with_payment
from grail.contract.plain.coins import Coin
from grail.protocol.charms.app import TOKEN, fe, script_fe
from grail.protocol.charms.fact_list import OWN
from grail.protocol.charms.state import element


def around_of(chain: Any, app: Any, met: Met, *, has_maps: bool) -> Around:
    """Return what a call of the `PlainApp` finds. Without `has_maps`, others' maps are empty."""
    apps = {}
    for at, other in chain.peers.items():
        field, _ = chain.description.coins[0].fields[at]
        plain, pool = app.others[field], _numbers(other, other.pool)
        pool = pool._replace(fields=pool.fields[: len(plain.kinds[0].names)])  # without the journal
        trees = other.trees_at(other.pool) if has_maps else ()
        maps = [{**tree.entries} for tree in trees] or [{} for _ in plain.maps]
        scope = other.contract.fe, fe(other.context.network.id)
        around = around_of(other, plain, met, has_maps=has_maps)
        apps[field] = Found(plain, pool, maps, scope, around)
    waiting: Waiting = {}
    for coin in chain.waiting:
        paid = [(token.fe, coin.units(token)) for token in coin.charms]
        waiting = with_payment(waiting, *(paid[0] if paid else (0, coin.sats - CARRIER)))
    return Around(chain.contract.token.fe, script_fe(chain.script), waiting, apps, met)


def foreign_coin(chain: Any, type_: ForeignCoin, coin: Any) -> Coin:
    """Return the numbers of another app's coin."""
    names = [name for name, _ in chain.description.coins[0].fields]
    return _numbers(chain.peers[names.index(type_.field)], coin)


def _numbers(chain: Any, coin: Any) -> Coin:
    kind, *stored = coin.charms[chain.contract.nft]
    held = chain.description.coins[kind]
    fields = whole_fields(held.means, map(element, (type_ for _, type_ in held.fields), stored))
    tokens = [*map(chain.token, (OWN, *chain.description.tokens))]
    units = (coin.units(token) if token else 0 for token in tokens)
    found = Coin(kind, fields, (*units, coin.sats - CARRIER))
    others = {t.fe: coin.units(t) for t in coin.charms if t.tag == TOKEN and t not in tokens}
    return found._replace(holds=chain.description.amounts.holding(found, others))
