"""Reads what each app did from a transaction itself, such as one that somebody else has sent."""

from __future__ import annotations

from typing import Any

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.find_app import find_app
from grail.client.chain.maps.index import load_trees_before_stage
from grail.contract.app_class.any_token.amounts import Other, TokenPosition
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.contract.datatypes.maps.journal import EventShape, MapShape, Numbers
from grail.contract.execution.debug.circuit_records import ESCROW
from grail.contract.execution.debug.recorded import CoinNumbers, Effects, Recorded
from grail.draft.draft import CARRIER
from grail.payments.call_tags import get_lock_height
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, Contract, script_fe
from grail.protocol.charms.fact_list import OWN
from grail.protocol.charms.stages import TxStage
from grail.protocol.charms.state import element
from grail.wallet.coins import Coin
from grail.wallet.tx_stages import list_made_coins, list_spent_coins


async def read_calls_in_stage(session: Session, stage: TxStage) -> list[Recorded]:
    """Return the calls of a valid stage. Raises `Unavailable` if a description is missing."""
    return [
        _reconstruct_call(await find_app(session, contract), name, stage)
        for contract, name in list_actions_in_stage(session, stage)
    ]


def list_actions_in_stage(session: Session, stage: TxStage) -> list[tuple[Contract, str]]:
    """Return the apps with a description that act in a stage, each with its action."""
    actions = []
    for contract, number in stage.actions.items():
        bundle = session.ledger.bundles.get(contract.vk)
        if bundle is not None and bundle.about and number in bundle.actions:
            actions.append((contract, bundle.actions[number].name.partition(".")[0]))
    return actions


def _reconstruct_call(app: AsyncDeployedApp, name: str, stage: TxStage) -> Recorded:
    session = app.session
    description = app.description
    contract = app.contract
    spent = list_spent_coins(stage)
    public_inputs = stage.spell.inputs(contract)
    nft = contract.nft
    outputs = list_made_coins(stage)

    def decode_state(coin: Coin) -> tuple[int, Numbers]:
        stored: Any = coin.charms[nft]
        coin_class = description.coins[stored[0]]
        types = (type_ for _, type_ in coin_class.fields)
        return stored[0], join_field_pieces(coin_class.means, map(element, types, stored[1:]))

    app_inputs, app_outputs = (
        sorted(
            (coin for coin in coins if nft in coin.charms),
            key=lambda c: decode_state(c)[0],
        )
        for coins in (spent, outputs)
    )
    main_fields = decode_state(app_outputs[0])[1]
    chain = app.get_chain_state()
    tokens = [chain.token(ref, main_fields) for ref in (OWN, *description.tokens)]

    def list_holdings(coin: Coin) -> Numbers:
        return *(coin.units(token) if token else 0 for token in tokens), coin.sats - CARRIER

    def find_other_tokens(coin: Coin) -> dict[int, int]:
        return {t.fe: coin.units(t) for t in coin.charms if t.tag == TOKEN and t not in tokens}

    def encode_guarded_coin(coin: Coin) -> CoinNumbers:
        kind, fields = decode_state(coin)
        return (
            kind,
            fields,
            description.amounts.build_holds(
                (kind, fields, list_holdings(coin)), find_other_tokens(coin)
            ),
        )

    def list_paid_amounts(coin: Coin) -> list[tuple[TokenPosition, int]]:
        return [
            *enumerate(list_holdings(coin)),
            *((Other(t), n) for t, n in find_other_tokens(coin).items()),
        ]

    def encode_escrow(terms: Numbers, coin: Coin) -> CoinNumbers:
        return ESCROW, terms, list_holdings(coin)

    entries = description.journal.read(main_fields) if description.journal else []
    writes: dict[MapShape, dict[Numbers, Numbers]] = {shape: {} for shape in description.maps}
    for shape, row in entries:
        if isinstance(shape, MapShape):
            writes[shape][row[: len(shape.keys)]] = row[len(shape.keys) :]
    trees = load_trees_before_stage(session, description, contract, stage.txid, stage.index)
    own_token_totals = [
        sum(coin.units(contract.token) for coin in coins) for coins in (spent, outputs)
    ]
    effects = Effects(
        [*map(encode_guarded_coin, app_inputs)],
        [*map(encode_guarded_coin, app_outputs)],
        [
            (encode_escrow(r.terms, spent[r.input]), encode_escrow(r.terms, outputs[r.output]))
            for r in public_inputs.rows
        ],
        [
            (script_fe(outputs[vout].output.script), place, units)
            for vout in public_inputs.pays
            for place, units in list_paid_amounts(outputs[vout])
            if units
        ],
        own_token_totals[1] - own_token_totals[0],
        [{key: tree.entries.get(key) for key in writes[tree.shape]} for tree in trees],
        [*writes.values()],
        [(shape, row) for shape, row in entries if isinstance(shape, EventShape)],
    )
    signer = spent[public_inputs.signers[0]] if public_inputs.signers else None
    sender = 0 if signer is None else script_fe(signer.output.script)
    details: Any = {"description": description, "effects": effects, "app": contract}
    return Recorded(name, None, {}, [], get_lock_height(stage.tx), sender, (0, 0), **details)
