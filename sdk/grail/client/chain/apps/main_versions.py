"""Walks through the versions of an app's main UTXO. A transaction makes one in each stage."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import dropwhile

from grail.bitcoin.tx import Tx
from grail.client.chain.app_reader import AppReader
from grail.client.chain.maps.index import load_trees_before_stage
from grail.draft.app_call import AppOnChain
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.protocol.charms.stages import TxStage
from grail.protocol.charms.state import kind_of
from grail.types import Txid
from grail.wallet.coins import Coin
from grail.wallet.ledger import Ledger
from grail.wallet.tx_stages import list_accepted_stages


@dataclass(frozen=True, slots=True)
class MainVersion:
    """An app's main UTXO as a stage leaves it: after an action, or after another app's read."""

    contract: Contract
    stage: TxStage
    coin: Coin

    @property
    def txid(self) -> Txid:
        """The id of the real transaction."""
        return self.stage.txid

    @property
    def is_passed(self) -> bool:
        """Whether a later stage spends it. Its outpoint is then on no chain."""
        return self.coin.outpoint.txid != self.txid


def find_main_version(stage: TxStage, contract: Contract) -> MainVersion | None:
    """Return the main UTXO that a stage makes, or None if the stage does not use the app."""
    nft = contract.nft
    for index, charms in enumerate(stage.spell.outs):
        if kind_of(charms.get(nft)) == 0:
            coin = Coin(stage.outpoints[index], stage.tx.outputs[index], charms)
            return MainVersion(contract, stage, coin)
    return None


def list_main_versions(ledger: Ledger, tx: Tx, contract: Contract) -> list[MainVersion]:
    """Return the versions that a transaction makes, in order. An incorrect one makes none."""
    versions = (find_main_version(stage, contract) for stage in list_accepted_stages(ledger, tx))
    return [version for version in versions if version is not None]


def load_main_version(
    ledger: Ledger, contract: Contract, txid: Txid, stage: int
) -> MainVersion | None:
    """Return the version that a stage has made, such as that of a history's row."""
    tx = ledger.get_seen_tx(txid)
    stages = () if tx is None else list_accepted_stages(ledger, tx)
    return find_main_version(stages[stage], contract) if stage < len(stages) else None


def iter_main_versions(app: AppReader) -> Iterator[MainVersion]:
    """Yield the main UTXO's present version, and then each earlier one, back to the deploy."""
    main_utxo = app.get_chain_state().pool
    assert main_utxo is not None
    return _iter_versions_from(app.session.ledger, app.contract, main_utxo.outpoint.txid)


def iter_earlier_versions(ledger: Ledger, version: MainVersion) -> Iterator[MainVersion]:
    """Yield the versions before this one, the newest first. In a first stage, it may be unsent."""
    if version.stage.index == 0:
        return _iter_versions_from(ledger, version.contract, _find_previous_txid(version))
    return dropwhile(
        lambda other: other.txid == version.txid and other.stage.index >= version.stage.index,
        _iter_versions_from(ledger, version.contract, version.txid),
    )


def _iter_versions_from(
    ledger: Ledger, contract: Contract, txid: Txid | None
) -> Iterator[MainVersion]:
    while txid is not None and (tx := ledger.get_seen_tx(txid)) is not None:
        versions = list_main_versions(ledger, tx, contract)
        yield from reversed(versions)
        txid = _find_previous_txid(versions[0]) if versions else None


def _find_previous_txid(version: MainVersion) -> Txid | None:
    """Return the txid of the main UTXO that a version's stage spends, or None for a deploy."""
    nft = version.contract.nft
    inputs = zip(version.stage.tx.inputs, version.stage.prevouts, strict=True)
    spent = (txin for txin, coin in inputs if kind_of(coin.charms.get(nft)) == 0)
    return next((txin.outpoint.txid for txin in spent), None)


def rewind_app(session: Session, app: AppOnChain, version: MainVersion) -> AppOnChain:
    """Return an app with this version of its main UTXO, and with the maps of that time."""
    assert app.pool is not None
    coin = version.coin
    main_utxo = replace(app.pool, outpoint=coin.outpoint, output=coin.output, charms=coin.charms)
    if not version.is_passed:
        return replace(app, pool=main_utxo)
    next_stage = version.stage.index + 1
    return replace(
        app,
        pool=main_utxo,
        trees_at=lambda _: load_trees_before_stage(
            session, app.description, app.contract, version.txid, next_stage
        ),
    )
