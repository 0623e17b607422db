"""Opens a deployed app, from its Python class or from the compiled form that operators store."""

from __future__ import annotations

import anyio

from grail.charms.app import Contract
from grail.connection.async_app import AsyncDeployedApp
from grail.contract import shipped_cache
from grail.contract.guarded import PooledApp
from grail.errors import InvalidInput
from grail.submission.session import Session


async def find_app(
    session: Session, contract: Contract, app: type[PooledApp] | None = None
) -> AsyncDeployedApp:
    """Open an app on this network.

    The class `app` can list its earlier versions in `_earlier`, by the hashes of their rules. An
    app of such a version is opened from its description: the compiled form that was deployed.

    Raises `InvalidInput` if the contract is not an app, or if `app` is not its class. Raises
    `Unavailable` if no operator has the app's description.
    """
    await session.refresh()
    shown = session.labels.show(contract.token)
    if app is not None and contract.vk.hex() not in vars(app).get("_earlier", ()):
        from grail.contract.pooled_compiler import describe

        description = describe(app)
        if description.compiled.vk == contract.vk:
            return AsyncDeployedApp(session, description, contract)
        raise InvalidInput(
            f"{app.__name__} is not the class that {shown} was made of",
            hint="give the unchanged class: a changed rule or error message makes another app",
        )
    if contract.vk == session.apps.first_pool.vk:
        raise InvalidInput(
            f"{shown} is a pool of the first release: no operator signs for it any more",
            hint="view it with net.pool(..); tokens and shares in wallets can still be transferred",
        )
    bundle = session.ledger.bundles.get(contract.vk)
    if bundle is None:
        raise InvalidInput(f"this machine does not know the app {shown}")
    about = session.known_apps.description(contract.vk)
    if about is None:
        hosts = session.ranked(session.context().roster.keys)
        about = await session.known_apps.fetch_description(bundle, hosts)
    read = await anyio.to_thread.run_sync(shipped_cache.read, about, bundle.serialize())
    return AsyncDeployedApp(session, read, contract)
