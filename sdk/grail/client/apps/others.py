"""Finds the apps that an app's fields name, and the payments that wait at an app."""

from __future__ import annotations

import warnings
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache
from typing import cast

import anyio

from grail.client.apps import lookalikes, old_payments
from grail.contract import shipped_cache
from grail.contract.description import Description
from grail.contract.held import Pooled
from grail.contract.interfaces.signatures import app_fields_of, check_offers
from grail.contract.other_apps.rules import MAX_COLLECTED
from grail.draft.app_call import AppOnChain
from grail.draft.draft import CARRIER
from grail.errors import GrailError, InvalidInput
from grail.payments import block_state
from grail.payments.session import Session
from grail.protocol.charms.app import TOKEN, App, Contract
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.wallet.coins import Coin
from grail.wallet.named_values import Gets


def named_apps(
    session: Session, description: Description, fields: Sequence[int]
) -> dict[int, Contract]:
    """Return the apps that a pool's fields name, by the field's number, if they are known."""
    names = [name for name, _ in description.coins[0].fields]
    tokens = {at: session.ledger.token(fields[at]) for at in map(names.index, description.apps)}
    return {at: token.contract for at, token in tokens.items() if token is not None}


def app_values(session: Session, description: Description, fields: Sequence[int]) -> list[Contract]:
    """Return the apps that are the values of a pool's fields now, if they are known."""
    tokens = (session.ledger.token(fields[at]) for at in description.amounts.app_fields)
    return [token.contract for token in tokens if token is not None]


def contracts_of(app: AppOnChain) -> Iterator[Contract]:
    """Yield the contracts of the tokens and apps that an app's fields name, at all depths."""
    yield from (token.contract for token in map(app.tokens.get, app.pool_fields) if token)
    for other in app.peers.values():
        yield from contracts_of(other)


def stored(session: Session, contract: Contract) -> Description | None:
    """Return an app's description, if this machine has it."""
    return described(session, contract.vk)


def described(session: Session, vk: bytes) -> Description | None:
    """Return the description for a vk, if this machine has it."""
    about, bundle = session.known_apps.description(vk), session.ledger.bundles.get(vk)
    if about is None or bundle is None:
        return None
    return shipped_cache.read(about, bundle.serialize())


def warn_of_open_payments(
    session: Session, app: Contract, description: Description | None = None
) -> None:
    """Warn if an app is one of 0.6.0 whose callers can be robbed."""

    @cache
    def known(vk: bytes) -> Description | None:
        return description if description and vk == app.vk else described(session, vk)

    with suppress(GrailError):  # a call reports a damaged description
        name = session.labels.show(app.token)
        old_payments.warn_of_open_payments(session.ledger, name, app, known)


async def fetch(
    session: Session, contract: Contract, *, or_bundle: bool = False
) -> Description | None:
    """Return an app's description, from a host if need be. None if it has none.

    With `or_bundle`, a missing bundle is fetched too. Raises `Unavailable` if no host has it.
    """
    hosts = session.ranked(session.context().roster.keys)
    if or_bundle and contract.vk not in session.ledger.bundles:
        for found in await session.known_apps.fetch_bundles([contract.vk], hosts):
            session.ledger.learn(found)
        await session.refresh()
    bundle = session.ledger.bundles.get(contract.vk)
    if bundle is None or bundle.about is None:
        return None
    if session.known_apps.description(contract.vk) is None:
        await session.known_apps.fetch_description(bundle, hosts)
    for script in session.known_apps.owners(contract.vk):
        session.ledger.meet(script)
    return await anyio.to_thread.run_sync(stored, session, contract)


async def check_deploy(session: Session, app: Description, given: Mapping[str, int]) -> None:
    """Raise `InvalidInput` unless each app field gets a deployed app of the field's class.

    Gives the warnings that the new app's users will get when they open it.
    """
    if not app.apps:
        return
    await session.refresh()
    peers, fields = dict[int, Contract](), [name for name, _ in app.coins[0].fields]
    for name, expected in app.apps.items():
        token = session.ledger.token(given[name])
        found = None if token is None else await fetch(session, token.contract)
        if token is None or found is None or not lookalikes.is_of_class(found, app, name):
            other = "another version of " * (found is not None and found.name == expected)
            got = "no app of this network" if found is None else f"an app of {other}{found.name}"
            raise InvalidInput(
                f"{app.name}.{name}: got {got}, expected an app of the class {expected}",
                hint="give an app that was deployed from the unchanged class",
            )
        peers[fields.index(name)] = token.contract
    new = AppOnChain(app, Contract(bytes(32), app.compiled.vk), session.context(), None, {})
    opened = await _opened(session, peers, iter(range(2 * MAX_CONTRACTS)))
    warn_of_other_rules(app.name, replace(new, peers=opened), session)


async def check_values(session: Session, app: type[Pooled], given: Mapping[str, int]) -> None:
    """Raise `InvalidInput` unless each app value of a deploy offers the actions of its type."""
    for name, declared in app_fields_of(app).items():
        if number := given.get(name):
            await session.refresh()
            token = session.ledger.token(number)
            found = token and await fetch(session, token.contract, or_bundle=True)
            shown = session.labels.show(token) if token else f"{number:064x}"
            check_offers(f"deploy: {name}", declared, shown, found.offers if found else None)
            warn_of_open_payments(session, cast(App, token).contract)


async def _opened(
    session: Session, named: Mapping[int, Contract], visits: Iterator[int]
) -> dict[int, AppOnChain]:
    """Return these apps, each with those that it names, as far as they can be opened."""
    found = {}
    for (at, contract), _ in zip(named.items(), visits, strict=False):
        with suppress(GrailError):
            if (description := await fetch(session, contract)) is not None:
                pool = next(iter(session.ledger.holders(contract.nft, 0)), None)
                app = AppOnChain(description, contract, session.context(), pool, {})
                more = named_apps(session, description, app.pool_fields) if pool else {}
                found[at] = replace(app, peers=await _opened(session, more, visits))
    return found


def warn_of_old_callees(session: Session, app: AppOnChain) -> None:
    """Give `warn_of_open_payments` for an app, and for the app values that its family has now."""
    warn_of_open_payments(session, app.contract, app.description)
    queue, values = [app], list[Contract]()
    for each in queue:
        queue += each.peers.values()
        values += app_values(session, each.description, each.pool_fields)
    for contract in dict.fromkeys(values):
        warn_of_open_payments(session, contract)


def warn_of_other_rules(name: str, app: AppOnChain, session: Session) -> None:
    """Warn if a field may name an app with other rules than those that its author compiled with."""
    for doubt in lookalikes.doubts(session, name, app):
        warnings.warn(doubt, stacklevel=2)


def as_owner(session: Session, given: object) -> bytes | None:
    """Return the address of an app, or None if `given` is no app's contract.

    Raises `InvalidInput` for an app that is not on this network, or could never use what it owns.
    """
    if not isinstance(given, Contract):
        return None
    bundle = session.ledger.bundles.get(given.vk)
    if bundle is None or not bundle.receives:
        raise InvalidInput(
            f"{session.labels.show(given.token)} cannot be an owner: it neither calls other apps "
            "nor collects payments, so what it owns would be lost",
            hint="give a wallet, or an app with an action that uses tx.call or tx.collect",
        )
    if session.ledger.token(given.token.fe) is None:
        raise InvalidInput(
            "got an app of another network as an owner, or one whose deployment was undone: what "
            "it owns would be lost",
            hint="give an app of this network: net.app(name)",
        )
    return session.context().guard(given).script_pubkey


def in_block(session: Session, app: AppOnChain) -> AppOnChain:
    """Return an app, and the apps that it names, before other users' unconfirmed actions."""
    pool = app.pool
    assert pool is not None
    at = block_state.in_block(session, app.contract.nft, pool.outpoint, or_own=True)
    if at != pool.outpoint and (tx := session.ledger.ever_seen(at.txid)) is not None:
        charms = block_state.charms_at(session, at)
        pool = replace(pool, outpoint=at, output=tx.outputs[at.vout], charms=charms)
    peers = {field: in_block(session, other) for field, other in app.peers.items()}
    if (opener := app.opener) is not None:
        now = opener.app
        opener = opener._replace(app=lambda n: (found := now(n)) and in_block(session, found))
    return replace(app, pool=pool, peers=peers, opener=opener)


def _payments(session: Session, app: AppOnChain) -> list[tuple[App | None, int, Coin]]:
    """Return each payment at an app's address with its token (None for sats) and its amount."""
    found: list[tuple[App | None, int, Coin]] = []
    for coin in session.ledger.coins(app.script):
        match [*coin.charms]:
            case [] if coin.sats > CARRIER:
                found.append((None, coin.sats - CARRIER, coin))
            case [token] if token.tag == TOKEN and coin.sats <= CARRIER:
                found.append((token, coin.units(token), coin))
    return found


def to_collect(session: Session, app: AppOnChain) -> tuple[Coin, ...]:
    """Return the largest payments of each token that the operators would sign for now.

    A payment waits for a block if its unconfirmed ancestors would make the app's chain long.
    """
    ledger, most = session.ledger, session.configuration.places(1)
    chain = ledger.unconfirmed_below([app.pool.outpoint] if app.pool else [])
    by_token: dict[App | None, list[Coin]] = defaultdict(list)
    for token, _, coin in sorted(_payments(session, app), key=lambda each: -each[1]):
        if len(by_token[token]) == MAX_COLLECTED:
            continue
        joined = chain | ledger.unconfirmed_below([coin.outpoint])
        if len(joined) <= most and coin.spendable(app.context.height, unconfirmed=False):
            by_token[token].append(coin)
            chain = joined
    return tuple(coin for coins in by_token.values() for coin in coins)


def waiting(session: Session, app: AppOnChain) -> Gets:
    """Return the sum of the payments that wait at an app, by the name of their token."""
    total: Counter[str] = Counter()
    for token, amount, _ in _payments(session, app):
        total["sats" if token is None else app.shown(token)] += amount
    return Gets(dict(sorted(total.items())), session.labels)
