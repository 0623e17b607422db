"""All that differs in a browser, where Pyodide runs Python in a JupyterLite notebook.

Pyodide has no threads, sockets, users or OpenSSL. `import grail` calls `adapt` there, which fills
the gaps that can be filled. A feature that cannot work raises `Unavailable`; no check is skipped.
The event loop for one thread is in `grail.calls.in_place_loop`.
"""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable
from contextvars import copy_context
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from pathlib import Path
from threading import Thread
from types import ModuleType
from typing import Any, NoReturn

from grail.errors import Unavailable

IN_BROWSER = sys.platform == "emscripten"
"""Whether this Python runs in a browser."""

PREBUILT_CACHE = Path(__file__).with_name("prepared")
"""Circuits and keys that the site's build has computed. Only the browser's wheel has them."""

DRIVE = "/drive"
"""The folder whose files JupyterLite keeps in the browser's storage."""


def reject_in_browser(feature: str, alternative: str) -> None:
    """In a browser, raise `Unavailable` for a feature that cannot work there."""
    if IN_BROWSER:
        raise _make_unavailable_error(feature, alternative)


def _make_unavailable_error(feature: str, alternative: str) -> Unavailable:
    return Unavailable(
        f"{feature} cannot work in a browser",
        hint=f"{alternative}; or install Grail Pro on your computer",
    )


def start_background_task(work: Callable[[], object], name: str) -> None:
    """Start the work in a daemon thread. A browser has no threads, and does the work at once."""
    if IN_BROWSER:
        work()
    else:
        Thread(target=work, name=name, daemon=True).start()


def get_heap_size() -> int:
    """The bytes of Pyodide's memory, which never shrinks."""
    return int(import_module("pyodide_js")._module.HEAP8.length)  # noqa: SLF001


def is_lost_on_reload(path: Path) -> bool:
    """Whether a reload deletes this file. JupyterLite's drive needs HTTPS or localhost."""
    return IN_BROWSER and not path.resolve().is_relative_to(DRIVE)


def load_package(package: str, needed_by: str) -> None:
    """In a browser, fetch the package of this name from the site. Raises `Unavailable`."""
    if not IN_BROWSER or find_spec(package):
        return
    pyodide = import_module("pyodide_js")
    ffi = import_module("pyodide.ffi")
    entries = pyodide.lockfile.packages.to_py()
    distribution = next(
        (name for name, entry in entries.items() if package in entry["imports"]), None
    )
    if distribution is None:
        raise Unavailable(
            f"{needed_by} needs the package {package}, and this site was built without it",
            hint="show the result itself; or install Grail Pro on your computer",
        )
    if not ffi.can_run_sync():  # an older browser fetches packages only before a cell runs
        raise Unavailable(
            f"{needed_by} needs the package {package}, which is not loaded yet",
            hint=f"add the line `import {package}` to the cell, and run it again",
        )
    ffi.run_sync(pyodide.loadPackage(distribution, messageCallback=lambda _: None))


def adapt() -> None:
    """Patch Pyodide with the functions and modules that the SDK expects."""
    import hashlib  # `grail --help` imports this module, and must start quickly

    vars(hashlib).setdefault("pbkdf2_hmac", pbkdf2_hmac)
    vars(os).setdefault("geteuid", lambda: Path.home().stat().st_uid)
    vars(os).setdefault("link", _reject_hard_link)
    if not hasattr(sys.modules.get("fcntl"), "flock"):  # JupyterLite's empty module hides Pyodide's
        sys.modules.pop("fcntl", None)
    if not find_spec("cryptography"):
        sys.meta_path.append(_CryptographyStubImporter())
    vars(import_module("anyio.to_thread"))["run_sync"] = run_sync_inline
    shell = sys.modules["IPython"].get_ipython() if "IPython" in sys.modules else None
    if hasattr(shell, "kernel") and not hasattr(shell, "get_parent"):
        kernel = vars(shell)["kernel"]  # its last message, if it has one, names the running cell
        vars(shell)["get_parent"] = lambda: getattr(kernel, "_parent_header", {})
    if PREBUILT_CACHE.is_dir():
        cache = import_module("grail.storage.private_files").cache_root()
        if not cache.exists():
            cache.parent.mkdir(parents=True, exist_ok=True)
            shutil.move(PREBUILT_CACHE, cache)
            for folder, _, _ in os.walk(cache):
                Path(folder).chmod(0o700)


async def run_sync_inline(function: Callable[..., Any], *args: Any, **_options: object) -> Any:
    """Replaces anyio's `to_thread.run_sync`. Other tasks get a turn first."""
    await import_module("anyio.lowlevel").checkpoint()
    return copy_context().run(function, *args)


def pbkdf2_hmac(name: str, password: bytes, salt: bytes, iterations: int) -> bytes:
    """One block of PBKDF2 (RFC 8018, section 5.2), which is what seed words need."""
    import hmac

    block = salt + (1).to_bytes(4)
    total = 0
    for _ in range(iterations):
        block = hmac.digest(password, block, name)
        total ^= int.from_bytes(block)
    return total.to_bytes(len(block))


def _reject_hard_link(*_: object) -> NoReturn:
    """Replaces `os.link`, which the SDK uses to store a new key that a reload would delete."""
    raise _make_unavailable_error("a wallet on disk", "use net.wallet(name) on grail.local()")


class _CryptographyStub(type):
    """Any name of the package `cryptography`. Importing it works, and calling it raises."""

    def __getattr__(cls, name: str) -> _CryptographyStub:
        return _make_cryptography_stub(name)

    def __call__(cls, *_: object, **__: object) -> NoReturn:
        raise _make_unavailable_error(
            "the package cryptography, which attestations, passkeys and keystores need,",
            "use grail.local() without them",
        )


def _make_cryptography_stub(name: str) -> _CryptographyStub:
    if name.startswith("_"):
        raise AttributeError(name)
    # an exception, because `except` names some of them
    return _CryptographyStub(name, (Exception,), {})


class _CryptographyStubImporter:
    """Lets the SDK's modules import `cryptography`, whose makers have no wheel for Pyodide.

    So these modules, which the enclave shares, need no special case.
    """

    def find_spec(self, name: str, *_: object, **__: object) -> ModuleSpec | None:
        if name.partition(".")[0] != "cryptography":
            return None
        return ModuleSpec(name, self, is_package=True)  # type: ignore[arg-type]  # a loader too

    def create_module(self, _spec: ModuleSpec) -> None:
        """Ask for an ordinary module."""

    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__getattr__"] = _make_cryptography_stub
