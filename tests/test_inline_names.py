"""The members that pages name in inline code exist, as in `net.mine()` or `Devnet.start`.

Inline code never runs, and has no types. But the manual gives its variables the same names on
every page, so the name before the dot tells the class.
"""

import inspect
import re
from collections import defaultdict
from functools import cache
from pathlib import Path

import pytest
from promised_names import listed

pytestmark = pytest.mark.docs

ROOT = Path(__file__).resolve().parents[1]
PAGES = {
    path.relative_to(ROOT).as_posix(): path.read_text()
    for pattern in ("*.md", "docs/**/*.md", "examples/**/*.md")
    for path in sorted(ROOT.glob(pattern))
    if path.name != "CHANGELOG.md"  # it lists the removed names
}

VARIABLES = {
    "Class App": "PooledApp",
    "net": "Connection LocalConnection DevnetConnection Simulation",
    "sim": "Simulation",
    "devnet": "Devnet",
    "wallet alice bob carol dora mallory olga": "Wallet AsyncWallet",
    "app": "DeployedApp CompiledApp",
    "tx": "Call Transaction",
    "step": "Step MarketStep",
    "receipt": "AppReceipt SwapReceipt TogetherReceipt SimulatedReceipt",
    "preview": "Preview SimulatedPreview TogetherPreview",
    "pool": "PoolView Pool DeployedApp",
    "quote": "Quote",
    "route": "Route",
    "t": "Together AsyncTogether",
    "audit": "Audit",
    "report": "Audit Verdicts",
    "verdict": "Verdict",
    "keeper": "Keeper",
    "oracle": "Oracle",
    "price": "Price",
    "secret": "Secret",
    "balance": "Holdings Balance",
    "trace": "Trace",
}
"""The classes of the API reference for which each of the manual's variables may stand."""

EXCEPTIONS = {
    *("Provable.Array", "Provable.if", "PublicKey.empty"),  # of o1js
    *("bob.card", "devnet.log"),  # files
    *("preview.simulated", "receipt.simulated", "pool.outpoint"),  # keys in JSON
    *("receipt.proving_ms", "receipt.signing_ms"),  # the same
    *("t.prepared", "wallet.blocking"),  # of a prepared block, and of an async wallet
    "receipt.parts",  # of a peg-out in several transactions
}

FENCED = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
MEMBER = re.compile(r"""(?<![\w./"'-])([A-Za-z]\w*)\.([A-Za-z]\w*)""")


@cache
def find_classes():
    """Return the classes by their own names, and by those of their variables."""
    classes = defaultdict(list)
    for name, value in listed().items():
        if inspect.isclass(value):
            classes[name.rpartition(".")[2]].append(value)
    by_variable = {
        variable: [cls for name in names.split() for cls in classes[name]]
        for variables, names in VARIABLES.items()
        for variable in variables.split()
    }
    assert all(classes.values()), "VARIABLES names a class that the API reference lacks"
    return classes | by_variable


@cache
def list_declared_members(cls):
    """Return the attributes that only a class's instances or type checkers see."""
    bases = [base for base in cls.__mro__ if base.__module__.startswith("grail")]
    source = "\n".join(map(inspect.getsource, bases))
    annotated = {name for base in bases for name in inspect.get_annotations(base)}
    return annotated | set(re.findall(r"(?:def |self\.)(\w+)", source))


@cache
def list_example_actions():
    """Return the actions of the manual's and the gallery's apps, which `app` may have."""
    sources = [*PAGES.values(), *(path.read_text() for path in ROOT.glob("examples/apps/*.py"))]
    return set(re.findall(r"@(?:grail\.)?action\s+def (\w+)", "\n".join(sources)))


def has_member(variable, member):
    """A name that stands for no class of the API has any member."""
    classes = find_classes().get(variable)
    if not classes or any(member in dir(cls) for cls in classes):
        return True
    if variable == "app" and member in list_example_actions():
        return True
    return any(member in list_declared_members(cls) for cls in classes)


def find_missing_members(text):
    spans = re.findall(r"`([^`]+)`", FENCED.sub("", text))
    pairs = {pair for span in spans for pair in MEMBER.findall(span)}
    return {".".join(pair) for pair in pairs if not has_member(*pair)}


def test_members_that_pages_name_exist():
    missing = {(page, name) for page, text in PAGES.items() for name in find_missing_members(text)}
    assert [each for each in sorted(missing) if each[1] not in EXCEPTIONS] == []
    assert {name for _, name in missing} >= EXCEPTIONS, "an exception is no longer needed"


@pytest.mark.parametrize(
    "name", ["Class.check", "sim.verify", "alice.send", "app.undo", "tx.revert", "Devnet.begin"]
)
def test_a_missing_member_is_detected(name):
    assert find_missing_members(f"Run `print({name}(1))`, and then `sim.check()`.") == {name}
