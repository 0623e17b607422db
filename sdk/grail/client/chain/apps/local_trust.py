"""What this machine knows of an app beyond what its deployer has published."""

from __future__ import annotations

from grail.contract.compiled.description import Description
from grail.contract.compiled.description_checks import sales
from grail.payments.session import Session
from grail.protocol.charms.app import Contract
from grail.storage.store import APPS

_DEPLOYED = b"deployed"
_UNDECLARED = b"undeclared"


def is_trusted(session: Session, app: Contract) -> bool:
    """Whether an app has the class of the network's pools, or a name on this machine."""
    return app.vk in session.apps.pools or session.labels.is_named_here(app.token)


def record_deploy(session: Session, description: Description, app: type) -> None:
    """Remember that this machine has deployed a class, and whether it says that it trades."""
    marker = _DEPLOYED if sales.has_declared_trades(description, app) else _UNDECLARED
    session.store.write(_make_marker_path(description.compiled.vk), marker)


def was_deployed(session: Session, app: Contract) -> bool:
    """Whether this machine has deployed an app with the same rules and keys."""
    return session.store.read(_make_marker_path(app.vk)) is not None


def record_verified(session: Session, vk: bytes) -> None:
    """Remember that a bundle has the rules of a class, and the keys of that class's ceremony."""
    session.store.write(f"{APPS}/{vk.hex()}.verified", b"")


def is_verified(session: Session, app: Contract) -> bool:
    """Whether an app with the same rules and keys has passed `verify_app` on this machine."""
    return session.store.read(f"{APPS}/{app.vk.hex()}.verified") is not None


def has_declared_trades(session: Session, app: Contract) -> bool:
    """Return False if this machine has seen that an exchange's class has no `Trades`."""
    return (
        app.vk in session.apps.pools or session.store.read(_make_marker_path(app.vk)) != _UNDECLARED
    )


def _make_marker_path(vk: bytes) -> str:
    return f"{APPS}/{vk.hex()}.class"
