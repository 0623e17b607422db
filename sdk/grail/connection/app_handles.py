"""Makes the handles that `wallet.deploy` and `net.app` return."""

from __future__ import annotations

from functools import partial

from grail.calls.sync_calls import Portal
from grail.client.async_app import AsyncDeployedApp
from grail.client.deployed_app import DeployedApp


def make_app_handle(app: AsyncDeployedApp, portal: Portal) -> DeployedApp:
    """Return an app's handle. That of an exchange also has the members of a `LiveExchange`."""
    if app.description.trades is None:
        return DeployedApp(app, portal)
    from grail.views.live_exchange import LiveExchange  # other apps need not load the views
    from grail.views.views import pool_view

    take_snapshot = partial(portal.call, pool_view, app.session, app.contract)
    return DeployedApp(app, portal, LiveExchange(take_snapshot))
