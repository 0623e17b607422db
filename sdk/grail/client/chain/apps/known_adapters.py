"""Finds an exchange's adapter on a chain, among those whose rules this machine has compiled.

Anybody can deploy an app with an adapter's name, so only its id counts. The file `VK.adapters`
has the adapters' vks for the exchanges with that vk, so a later program needs no class.

An exchange should have one adapter, so a wallet that sees another user's unconfirmed one waits for
a block. Machines that do not see each other in time still deploy two. New apps then get the oldest.
"""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from itertools import batched

from grail.client.adapters.arguments import choose_adapter
from grail.client.adapters.naming import AdaptedExchange, choose_adapter_name, make_unadapted_error
from grail.client.chain.apps import lookalikes, related_apps
from grail.contract.app_class.swaps import TRADE_SIGNATURE
from grail.contract.circuits.keys.key_file import has_seeded_keys
from grail.contract.compiled.adapters import get_exchange_index, looks_like_adapter
from grail.contract.compiled.description import Description
from grail.contract.compiled.description_checks.sales import list_swap_sales
from grail.draft.app_call import AppOnChain
from grail.draft.draft import CARRIER
from grail.errors import ChainFull, GrailError
from grail.payments.hints import WAIT_FOR_BLOCK_HINT
from grail.payments.session import Session
from grail.protocol.charms.app import Contract, identity_of
from grail.storage.store import APPS
from grail.wallet.coins import Coin
from grail.wallet.named_values import TokenName

_VK_BYTES = 32


def record_adapter_vk(session: Session, exchange_vk: bytes, adapter_vk: bytes) -> None:
    """Remember what the adapter's class for an exchange has compiled to."""
    if adapter_vk not in (vks := list_adapter_vks(session, exchange_vk)):
        session.store.write(_make_path(exchange_vk), b"".join([*vks, adapter_vk]))


def list_adapter_vks(session: Session, exchange_vk: bytes) -> list[bytes]:
    """Return all that `record_adapter_vk` has stored. They differ in their keys."""
    raw = session.store.read(_make_path(exchange_vk)) or b""
    return [*map(bytes, batched(raw, _VK_BYTES, strict=False))]


def _make_path(exchange_vk: bytes) -> str:
    return f"{APPS}/{exchange_vk.hex()}.adapters"


def give_name(session: Session, exchange: Contract, adapter: Contract) -> None:
    """Call an adapter `EXCHANGE.adapter` on this machine, for the places that cannot omit it."""
    labels = session.labels
    name = choose_adapter_name(labels, exchange.token)
    if name is not None and not labels.is_named_here(adapter.token):
        with suppress(GrailError):  # the adapter works without a name
            if labels.find_name_holder(name):
                labels.pass_on(name)
            labels.give(name, adapter.token)


def resolve_exchange(
    session: Session, caller: Description, iter_held_apps: Callable[[], Iterable[int]], number: int
) -> int:
    """Return what an app stores for an exchange. Raises `InvalidInput` if no adapter is known."""
    token = session.ledger.find_token(number)
    name = session.labels.format_token(token) if token else f"{number:064x}"
    needs_keys = not has_seeded_keys(caller.compiled.bundle)
    if token is not None and (exchange := related_apps.load_description(session, token.contract)):
        if TRADE_SIGNATURE in exchange.offers:
            return number
        list_swap_sales(exchange, name)
        vks = _select_known_vks(session, token.contract, has_ceremony=needs_keys)
        if adapters := _list_adapters(session, token.contract, vks):
            return choose_adapter([adapter.token.fe for adapter in adapters], iter_held_apps())
    raise make_unadapted_error(name, needs_keys=needs_keys)


def find_known_adapter(
    session: Session, exchange: Contract, *, has_ceremony: bool
) -> Contract | None:
    """As `find_adapter`, among the recorded vks with keys from a ceremony, or from the seed."""
    vks = _select_known_vks(session, exchange, has_ceremony=has_ceremony)
    return find_adapter(session, exchange, vks)


def _select_known_vks(session: Session, exchange: Contract, *, has_ceremony: bool) -> set[bytes]:
    bundles = map(session.ledger.bundles.get, list_adapter_vks(session, exchange.vk))
    return {bundle.vk for bundle in bundles if bundle and has_seeded_keys(bundle) != has_ceremony}


def find_adapter(session: Session, exchange: Contract, vks: Collection[bytes]) -> Contract | None:
    """Return the oldest usable adapter of an exchange with one of these vks.

    All wallets choose the same one, so an exchange is always the same key of a map.
    """
    return next(iter(_list_adapters(session, exchange, vks)), None)


def _list_adapters(session: Session, exchange: Contract, vks: Collection[bytes]) -> list[Contract]:
    """Return the usable adapters of an exchange with one of these vks, the oldest first."""
    ledger = session.ledger
    adapters = {
        contract.identity: contract
        for contract in ledger.list_contracts()
        if contract.vk in vks and _is_usable_adapter(session, contract, exchange)
    }
    if len(adapters) < 2:
        return list(adapters.values())

    # An app's identity comes from the first input of its deploy.
    identities = (identity_of(tx.inputs[0].outpoint) for tx in ledger.iter_newest_first())
    newest_first = [identity for identity in identities if identity in adapters]
    undated = sorted(adapters.keys() - newest_first)  # the ledger lacks their deploys
    return [adapters[identity] for identity in (*reversed(newest_first), *undated)]


def check_no_adapter_pending(session: Session, exchange: Contract, vk: bytes) -> None:
    """Before a new adapter, raise `ChainFull` if another user's is waiting for its block.

    A machine waits for only one block, whose height it keeps in the file `EXCHANGE.awaited`.
    Otherwise, anybody could stop all deploys with an adapter that never confirms.
    """
    candidates = (contract for contract in session.ledger.list_contracts() if contract.vk == vk)
    if not any(_find_adapter_utxo(session, contract, exchange) for contract in candidates):
        return

    path = f"{APPS}/{exchange.identity.hex()}.awaited"
    height = str(session.ledger.height).encode()
    if session.store.read(path) not in (None, height):
        return
    session.store.write(path, height)
    raise ChainFull(
        f"another user has just deployed the adapter of "
        f"{session.labels.format_token(exchange.token)}, and no block has it yet: nothing was paid",
        hint=WAIT_FOR_BLOCK_HINT,
    )


def _is_usable_adapter(session: Session, contract: Contract, exchange: Contract) -> bool:
    main_utxo = _find_adapter_utxo(session, contract, exchange)
    if main_utxo is None:
        return False
    # Another user could replace an unconfirmed deploy, and the app would name nothing for ever.
    is_settled = main_utxo.is_spendable(session.context().height, unconfirmed=False)
    return is_settled or session.outbox.get(main_utxo.outpoint.txid) is not None


def _find_adapter_utxo(session: Session, contract: Contract, exchange: Contract) -> Coin | None:
    """Return the main UTXO of an app with an adapter's vk, if it honestly serves this exchange."""
    main_utxos = session.ledger.holders(contract.nft, 0)
    description = related_apps.load_description(session, contract)
    if description is None or len(main_utxos) != 1:
        return None
    [main_utxo] = main_utxos
    adapter = AppOnChain(description, contract, session.context(), main_utxo, {})
    is_genuine = (
        adapter.pool_fields[get_exchange_index(description)] == exchange.token.fe
        and not any(lookalikes.find_false_identity_fields(description.name, adapter))
        and ([*main_utxo.charms], main_utxo.sats) == ([contract.nft], CARRIER)
    )
    return main_utxo if is_genuine else None


def name_adapter(session: Session, number: int) -> AdaptedExchange | None:
    """Return an adapter as users see it, or None for any other app."""
    token = session.ledger.find_token(number)
    if token is None or (exchange := find_adapted_exchange(session, token.contract)) is None:
        return None
    name = TokenName(session.labels.format_token(exchange.token), exchange.token)
    has_rules = token.contract.vk in list_adapter_vks(session, exchange.vk)
    is_verified = has_rules and _is_usable_adapter(session, token.contract, exchange)
    return AdaptedExchange.from_exchange(name, token, is_verified=is_verified)


def find_adapted_exchange(session: Session, app: Contract) -> Contract | None:
    """Return the exchange of an app that `looks_like_adapter`, or None for any other app."""
    with suppress(GrailError):  # a call reports a damaged description
        description = related_apps.load_description(session, app)
        if description is not None and looks_like_adapter(description):
            for main_utxo in session.ledger.holders(app.nft, 0):
                fields = AppOnChain(description, app, session.context(), main_utxo, {}).pool_fields
                token = session.ledger.find_token(fields[get_exchange_index(description)])
                return None if token is None else token.contract
    return None
