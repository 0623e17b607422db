"""Fixtures that every test may use."""

from __future__ import annotations

import ast
import atexit
import gc
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from functools import cache, lru_cache
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from browsers.tabs import chromium, new_tab, tab  # noqa: F401  (fixtures)
from guards import without
from harness.own_folders import (  # noqa: F401  (fixtures)
    no_course_results,
    outer_folders,
    own_state,
    same_permissions,
)
from harness.sample_size import sample_size
from harness.scale import read_scale
from harness.seeds import is_seed_set
from harness.skips import lacks, pytest_terminal_summary  # noqa: F401  (a hook)
from harness.strict_displays import strict_displays  # noqa: F401  (a fixture)
from harness.unchecked_deploys import unchecked_deploys  # noqa: F401  (a fixture)
from harness.vectors import EXTERNAL_VECTORS, NO_EXTERNAL_VECTORS
from httpx._transports import default
from hypothesis import HealthCheck, Phase, settings

from grail import native
from grail.contract.compiled import compression
from grail.contract.execution import app_cache
from grail.wallet import spell_cache

if TYPE_CHECKING:
    from grail_devnet.devnet import Devnet

# jsonschema loads this package for addresses with letters of all alphabets, which no test has. It
# takes three seconds, in each process that reads a notebook or a schema.
sys.modules.setdefault("rfc3987_syntax", None)

# Machines that run tests are shared and slow at times: an example's duration proves nothing.
# Where a failure is what is expected (tests/scripts/guards.py), nobody reads the smallest example of it.
PHASES = (Phase.explicit, Phase.generate) if os.environ.get("WITHOUT") else tuple(Phase)
settings.register_profile(
    "grail",
    max_examples=sample_size(100),
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
    print_blob=True,
    derandomize=settings().derandomize and not is_seed_set(),  # in CI, it would override SEED
    phases=PHASES,
)
settings.load_profile("grail")

ROOT = Path(__file__).resolve().parents[1]

collect_ignore = ["released/records"]


def pytest_addoption(pluginmanager: pytest.PytestPluginManager) -> None:
    """Load the plugins that have options: `pytest_configure` is too late for those."""
    pluginmanager.import_plugin("harness.time_recorder")
    pluginmanager.import_plugin("harness.tiers")
    pluginmanager.import_plugin("harness.times")
    pluginmanager.import_plugin("harness.seeding")
    pluginmanager.import_plugin("harness.smoke_cases")


def pytest_configure(config: pytest.Config) -> None:
    """Say that the compiled crate is older than its source, before tests fail in odd ways."""
    # On Python 3.14 Hypothesis warns of its own generator, whose owner `gc.freeze` has hidden.
    config.addinivalue_line("filterwarnings", "ignore:It looks like `register_random`")
    config.pluginmanager.import_plugin("harness.peak_memory")
    read_scale()  # an invalid SCALE gets one error, not one for each campaign
    stub = ast.parse((ROOT / "sdk/grail/_native.pyi").read_text())
    named = {each.name for each in stub.body if isinstance(each, ast.ClassDef | ast.FunctionDef)}
    if missing := sorted(named - set(dir(native._native))):
        raise pytest.UsageError(
            f"the compiled crate is older than its source, it lacks {missing[0]}: run `make setup`"
        )


gc.disable()  # while tests are collected, nearly all that is made stays


def pytest_collection_finish() -> None:
    """What lives as long as the process is not looked through again and again.

    A fifth of the simulator's time would go into it.
    """
    gc.freeze()
    gc.set_threshold(50_000, 20, 50)
    gc.enable()


@pytest.fixture(scope="session", autouse=True)
def _without_a_guard() -> Iterator[None]:
    """tests/scripts/guards.py names one that is taken out for the whole run."""
    guard = os.environ.get("WITHOUT")
    with without(guard) if guard else nullcontext(), pytest.MonkeyPatch.context() as patch:
        if guard:  # what was compiled with it would hide that it is gone
            patch.setattr(app_cache, "load_path", lambda *_: None)
        yield


@pytest.fixture(scope="session", autouse=True)
def _no_spell_cache() -> Iterator[None]:
    """Tests patch rules in this process: cached verdicts would hide a patch, and outlive it.

    The commands and programs that tests start do use the cache.
    """
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(spell_cache, "open_spell_cache", lambda _: None)
        yield


@pytest.fixture(scope="session", autouse=True)
def _verdicts_once() -> Iterator[None]:
    """Up to sixteen enclaves in one process judge the same proof: it is computed for the first."""

    def once(function: Callable[..., object]) -> Callable[..., object]:
        known = lru_cache(maxsize=4_096)(function)

        def called(*given: object) -> object:
            asked = [tuple(each) if isinstance(each, list) else each for each in given]
            numbers = [each for part in asked if isinstance(part, tuple) for each in part]
            plain = all(type(each) in {bytes, tuple} for each in asked)
            # True and 1.0 equal 1, and are none.
            same = plain and all(type(each) is int for each in numbers)
            return known(*asked) if same else function(*given)

        return called

    with pytest.MonkeyPatch.context() as patch:
        for name in ("groth16_verify", "poseidon"):
            patch.setattr(native, name, once(getattr(native, name)))
        # Their hosts all unpack the same description of an app, of up to 128 MB, to hash it.
        patch.setattr(compression, "hash_unpacked", lru_cache(maxsize=2)(compression.hash_unpacked))
        yield


@pytest.fixture(scope="session", autouse=True)
def _certificates_once() -> Iterator[None]:
    """Each `httpx.get` would read all authorities' certificates, even for `http://`: 30 ms."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(default, "create_ssl_context", cache(default.create_ssl_context))
        yield


@pytest.fixture(scope="session")
def devnet() -> Iterator[Devnet]:
    """The plugin's shared devnet with a quarter of its operators: it starts in a third of the time."""
    from grail_devnet.devnet import Devnet

    with Devnet(operators=4, quorum=3, progress=str) as running:
        yield running


@pytest.fixture(scope="session")
def vectors() -> Path:
    """The folder of external vectors, which is not part of a clone."""
    if not EXTERNAL_VECTORS.is_dir():
        lacks("vectors", NO_EXTERNAL_VECTORS)
    return EXTERNAL_VECTORS


@pytest.fixture(scope="session")
def git_history() -> None:
    """The commits of the releases, which a shallow clone lacks."""
    find_first_release = ["git", "cat-file", "-e", "1f5814f^{commit}"]
    if subprocess.run(find_first_release, cwd=ROOT, capture_output=True, check=False).returncode:
        lacks("history", "this clone lacks the releases: run `git fetch --unshallow`")


@pytest.fixture(autouse=True)
def _no_shell_is_left():
    """IPython's debugger makes a shell, after which later tests would print as in a notebook."""

    def shell_class():
        module = sys.modules.get("IPython.core.interactiveshell")
        return module.InteractiveShell if module and module.InteractiveShell.initialized() else None

    had_one = shell_class() is not None
    yield
    if not had_one and (made := shell_class()):
        shell = made.instance()
        # At exit the shell would write its history into a folder that `own_state` has deleted.
        atexit.unregister(shell.atexit_operations)
        shell.atexit_operations()
        type(shell).clear_instance()


RECURSION_LIMIT = sys.getrecursionlimit()


@pytest.fixture(autouse=True)
def _usual_recursion_limit():
    """py_ecc and mypy raise the limit, after which a test of deep JSON would crash its worker."""
    sys.setrecursionlimit(RECURSION_LIMIT)


@pytest.fixture
def interruptible_children():
    """Lets Ctrl-C stop a test's child processes. In a shell's background job, they ignore it."""
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, previous)
