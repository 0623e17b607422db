"""The methods of a real wallet that sign messages for apps."""

from __future__ import annotations

from typing import Any, Protocol

from grail.client.apps import messages
from grail.client.async_app import AsyncDeployedApp
from grail.display.user_input import as_given
from grail.errors import InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import fe
from grail.wallet.account import Account


class Signing(Protocol):
    """A wallet."""

    session: Session
    account: Account


def public_key(self: Signing, app: Any) -> str:
    """The key with which this wallet signs for an app, as 64 hexadecimal digits.

    The key follows from the seed words and the name of the app's class. So `app` may be the class,
    for a key that the deployment needs. Raises `InvalidInput`.
    """
    name = messages.class_name(app) or _deployed(self, app).description.name
    return messages.public_key(self.account.message_secret(name))


def sign(self: Signing, app: Any, message: object, /, **fields: object) -> str:
    """Sign a message off the chain, and return a text that an action takes as `Signed[..]`.

    `message` is a `NamedTuple`; or the name of its class, with `fields`. The signature is valid
    only for this app, network and type. Raises `InvalidInput`.
    """
    found = _deployed(self, app)
    about = found.description, found.reader, (found.contract.fe, fe(self.session.network.id))
    return messages.sign(self.account.message_secret, about, message, fields)


def _deployed(wallet: Signing, app: object) -> AsyncDeployedApp:
    found = app if isinstance(app, AsyncDeployedApp) else getattr(app, "inner", None)
    if not isinstance(found, AsyncDeployedApp) or (
        found.session.network.id != wallet.session.network.id
    ):
        raise InvalidInput(
            f"got {as_given(app, 60)}, expected a deployed app of this wallet's network",
            hint="give the result of deploy() or net.app()",
        )
    return found
