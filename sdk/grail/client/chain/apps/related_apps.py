"""Finds the apps that an app's fields name, and the payments that wait at an app."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import cast

import anyio

from grail.calls.user_warnings import warn, warn_once
from grail.client.chain.apps import lookalikes
from grail.client.guards import old_payments
from grail.contract import shipped_cache
from grail.contract.app_class.interfaces.signatures import check_app_offers, get_app_value_fields
from grail.contract.app_class.other_apps.rules import MAX_COLLECTED
from grail.contract.app_class.utxo_classes import MainUtxo, get_app_fields
from grail.contract.compiled.description import Description
from grail.draft.app_call import AppOnChain
from grail.draft.draft import CARRIER
from grail.errors import GrailError, InvalidInput
from grail.payments import block_state
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, App, Contract
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.types import OutPoint
from grail.wallet.coins import Coin
from grail.wallet.named_values import Gets


def find_peer_contracts(
    session: Session, description: Description, fields: Sequence[int]
) -> dict[int, Contract]:
    """Return the known apps that a main UTXO's fields name, by the field's index."""
    names = [name for name, _ in description.main_utxo.fields]
    tokens = {
        index: session.ledger.find_token(fields[index])
        for index in map(names.index, description.apps)
    }
    return {index: token.contract for index, token in tokens.items() if token is not None}


def find_app_values(
    session: Session, description: Description, fields: Sequence[int]
) -> list[Contract]:
    """Return the known apps that are now the values of a main UTXO's fields."""
    tokens = (session.ledger.find_token(fields[index]) for index in description.amounts.app_fields)
    return [token.contract for token in tokens if token is not None]


def iter_related_contracts(app: AppOnChain) -> Iterator[Contract]:
    """Yield the contracts of the tokens and apps that an app's fields name, at all depths."""
    yield from (token.contract for token in map(app.tokens.get, app.pool_fields) if token)
    for peer in app.peers.values():
        yield from iter_related_contracts(peer)


def load_description(session: Session, contract: Contract) -> Description | None:
    """Return an app's description, if this machine has it."""
    return load_description_by_vk(session, contract.vk)


def load_description_by_vk(session: Session, vk: bytes) -> Description | None:
    """Return the description for a vk, if this machine has it."""
    raw = session.known_apps.get_description(vk)
    bundle = session.ledger.bundles.get(vk)
    if raw is None or bundle is None:
        return None
    return shipped_cache.parse_description(raw, bundle.serialize())


def warn_of_unconstrained_payments(
    session: Session, app: Contract, description: Description | None = None
) -> None:
    """Warn if an app is one of 0.6.0 whose callers can be robbed."""
    if defect := _explain_unconstrained_payments(session, app, description):
        warn(old_payments.OpenPaymentWarning(defect))


def _explain_unconstrained_payments(
    session: Session, app: Contract, description: Description | None = None
) -> str:
    @cache
    def get_description(vk: bytes) -> Description | None:
        return description if description and vk == app.vk else load_description_by_vk(session, vk)

    with suppress(GrailError):  # a call reports a damaged description
        name = session.labels.format_token(app.token)
        return old_payments.explain_unconstrained_payments(
            session.ledger, name, app, get_description
        )
    return ""


async def fetch_description(
    session: Session, contract: Contract, *, with_bundle: bool = False
) -> Description | None:
    """Return an app's description, from a host if need be. None if it has none.

    With `with_bundle`, a missing bundle is fetched too. Raises `Unavailable` if no host has it.
    """
    hosts = session.open_transport(session.context().roster.keys)
    if with_bundle and contract.vk not in session.ledger.bundles:
        for fetched_bundle in await session.known_apps.fetch_bundles([contract.vk], hosts):
            session.ledger.add_bundle(fetched_bundle)
        session.known_apps.check_answered(contract.vk, hosts)
        await session.refresh()
    bundle = session.ledger.bundles.get(contract.vk)
    if bundle is None or bundle.about is None:
        return None
    if session.known_apps.get_description(contract.vk) is None:
        await session.known_apps.fetch_description(bundle, hosts)
    for script in session.known_apps.owners(contract.vk):
        session.ledger.add_owner_script(script)
    return await anyio.to_thread.run_sync(load_description, session, contract)


async def check_app_field_classes(
    session: Session, app_class: type[MainUtxo], app: Description, arguments: Mapping[str, int]
) -> None:
    """Raise `InvalidInput` unless each app field gets a deployed app of the field's class.

    Gives the warnings that the new app's users will get when they open it.
    """
    from grail.contract.app_class.old_swaps import suggest_partial_swaps  # loads the compiler

    if not app.apps:
        return
    await session.refresh()
    peers = dict[int, Contract]()
    fields = [name for name, _ in app.main_utxo.fields]
    for name, expected in app.apps.items():
        token = session.ledger.find_token(arguments[name])
        description = None if token is None else await fetch_description(session, token.contract)
        if (
            token is None
            or description is None
            or not lookalikes.matches_field_class(description, app, name)
        ):
            prefix = "another version of " * (
                description is not None and description.name == expected
            )
            actual = (
                "no app of this network"
                if description is None
                else f"an app of {prefix}{description.name}"
            )
            field_class = get_app_fields(app_class)[name]
            upgrade_step = suggest_partial_swaps([field_class]) if prefix else ""
            raise InvalidInput(
                f"{app.name}.{name}: got {actual}, expected an app of the class {expected}",
                hint=f"{upgrade_step}pass an app that was deployed from the unchanged class",
            )
        peers[fields.index(name)] = token.contract
    new_app = AppOnChain(app, Contract(bytes(32), app.compiled.vk), session.context(), None, {})
    opened_peers = await _open_peers(session, peers, iter(range(2 * MAX_CONTRACTS)))
    warn_of_lookalikes(app.name, replace(new_app, peers=opened_peers), session)


async def check_app_value_interfaces(
    session: Session, app: type[MainUtxo], arguments: Mapping[str, int]
) -> None:
    """Raise `InvalidInput` unless each app value of a deploy offers the actions of its type."""
    for name, interface in get_app_value_fields(app).items():
        if number := arguments.get(name):
            await session.refresh()
            token = session.ledger.find_token(number)
            description = token and await fetch_description(
                session, token.contract, with_bundle=True
            )
            label = session.labels.format_token(token) if token else f"{number:064x}"
            check_app_offers(
                f"deploy: {name}", interface, label, description.offers if description else None
            )
            warn_of_unconstrained_payments(session, cast(App, token).contract)


async def _open_peers(
    session: Session, contracts: Mapping[int, Contract], visits: Iterator[int]
) -> dict[int, AppOnChain]:
    """Return these apps, each with those that it names, as far as they can be opened."""
    peers = {}
    for (field_index, contract), _ in zip(contracts.items(), visits, strict=False):
        with suppress(GrailError):
            if (description := await fetch_description(session, contract)) is not None:
                main_utxo = next(iter(session.ledger.holders(contract.nft, 0)), None)
                app = AppOnChain(description, contract, session.context(), main_utxo, {})
                nested_contracts = (
                    find_peer_contracts(session, description, app.pool_fields) if main_utxo else {}
                )
                peers[field_index] = replace(
                    app, peers=await _open_peers(session, nested_contracts, visits)
                )
    return peers


def warn_of_old_callees(session: Session, app: AppOnChain) -> None:
    """Warn of 0.6.0's unconstrained payments in an app, and in its family's app values."""
    for defect in explain_old_callees(session, app):
        warn(old_payments.OpenPaymentWarning(defect))


def explain_old_callees(session: Session, app: AppOnChain) -> list[str]:
    """Return the texts of `warn_of_old_callees`."""
    defects = [_explain_unconstrained_payments(session, app.contract, app.description)]
    queue = [app]
    values = list[Contract]()
    for member in queue:
        queue += member.peers.values()
        values += find_app_values(session, member.description, member.pool_fields)
    defects += (_explain_unconstrained_payments(session, value) for value in dict.fromkeys(values))
    return list(filter(None, defects))


def warn_of_lookalikes(name: str, app: AppOnChain, session: Session) -> None:
    """Warn if a field may name an app with other rules than those that its author compiled with."""
    for message in lookalikes.iter_lookalike_warnings(session, name, app):
        warn_once(UserWarning(message), stacklevel=2)


def get_app_owner_script(session: Session, owner: object) -> bytes | None:
    """Return the script of an app, or None if `owner` is not an app's contract.

    Raises `InvalidInput` for an app that is not on this network, or could never use what it owns.
    """
    if not isinstance(owner, Contract):
        return None
    bundle = session.ledger.bundles.get(owner.vk)
    if bundle is None or not bundle.receives:
        raise InvalidInput(
            f"{session.labels.format_token(owner.token)} cannot be an owner: "
            "it neither calls other apps "
            "nor collects payments, so what it owns would be lost",
            hint="pass a wallet, or an app with an action that uses tx.call or tx.collect",
        )
    if session.ledger.find_token(owner.token.fe) is None:
        raise InvalidInput(
            "got an app of another network as an owner, or one whose deployment was undone: what "
            "it owns would be lost",
            hint="pass an app of this network: net.app(name)",
        )
    return session.context().get_guarded_address(owner).script_pubkey


def rewind_to_confirmed(session: Session, app: AppOnChain) -> AppOnChain:
    """Return an app, and the apps that it names, before other users' unconfirmed actions."""
    main_utxo = app.pool
    assert main_utxo is not None
    outpoint = block_state.in_block(session, app.contract.nft, main_utxo.outpoint, or_own=True)
    if (
        outpoint != main_utxo.outpoint
        and (tx := session.ledger.get_seen_tx(outpoint.txid)) is not None
    ):
        charms = block_state.get_output_charms(session, outpoint)
        main_utxo = replace(
            main_utxo, outpoint=outpoint, output=tx.outputs[outpoint.vout], charms=charms
        )
    peers = {field: rewind_to_confirmed(session, peer) for field, peer in app.peers.items()}
    if (opener := app.opener) is not None:
        open_current = opener.app
        opener = opener._replace(
            app=lambda n: (current := open_current(n)) and rewind_to_confirmed(session, current)
        )
    return replace(app, pool=main_utxo, peers=peers, opener=opener)


def list_waiting_payments(session: Session, app: AppOnChain) -> list[tuple[App | None, int, Coin]]:
    """Return each payment at an app's address with its token (None for sats) and its amount."""
    payments: list[tuple[App | None, int, Coin]] = []
    for coin in session.ledger.list_coins(app.script):
        match [*coin.charms]:
            case [] if coin.sats > CARRIER:
                payments.append((None, coin.sats - CARRIER, coin))
            case [token] if token.tag == TOKEN and coin.sats <= CARRIER:
                payments.append((token, coin.units(token), coin))
    return payments


def select_payments_to_collect(
    session: Session, app: AppOnChain, collected: Collection[OutPoint] = ()
) -> tuple[Coin, ...]:
    """Return the largest payments of each token that the operators would sign for now.

    A payment waits for a block if its unconfirmed ancestors would make the app's chain long.
    `collected` has the payments that earlier steps of the same transaction take.
    """
    ledger = session.ledger
    max_ancestors = session.configuration.places(1)
    main_outpoints = [app.pool.outpoint] if app.pool else []
    ancestors = ledger.find_unconfirmed_sources([*main_outpoints, *collected])
    by_token: dict[App | None, list[Coin]] = defaultdict(list)
    for token, _, coin in sorted(
        list_waiting_payments(session, app), key=lambda payment: -payment[1]
    ):
        if len(by_token[token]) == MAX_COLLECTED or coin.outpoint in collected:
            continue
        combined = ancestors | ledger.find_unconfirmed_sources([coin.outpoint])
        if len(combined) <= max_ancestors and coin.is_spendable(
            app.context.height, unconfirmed=False
        ):
            by_token[token].append(coin)
            ancestors = combined
    return tuple(coin for coins in by_token.values() for coin in coins)


def sum_waiting_payments(session: Session, app: AppOnChain) -> Gets:
    """Return the sum of the payments that wait at an app, by the name of their token."""
    total: Counter[str] = Counter()
    for token, amount, _ in list_waiting_payments(session, app):
        total["sats" if token is None else app.shown(token)] += amount
    return Gets(dict(sorted(total.items())), session.labels)
