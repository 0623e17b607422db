"""Hosts and wallets of `grail.local()` share their stores. These functions give each its own."""

from unittest.mock import patch

from grail.storage.store import FAUCET, MemoryStore
from grail_host.runtime.settings import APP_MEGABYTES
from grail_host.storage.app_store import AppStore
from grail_host.storage.file_store import FileStore


def new_machine(net, history="full"):
    """Return a connection with an empty state folder."""
    store = MemoryStore()
    store.write(FAUCET, net.network.store.read(FAUCET))
    with patch.object(net.network, "store", store):
        return net.connect(history=history)


def own_stores(net, megabytes=APP_MEGABYTES, only=slice(None)):
    """Restart the hosts, each with an empty store of its own, and return these stores."""
    operators = [*net.network.operators][only]
    for each in operators:
        net.network.kill(f"{each.name}/host")
    for each in operators:
        each.files = FileStore(AppStore(None, megabytes))
        net.network.restart(f"{each.name}/host")
        each.files.apps.bundles.remove(net.session.apps.zkbtc.vk)  # every host starts with it
    return [each.files.apps for each in operators]
