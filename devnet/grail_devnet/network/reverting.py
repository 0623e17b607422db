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


def save(network: Path, name: str, own: ProcessBackend | None) -> Path:
    """Pause a devnet and copy it. `own` is its backend, if this process runs the devnet.

    Otherwise the processes are looked up now, because a revert may have replaced them.
    """
    found = nullcontext(own) if own else closing(backends.attach(network))
    with found as backend, backend.standing_still():
        return saved_states.save(network, name)


def check(folder: StateFolder) -> None:
    """Raise `NotOnThisNetwork` unless this process or a daemon runs the devnet and its node."""
    users_node.refuse(folder.path, "returning to a state")
    manager = folder.manager()
    if manager is not None and not manager.daemon and not folder.is_ours:
        raise NotOnThisNetwork(
            f"another program runs this devnet (process {manager.pid}), and only it can undo",
            hint="undo in that program, or start the devnet with `grail devnet up`",
        )


def revert(
    now: NetworkFile, saved: str, stop: Callable[[], object], start: Callable[[], object]
) -> None:
    """Replace a devnet by its saved state. The present files stay until the state runs.

    Raises `InvalidInput` for a state of another network, and the errors of `saved_states.restore`.
    """
    if network_file.load(saved_states.check(saved)).token != now.token:
        raise InvalidInput(
            f"got a state of another network, expected one of devnet {now.name}",
            hint=f"start it as a network of its own: grail devnet load {saved} --name another",
        )

    def at_the_same_addresses() -> None:
        old, urls = network_file.load(now.folder), {o.name: o.url for o in now.operators}
        operators = tuple(replace(o, url=urls.get(o.name, o.url)) for o in old.operators)
        replace(old, name=now.name, node_url=now.node_url, operators=operators).save()
        start()

    saved_states.restore_and_start(saved, now.folder, stop, at_the_same_addresses)


def revert_daemon(now: NetworkFile, saved: str) -> None:
    """Do the same as `revert`, for a devnet of `grail devnet up`. It gets a new manager."""
    options = ["--again", "--folder", str(now.folder)]
    revert(
        now,
        saved,
        lambda: stop_manager(StateFolder(now.folder)),
        lambda: start_daemon(now.name, options, lambda _: None),
    )
