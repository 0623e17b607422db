"""The methods of a real wallet that sign messages for apps."""

from __future__ import annotations

from typing import Any, Protocol

from grail.client.apps import messages
from grail.client.async_app import AsyncDeployedApp
from grail.errors import InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import fe
from grail.user_input.short_repr import format_input
from grail.wallet.account import Account


class SigningWallet(Protocol):
    """The part of a wallet that signing a message needs."""

    session: Session
    account: Account


def public_key(self: SigningWallet, app: Any) -> str:
    """The key with which this wallet signs for an app, as 64 hexadecimal digits.

    The key follows from the seed words and the name of the app's class. So `app` may be the class,
    for a key that the deployment needs. Raises `InvalidInput`.
    """
    name = messages.get_app_class_name(app) or require_deployed_app(self, app).description.name
    return messages.derive_public_key(self.account.derive_message_secret(name))


def sign(self: SigningWallet, app: Any, message: object, /, **fields: object) -> str:
    """Sign a message off the chain, and return a string that an action takes as `Signed[..]`.

    `message` is a `NamedTuple`; or the name of its class, with `fields`. The signature is valid
    only for this app, network and type. Raises `InvalidInput`.
    """
    deployed_app = require_deployed_app(self, app)
    app_info = (
        deployed_app.description,
        deployed_app.reader,
        (deployed_app.contract.fe, fe(self.session.network.id)),
    )
    return messages.sign_message(self.account.derive_message_secret, app_info, message, fields)


def require_deployed_app(wallet: SigningWallet, app: object) -> AsyncDeployedApp:
    """Return the async handle of an app on the wallet's network. Raises `InvalidInput`."""
    inner = app if isinstance(app, AsyncDeployedApp) else getattr(app, "inner", None)
    if not isinstance(inner, AsyncDeployedApp) or (
        inner.session.network.id != wallet.session.network.id
    ):
        raise InvalidInput(
            f"got {format_input(app, 60)}, expected a deployed app of this wallet's network",
            hint="pass the result of deploy() or net.app()",
        )
    return inner
