"""What released versions offered is still there: names, parameters, verbs, routes and ids."""

from __future__ import annotations

import importlib
import inspect
import json
import subprocess
import sys
from collections.abc import Iterator

import pytest
from released_pickles import RECORDS, apps_of
from released_tests import RELEASES, read_offered

import grail
from grail.apps.batch.rules import Exchange
from grail.apps.lending.bank import Bank
from grail.apps.lending.rules import Lending
from grail.apps.shipped import shipped
from grail.compat.lookup import resolve
from grail.compat.names import ARGUMENTS
from grail.compat.removed import REMOVED
from grail.contract.pipeline.pooled_compiler import describe, packed_description

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")

OPERATORS = (
    "grail.operators.",
    "grail.rounds.",
    "grail.roster.",
    "grail.links.",
    "grail.requests.",
)
"""The messages and rules of operators, which changed with the protocol."""

OTHER_PARAMETERS = {
    # Results that only the SDK makes.
    *[
        "ActionSpec",
        "Attested",
        "Books",
        "CheckedContract",
        "CheckedTx",
        "Place",
        "PoolView",
        "QuorumInput",
        "Shelf",
    ],
    # Parts that need something which the old parameters do not have.
    *["Coordinator", "Reserved", "check_anchor"],
    # Steps inside a devnet.
    *[
        "Block",
        "Coin",
        "Confined",
        "Launcher.enclave",
        "Launcher.modules",
        "Plan",
        "RosterChange.agree",
    ],
    *["RosterChange.join", "RosterChange.run", "Started.start_operators"],
    *["attempt", "build", "equivocate", "restart", "seat", "work"],
}
"""These still exist, but do not take the parameters of the first two versions."""

USERS = ("grail.apps.", "grail.bitcoin.", "grail.contract.", "grail.exchange.", "grail.wallet.")
"""No name of these packages may be removed."""

CHECK_SURFACES = """
import json, pathlib, sys, surface
for line in sys.stdin:
    offered = json.loads(pathlib.Path("..", line.strip(), "surface.json").read_text())
    print(json.dumps(surface.check(offered)), flush=True)
"""


@pytest.fixture(scope="module")
def find_lost_names():
    """One process checks all releases, so it reads the source of each class only once."""
    with subprocess.Popen(
        [sys.executable, "-B", "-c", CHECK_SURFACES],
        cwd=RECORDS / "e46c316",
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as checker:

        def find_lost_names(release):
            print(release, file=checker.stdin, flush=True)
            return json.loads(checker.stdout.readline())

        yield find_lost_names


@pytest.mark.parametrize(
    "release",
    [
        "e46c316",
        "cb63ad4",
        "7af970e",
        "82f2060",
        "43f0cde",
        "d5f78fd",
        "2a6371c",
        "06f2887",
        "3244796",
        "1c82faf",
        "5033c4a",
    ],
)
def test_the_surface_of_a_release(find_lost_names, release: str) -> None:
    assert find_lost_names(release) == []


def test_the_last_record_has_the_names_of_the_reference_and_the_manual() -> None:
    """A recorder that looks for pages in the wrong folder finds no names, and raises no error."""
    last, previous = map(read_offered, RELEASES[:2])
    for source in ("exported", "imported", "reference"):
        # A name may move to another source. After its export, it has no second entry.
        names = [name for name, entry in previous.items() if entry["offered"] == source]
        kept = [n for n in names if n in last or f"grail:{n.partition(':')[2]}" in last]
        assert len(kept) > 0.9 * len(names), source


def test_the_same_class_has_the_same_id() -> None:
    ids = json.loads((RECORDS / "e46c316" / "ids.json").read_text())
    theirs = apps_of("e46c316")
    ours = shipped()
    classes = [*(getattr(theirs, name) for name in ids["apps"]), Exchange, Lending, Bank]
    for app in classes:
        packed_description(app)  # caches the app on disk, for other tests and the next run
    now = {app.__name__: describe(app).compiled.vk for app in classes}
    now |= {"ZkBtc": ours.zkbtc.vk, "Token": ours.token.vk, "Pool": ours.pool.vk}
    assert {name: vk.hex() for name, vk in now.items()} == ids["apps"] | ids["shipped"]


def gone_since() -> Iterator[tuple[str, bool]]:
    """Each name that earlier versions lost, and whether only its parameters had changed."""
    lists = sorted((RECORDS / "faults").glob("gone_since_*.txt"))
    assert len(lists) == 2
    for line in (line for path in lists for line in path.read_text().splitlines()):
        _, name, fault = line.split(" ", 2)
        yield name, fault != "is gone"


def find(name: str) -> object:
    """The object as a program finds it. `REMOVED` for a removed name."""
    module, _, path = name.partition(":")
    first, _, member = path.partition(".")
    try:
        found = importlib.import_module(module)
        found = getattr(found, first) if first else found
        if member and member not in getattr(found, "__dataclass_fields__", ()):
            return inspect.getattr_static(found, member)
    except (ImportError, AttributeError):
        if not any(key in REMOVED for key in later_names(module, path)):
            raise
        return REMOVED
    return found


def later_names(module: str, path: str) -> Iterator[str]:
    yield module
    yield f"{module}:{path}"
    yield f"{module}:{path.partition('.')[0]}"
    if moved := grail.compat.modules.MODULES.get(module):
        yield from later_names(moved if isinstance(moved, str) else moved[0], path)


def test_names_that_were_lost_work_again_or_say_what_took_their_place() -> None:
    with_shim = [resolve(key) for key in ARGUMENTS]
    for name, parameters in gone_since():
        found = find(name)
        assert found is not REMOVED or not name.startswith(USERS), name
        if parameters and not name.startswith(OPERATORS):
            home = getattr(found, "__func__", found).__module__
            works = found in with_shim or home.startswith("grail.compat")
            assert works or name.partition(":")[2] in OTHER_PARAMETERS, name
