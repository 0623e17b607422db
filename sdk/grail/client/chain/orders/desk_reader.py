"""Reads a desk's orders from the ledger, so a restored wallet finds all of its own."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from operator import attrgetter
from typing import Any

from grail.bitcoin.tx import Tx
from grail.client.app_coins import CoinViews
from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.apps.related_apps import rewind_to_confirmed
from grail.client.chain.exchanges.markets import build_market_at
from grail.client.exchanges.market import Quotes
from grail.client.orders.reader import DeskReader
from grail.client.orders.views import STATES_BY_ACTION, PlacedOrder
from grail.draft.app_call import AppOnChain
from grail.draft.draft import CARRIER
from grail.draft.escrow import TERMS_PREFIX, Terms
from grail.errors import InvalidInput
from grail.payments.block_state import get_output_charms
from grail.payments.desk_choice import make_inverted_price_path
from grail.payments.receipt import Receipt, resolve_txid
from grail.payments.session import Session
from grail.protocol.charms.app import script_fe
from grail.types import OutPoint, Txid
from grail.wallet.names import Labels
from grail.wallet.tx_stages import list_accepted_stages


class ChainDeskReader(DeskReader):
    """The `DeskReader` of a chain, which reads a desk's orders from the ledger.

    Use it only in the session's event loop, where no refresh interleaves.
    """

    app: AsyncDeployedApp
    exchange: AsyncDeployedApp

    def __init__(self, app: AsyncDeployedApp) -> None:
        self._session = app.session
        self._escrow_terms: dict[OutPoint, Terms] = {}
        chain = _load_desk(app)
        names = [name for name, _ in app.description.main_utxo.fields]
        if (peer := chain.peers.get(names.index("exchange"))) is None:
            raise InvalidInput(
                f"{app.name} refers to an app that is not on this network", hint="do not use it"
            )
        exchange = AsyncDeployedApp(app.session, peer.description, peer.contract)
        super().__init__(app, exchange, dict(zip(names, chain.pool_fields, strict=False)))

    @property
    def labels(self) -> Labels:
        """The session's names of tokens."""
        return self._session.labels

    @property
    def height(self) -> int:
        """The height of the ledger's newest block."""
        return self._session.ledger.height

    def build_market(self, *, confirmed: bool = False) -> Quotes:
        """Return the exchange's quotes for the desk, from the ledger.

        With `confirmed`, other people's unconfirmed calls are left out.
        """
        chain = self.exchange.get_chain_state()
        if confirmed:
            chain = rewind_to_confirmed(self._session, chain)
        return build_market_at(self.exchange, chain, self.app.guarded_script)

    def is_open(self, outpoint: OutPoint) -> bool:
        """Whether the ledger still has an order's escrow as an unspent coin."""
        return self._session.ledger.get_coin(outpoint) is not None

    def iter_open(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the ledger's open orders of a wallet, or with None of all, the oldest first."""
        script = None if owner is None else self._session.resolve_payee(owner)
        chain = _load_desk(self.app)
        views = self.app.make_decoder(chain)
        holders = map(self._session.ledger.holders, chain.find_known_tokens())
        coins = {coin.outpoint: coin for token_coins in holders for coin in token_coins}
        # Checking an escrow's address would be most of a keeper's round, so it is done only once.
        terms = {at: known for at, known in self._escrow_terms.items() if at in coins}
        terms |= {
            at: new.terms
            for at, new in self.app.get_open_escrows(coins.keys() - terms.keys()).items()
        }
        self._escrow_terms = terms
        positions = self._session.ledger.find_positions({at.txid for at in terms})
        for at in sorted(terms, key=lambda at: (positions[at.txid], at.vout)):
            if script in (None, terms[at].owner_script):
                yield self._view_escrow(views, at, terms[at], coins[at].sats)

    def iter_all(self, owner: Any) -> Iterator[PlacedOrder]:
        """Yield the open and finished orders of a wallet, or with None of all, the newest first."""
        script = None if owner is None else self._session.resolve_payee(owner)
        views = self.app.make_decoder(_load_desk(self.app))
        # Anybody can publish an escrow in another's name that no action can take.
        valid = {order.handle for order in self.iter_open(owner)}
        for tx in self._session.ledger.iter_newest_first():
            for order in self._iter_orders_in(views, tx, script):
                if order.state != "open" or order.handle in valid:
                    yield order

    def find(self, order: Any) -> PlacedOrder | None:
        """Return an order from the ledger, or None if the network lacks it.

        Raises `InvalidInput` for anything that is not an order of this desk. Each form of an order
        also stands for the fee bumps of its payment.
        """
        ledger = self._session.ledger
        handle = _read_handle(order)
        first_txid = handle.txid if isinstance(handle, OutPoint) else handle
        if (tx := find_live_version(self._session, first_txid)) is None:
            txids = self._session.outbox.find_payment_versions([first_txid])
            if isinstance(order, str) and not any(map(ledger.get_seen_tx, txids)):
                raise self._make_unknown_order_error()  # it may be mistyped
            return self._find_fee_bump(order) if isinstance(order, PlacedOrder) else None
        for placed in self._iter_orders_in(self.app.make_decoder(_load_desk(self.app)), tx, None):
            if not isinstance(handle, OutPoint) or placed.handle.vout == handle.vout:
                return placed
        raise self._make_unknown_order_error()

    def is_undone(self, order: Any) -> bool:
        """Whether an order that `find` lacks certainly has no version under another id.

        A fee bump would spend the order's first input, and place an order.
        """
        if (funding := self._find_funding(order)) is None:
            return False
        # `find` has compared the terms of a `PlacedOrder`. An id or a receipt has none.
        return isinstance(order, PlacedOrder) or not self._list_orders_funded_by(funding)

    def _find_funding(self, order: Any) -> OutPoint | None:
        if isinstance(order, PlacedOrder):
            return order.funding
        if isinstance(order, Receipt) and order.flow and order.flow.spent:
            return order.flow.spent[0].outpoint
        handle = _read_handle(order)
        tx = self._session.ledger.get_seen_tx(
            handle.txid if isinstance(handle, OutPoint) else handle
        )
        return None if tx is None else tx.inputs[0].outpoint

    def _find_fee_bump(self, order: PlacedOrder) -> PlacedOrder | None:
        """Return the order with the same terms that spends the same input, if there is one."""
        get_terms = attrgetter("owner", "direction.side", "amount_in", "least", "expires")
        candidates = self._list_orders_funded_by(order.funding) if order.funding else []
        return next((each for each in candidates if get_terms(each) == get_terms(order)), None)

    def _list_orders_funded_by(self, funding: OutPoint) -> list[PlacedOrder]:
        ledger = self._session.ledger
        if (txid := ledger.get_spender(funding)) is None or (
            tx := ledger.get_seen_tx(txid)
        ) is None:
            return []
        return [*self._iter_orders_in(self.app.make_decoder(_load_desk(self.app)), tx, None)]

    def add_typed_direction(self, order: PlacedOrder) -> PlacedOrder:
        """Return the order with `is_price_inverted` read from the store.

        Only the machine that placed the order has this record.
        """
        terms = order.amount_in, order.least, order.expires
        path = make_inverted_price_path(self.app.contract, order.direction.side, terms)
        return replace(order, is_price_inverted=self._session.store.read(path) is not None)

    def _iter_orders_in(
        self, views: CoinViews, tx: Tx, owner_script: bytes | None
    ) -> Iterator[PlacedOrder]:
        for vout, note in enumerate(tx.outputs[1:]):
            # Most outputs fail this test, which is far cheaper than parsing them.
            if TERMS_PREFIX not in note.script or (owner_script or b"") not in note.script:
                continue
            terms = Terms.from_op_return(note.script)
            if terms is None or owner_script not in (None, terms.owner_script):
                continue
            output = tx.outputs[vout]
            is_for_desk = terms.find_output(self._session.context(), self.app.contract, output)
            if is_for_desk and len(terms.numbers) == 3:
                placed = self._view_escrow(views, tx.outpoint(vout), terms, output.sats)
                yield self._add_outcome(placed)

    def _view_escrow(
        self, views: CoinViews, outpoint: OutPoint, terms: Terms, sats: int
    ) -> PlacedOrder:
        height = self._session.ledger.get_confirmation_height(outpoint.txid)
        tx = self._session.ledger.get_seen_tx(outpoint.txid)
        return self._make_order(
            outpoint,
            views.owner(script_fe(terms.owner_script)),
            terms.numbers,
            get_output_charms(self._session, outpoint),
            tip=sats - CARRIER,
            take_back_at=None if height is None else height + terms.delay,
            funding=None if tx is None else tx.inputs[0].outpoint,
        )

    def _add_outcome(self, order: PlacedOrder) -> PlacedOrder:
        """Return an order with the action that has spent it, and with what that has paid."""
        ledger = self._session.ledger
        desk = self.app.contract
        if (txid := ledger.get_spender(order.handle)) is None:
            return order
        tx = ledger.get_seen_tx(txid)
        # An owner's take-back may have any spell. Only a correct one can have an action.
        for stage in list_accepted_stages(ledger, tx) if tx else ():
            number = stage.actions.get(desk)
            for row in stage.spell.inputs(desk).rows:
                if number is not None and stage.tx.inputs[row.input].outpoint == order.handle:
                    action = self.app.description.compiled.bundle.actions[number]
                    state = STATES_BY_ACTION[action.name.partition(".")[0]]
                    token_out = self.pair[1 - order.direction.side]
                    payout = stage.spell.outs[row.output].get(token_out, 0)
                    return replace(order, state=state, amount_out=payout * (state == "filled"))
        return replace(order, state="taken back")


def _read_handle(order: Any) -> OutPoint | Txid:
    """Return the outpoint of an order or of its id, or the txid of a receipt."""
    handle = getattr(order, "handle", order)
    if isinstance(handle, str) and ":" in handle:
        return OutPoint.from_text(handle)
    return handle if isinstance(handle, OutPoint) else resolve_txid(handle)


def find_live_version(session: Session, txid: Txid) -> Tx | None:
    """Return the transaction, or this machine's fee bump of it, that the network has."""
    ledger = session.ledger
    txids = [txid, *session.outbox.find_payment_versions([txid])]
    live_txid = next(filter(ledger.is_live, txids), None)
    return None if live_txid is None else ledger.get_seen_tx(live_txid)


def _load_desk(app: AsyncDeployedApp) -> AppOnChain:
    """Return the desk's state. If its deploy was undone, the error leads owners to their tokens."""
    try:
        return app.get_chain_state()
    except InvalidInput as error:
        if app.get_open_escrows():
            error.hint = (
                "its deploy was undone, but it has open orders. After an order's delay, take it "
                f'back: app = net.app("{app.contract}"); wallet.take_back(app, app.positions[0])'
            )
        raise
