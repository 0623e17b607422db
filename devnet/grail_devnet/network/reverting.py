"""Saves a running devnet, and returns it to one of its saved states, at the same addresses.

The caller holds the lock of `state_lock`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, nullcontext
from dataclasses import replace
from pathlib import Path

from grail.errors import InvalidInput, NotOnThisNetwork
from grail.storage import network_file
from grail.storage.network_file import NetworkFile
from grail_devnet.backend import backends
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.network import saved_states, users_node
from grail_devnet.network.daemon import start_daemon
from grail_devnet.network.state import StateFolder, stop_manager


def pause_and_save(network: Path, name: str, own_backend: ProcessBackend | None) -> Path:
    """Pause a devnet and copy it. `own_backend` is given if this process runs the devnet.

    Otherwise the processes are looked up now, because a revert may have replaced them.
    """
    backend_context = (
        nullcontext(own_backend) if own_backend else closing(backends.attach_backend(network))
    )
    with backend_context as backend, backend.standing_still():
        return saved_states.save(network, name)


def check_revertible(folder: StateFolder) -> None:
    """Raise `NotOnThisNetwork` unless this process or a daemon runs the devnet and its node."""
    users_node.reject_if_users_node(folder.path, "reverting to a saved state")
    manager = folder.find_manager()
    if manager is not None and not manager.daemon and not folder.is_ours:
        raise NotOnThisNetwork(
            f"another program runs this devnet (process {manager.pid}), and only it can revert",
            hint="revert in that program, or start the devnet with `grail devnet up`",
        )


def revert_to_state(
    current: NetworkFile, state_name: str, stop: Callable[[], object], start: Callable[[], object]
) -> None:
    """Replace a devnet by its saved state. The present files stay until the state runs.

    Raises `InvalidInput` for a state of another network, and the errors of `saved_states.restore`.
    """
    if network_file.load(saved_states.check(state_name)).token != current.token:
        raise InvalidInput(
            f"the saved state is from another network, not from devnet {current.name}",
            hint=f"start it as a separate network: grail devnet load {state_name} --name another",
        )

    def start_at_same_addresses() -> None:
        restored_file = network_file.load(current.folder)
        urls = {o.name: o.url for o in current.operators}
        operators = tuple(replace(o, url=urls.get(o.name, o.url)) for o in restored_file.operators)
        replace(
            restored_file, name=current.name, node_url=current.node_url, operators=operators
        ).save()
        start()

    saved_states.restore_and_start(state_name, current.folder, stop, start_at_same_addresses)


def revert_daemon(current: NetworkFile, state_name: str) -> None:
    """Like `revert_to_state`, for a devnet of `grail devnet up`. It gets a new manager."""
    options = ["--again", "--folder", str(current.folder)]
    revert_to_state(
        current,
        state_name,
        lambda: stop_manager(StateFolder(current.folder)),
        lambda: start_daemon(current.name, options, lambda _: None),
    )
