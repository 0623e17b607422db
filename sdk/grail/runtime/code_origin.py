"""Decides whose code a module is: the author's, a library's, Python's or ours.

Only `find_origin` decides this from a module's name or path. If the compiler, the simulation and
the audit had their own rules, an app could mean something else to each of them.
"""

from __future__ import annotations

import ast
import sys
import sysconfig
from collections.abc import Iterable
from enum import Enum, auto
from functools import lru_cache
from pathlib import Path
from types import FrameType, FunctionType


class Origin(Enum):
    """Who has written a module. For our own code, also the part to which it belongs."""

    AUTHOR = auto()
    SHIPPED_APP = auto()
    """An app of ours that the compiler treats like an author's."""
    LIBRARY = auto()
    STANDARD_LIBRARY = auto()
    BUILT_IN = auto()
    """A module without a file. `builtins` also has the classes that `exec` defines."""
    COMPILER = auto()
    """This includes the classes of an app's values, such as `U64`."""
    CIRCUITS = auto()
    PROTOCOL = auto()
    VERIFIER = auto()
    NETWORK = auto()
    """Wallets, deployed apps and test networks."""
    OTHER_SDK = auto()


APP_CODE = Origin.AUTHOR, Origin.SHIPPED_APP
LANGUAGE = Origin.COMPILER, Origin.CIRCUITS
"""The code that runs when a method computes with its values."""
SDK = *LANGUAGE, Origin.PROTOCOL, Origin.VERIFIER, Origin.NETWORK, Origin.OTHER_SDK
OURS = *SDK, Origin.SHIPPED_APP

_GALLERY_PACKAGE = "grail.examples"

_OUR_PACKAGES = {
    "grail.apps": Origin.SHIPPED_APP,
    "grail.auditing": Origin.COMPILER,  # its frames and values stand in for the compiler's
    "grail.client": Origin.NETWORK,
    "grail.connection": Origin.NETWORK,
    "grail.contract": Origin.COMPILER,
    _GALLERY_PACKAGE: Origin.AUTHOR,  # the gallery must mean what a user's copy of it means
    "grail.protocol": Origin.PROTOCOL,
    "grail.verification": Origin.VERIFIER,
    "grail.zk": Origin.CIRCUITS,
    "grail": Origin.OTHER_SDK,  # after its subpackages, because the first match counts
    "grail_devnet": Origin.NETWORK,
}

_SIMULATOR_PACKAGE = "grail.contract.execution.plain"

_OTHER_PACKAGES_WITHOUT_IO = "grail.crypto", "grail.errors"

# In a browser, the standard library is a zip file that `sysconfig` does not name.
_STANDARD_LIBRARY_PATHS = "<frozen", sysconfig.get_path("stdlib"), str(Path(ast.__file__).parent)


@lru_cache(maxsize=4_096)  # the compiler asks for each frame of each constraint
def find_origin(
    module: str | None, file: str = "", app_packages: frozenset[str] = frozenset()
) -> Origin:
    """Return whose code a module is.

    The name alone identifies our own modules. To tell the others apart, pass their `file`.
    `app_packages` are the author's even if they are installed: see `list_packages`.
    """
    name = module or ""
    for package, origin in _OUR_PACKAGES.items():
        if name == package or name.startswith(f"{package}."):
            return origin
    # Debian and Colab use `dist-packages`. Both folders may be inside the standard library's.
    if "site-packages" in file or "dist-packages" in file:
        return Origin.AUTHOR if name.partition(".")[0] in app_packages else Origin.LIBRARY
    # The path decides, because an author's file may have the name of a standard module.
    if file.startswith(_STANDARD_LIBRARY_PATHS):
        return Origin.STANDARD_LIBRARY
    return Origin.BUILT_IN if name in sys.builtin_module_names else Origin.AUTHOR


def find_module_origin(module: str | None, app_packages: frozenset[str] = frozenset()) -> Origin:
    """Return `find_origin` for an imported module, whose file is known."""
    file = getattr(sys.modules.get(module or ""), "__file__", None) or ""
    return find_origin(module, file, app_packages)


def find_frame_origin(frame: FrameType) -> Origin:
    """Return `find_origin` for the code that a stack frame runs."""
    return find_origin(frame.f_globals.get("__name__"), frame.f_code.co_filename)


def is_compiler_class(class_: type) -> bool:
    """Return whether the compiler defines a class, such as `PooledApp` or that of a number."""
    return find_origin(class_.__module__) is Origin.COMPILER


def is_sdk_with_io(module: str) -> bool:
    """Return whether a module is a part of the SDK that may read files or networks."""
    origin = find_origin(module)
    if origin in (*LANGUAGE, Origin.PROTOCOL) or module.startswith(_OTHER_PACKAGES_WITHOUT_IO):
        return False
    return origin in SDK


@lru_cache(maxsize=4_096)  # a simulation asks for each frame of some comparisons
def is_simulator_module(module: str | None) -> bool:
    """Return whether a module is in the part of the compiler that runs methods as plain Python."""
    return (module or "").startswith(f"{_SIMULATOR_PACKAGE}.")


def is_gallery_module(module: str) -> bool:
    """Return whether a module counts as an author's, although each installation of ours has it."""
    return f"{module}.".startswith(f"{_GALLERY_PACKAGE}.")


def is_simulated_operator(function: FunctionType) -> bool:
    """Return whether a simulation or a load has added this method to an author's enum.

    A pickle has such methods under the module name of its release, so the name cannot tell. Those
    of a simulation are the compiler's only closures that an enum can have.
    """
    is_added = function.__closure__ is not None or function.__name__ == "is_same_member"
    return is_added and find_origin(function.__module__) is Origin.COMPILER


def list_packages(modules: Iterable[str | None]) -> frozenset[str]:
    """Return the top-level packages of modules, such as those that define an app's classes."""
    return frozenset(module.partition(".")[0] for module in modules if module)
