"""Reads what each app did from a transaction itself, such as one that somebody else has sent."""

from __future__ import annotations

from typing import Any

from grail.bitcoin.tx import Tx
from grail.client.app_results import spent_coins
from grail.client.async_app import AsyncDeployedApp
from grail.client.find_app import find_app
from grail.client.maps.index import trees_at
from grail.contract.any_token.amounts import Other, Place
from grail.contract.bytes32.halves import whole_fields
from grail.contract.debug.of_circuit import ESCROW
from grail.contract.debug.recorded import CoinNumbers, Effects, Recorded
from grail.contract.maps.journal import EventShape, MapShape, Numbers
from grail.draft.draft import CARRIER
from grail.payments.session import Session
from grail.protocol.charms import spell
from grail.protocol.charms.app import TOKEN, Contract, script_fe
from grail.protocol.charms.fact_list import OWN
from grail.protocol.charms.state import element
from grail.types import Txid
from grail.wallet.coins import Coin


async def calls_in(session: Session, txid: Txid) -> list[Recorded]:
    """Return the calls of a valid transaction. Raises `Unavailable` if a description is missing."""
    await session.refresh()
    tx, verdict = session.ledger.ever_seen(txid), session.ledger.verdict(txid)
    if tx is None or verdict is None or verdict.refusal is not None:
        return []
    acted = spell.parse(tx) if (actions := actions_in(session, tx)) else None
    return [
        _call(await find_app(session, contract), name, tx, acted)
        for contract, name in actions
        if acted is not None
    ]


def actions_in(session: Session, tx: Tx) -> list[tuple[Contract, str]]:
    """Return the apps with a description that act in a transaction, each with its action."""
    found, acted = [], spell.readable(tx)
    for proof in acted.proofs if acted else ():
        assert acted is not None
        contract = acted.contracts[proof.contract]
        bundle = session.ledger.bundles.get(contract.vk)
        if bundle is not None and bundle.about and proof.action in bundle.actions:
            found.append((contract, bundle.actions[proof.action].name.partition(".")[0]))
    return found


def _call(app: AsyncDeployedApp, name: str, tx: Tx, acted: spell.Spell) -> Recorded:
    session, description, contract = app.session, app.description, app.contract
    spent, given, nft = spent_coins(session, tx), acted.inputs(contract), contract.nft
    made = {i: Coin(tx.outpoint(i), tx.outputs[i], held) for i, held in enumerate(acted.outs)}

    def state(coin: Coin) -> tuple[int, Numbers]:
        stored: Any = coin.charms[nft]
        held = description.coins[stored[0]]
        types = (type_ for _, type_ in held.fields)
        return stored[0], whole_fields(held.means, map(element, types, stored[1:]))

    taken, left = (
        sorted((coin for coin in coins.values() if nft in coin.charms), key=lambda c: state(c)[0])
        for coins in (spent, made)
    )
    pool, chain = state(left[0])[1], app.now()
    tokens = [chain.token(ref, pool) for ref in (OWN, *description.tokens)]

    def holds(coin: Coin) -> Numbers:
        return *(coin.units(token) if token else 0 for token in tokens), coin.sats - CARRIER

    def others(coin: Coin) -> dict[int, int]:
        return {t.fe: coin.units(t) for t in coin.charms if t.tag == TOKEN and t not in tokens}

    def guarded(coin: Coin) -> CoinNumbers:
        kind, fields = state(coin)
        return kind, fields, description.amounts.holding((kind, fields, holds(coin)), others(coin))

    def paid(coin: Coin) -> list[tuple[Place, int]]:
        return [*enumerate(holds(coin)), *((Other(t), n) for t, n in others(coin).items())]

    def escrow(terms: Numbers, coin: Coin) -> CoinNumbers:
        return ESCROW, terms, holds(coin)

    entries = description.journal.read(pool) if description.journal else []
    writes: dict[MapShape, dict[Numbers, Numbers]] = {shape: {} for shape in description.maps}
    for shape, row in entries:
        if isinstance(shape, MapShape):
            writes[shape][row[: len(shape.keys)]] = row[len(shape.keys) :]
    trees = trees_at(session, description, contract, taken[0].outpoint if taken else None)
    own = [sum(coin.units(contract.token) for coin in coins.values()) for coins in (spent, made)]
    effects = Effects(
        [*map(guarded, taken)],
        [*map(guarded, left)],
        [(escrow(r.terms, spent[r.input]), escrow(r.terms, made[r.output])) for r in given.rows],
        [
            (script_fe(made[at].output.script), place, units)
            for at in given.pays
            for place, units in paid(made[at])
            if units
        ],
        own[1] - own[0],
        [{key: tree.entries.get(key) for key in writes[tree.shape]} for tree in trees],
        [*writes.values()],
        [(shape, row) for shape, row in entries if isinstance(shape, EventShape)],
    )
    signer = spent.get(given.signers[0]) if given.signers else None
    sender = 0 if signer is None else script_fe(signer.output.script)
    about: Any = {"description": description, "effects": effects, "app": contract}
    return Recorded(name, None, {}, [], tx.locktime, sender, (0, 0), **about)
