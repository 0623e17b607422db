"""`grail.compile_app`, which takes both kinds of app: a `PooledApp` and a handwritten `ZkApp`."""

from __future__ import annotations

from pathlib import Path

from grail.contract.circuits import compiler
from grail.contract.circuits.compiler import CompiledApp
from grail.contract.circuits.keys.key_file import DEVNET_SETUP
from grail.contract.circuits.zkapp import ZkApp
from grail.contract.pooled_app import PooledApp
from grail.errors import InvalidInput
from grail.user_input.short_repr import format_input


def compile_app(
    app: type[ZkApp | PooledApp], *, setup_seed: bytes = DEVNET_SETUP, cache: Path | None = None
) -> CompiledApp:
    """Compile every action of an app's class, and make or load its keys.

    A `PooledApp` has one circuit for each execution path of an action, as `deploy` compiles it.
    `setup_seed` and `cache`, the folder for cached files, are for a `ZkApp` only. Raises
    `InvalidInput` with the line that cannot work.
    """
    if not (isinstance(app, type) and issubclass(app, ZkApp | PooledApp)):
        raise InvalidInput(
            f"got {format_input(app, 60)}, expected a class of an app",
            hint="pass a subclass of grail.PooledApp or of grail.ZkApp",
        )
    if issubclass(app, ZkApp):
        return compiler.compile_app(app, setup_seed=setup_seed, cache=cache)
    if setup_seed != DEVNET_SETUP or cache is not None:
        raise InvalidInput(
            f"{app.__name__} is a PooledApp, which has no setup_seed and no cache of its own",
            hint="omit these arguments",
        )
    from grail.contract.pipeline.pooled_compiler import describe  # slow to import

    return describe(app).compiled
