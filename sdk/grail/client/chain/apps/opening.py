"""Opens the apps that a call reaches through an interface, and the children that it deploys.

Only a run of the caller shows which apps these are. A run cannot wait for the network, so it
raises `NotFetched` for a description that this machine lacks, and `fetch_missing_descriptions` runs
it again.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from grail.client.chain.apps import lookalikes, own_tokens, related_apps
from grail.contract.compiled.description import Description
from grail.draft.app_call import AppOnChain
from grail.draft.interfaces import Opener
from grail.errors import ChainFull, GrailError, InvalidInput, Unavailable
from grail.payments.hints import WAIT_FOR_BLOCK_HINT
from grail.payments.keys.acceptance import check_app_keys
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.spell import MAX_CONTRACTS


class NotFetched(Unavailable):
    """A call needs the description of an app, which is not on this machine yet."""

    contract: Contract


def make_opener(session: Session, make_reader: Callable[[Description, Contract], Any]) -> Opener:
    """Return the opener of a session. `make_reader` makes an `AppReader`."""

    def open_app(number: int) -> AppOnChain | None:
        token = session.ledger.find_token(number)
        if token is None or not session.ledger.holders(token.contract.nft, 0):
            return None
        if (description := _require_description(session, token.contract)) is None:
            return None
        reader = make_reader(description, token.contract)
        chain: AppOnChain = reader.get_chain_state()
        _check_app_usable(session, reader.name, chain)
        own_tokens.check_minters(reader.name, chain)
        return chain

    def open_child(factory: Description, index: int, contract: Contract) -> AppOnChain:
        description = _require_description(session, contract)
        if description is None or not lookalikes.is_genuine_child(description, factory, index):
            name, _ = factory.children[index]
            raise InvalidInput(
                f"{factory.name} would deploy an app without the rules of its {name}, or with "
                "weaker keys: nothing was paid",
                hint="do not use this app: it was not deployed by a standard wallet",
            )
        check_app_keys(session, description.compiled)
        chain: AppOnChain = make_reader(description, contract).before_deploy()
        return chain

    return Opener(open_app, open_child)


def is_only_token(session: Session, token: App) -> bool:
    """Return whether a token's rules are known here, and are not those of an app's class."""
    bundle = session.ledger.bundles.get(token.contract.vk)
    return bundle is not None and bundle.about is None


def _require_description(session: Session, contract: Contract) -> Description | None:
    """Return an app's description, or None if it can have none. Raises `NotFetched`."""
    if is_only_token(session, contract.token):
        return None
    if (description := related_apps.load_description(session, contract)) is None:
        error = NotFetched(
            f"the call needs the app {session.labels.format_token(contract.token)}, "
            "whose description this "
            "machine does not have: nothing was paid",
            hint="try again. If no host has it, its deployer's wallet uploads it at its next use",
        )
        error.contract = contract
        raise error
    return description


def _check_app_usable(session: Session, name: str, app: AppOnChain) -> None:
    """Raise unless the operators would sign for an app, and for those that its fields fix."""
    assert app.pool is not None
    check_app_keys(session, app.description.compiled)
    if not app.pool.is_spendable(app.context.height, unconfirmed=False):
        raise ChainFull(
            f"{name} was deployed a moment ago, and no block has it yet", hint=WAIT_FOR_BLOCK_HINT
        )
    for field_index, peer in related_apps.find_peer_contracts(
        session, app.description, app.pool_fields
    ).items():
        if field_index in app.peers:
            _check_app_usable(
                session, session.labels.format_token(peer.token), app.peers[field_index]
            )
        else:
            _require_description(session, peer)


async def fetch_missing_descriptions(session: Session, dry_run: Callable[[], object]) -> None:
    """Fetch each description that a run lacks. The real run reports all errors."""
    with suppress(GrailError):
        for _ in range(MAX_CONTRACTS):
            try:
                dry_run()
            except NotFetched as exc:
                if (
                    await related_apps.fetch_description(session, exc.contract, with_bundle=True)
                    is not None
                ):
                    continue
            return
