"""A loaded app warns if its class was edited, and not because another Python has pickled it."""

import importlib
import pickle
import sys
import warnings
from pathlib import Path

import pytest

import grail
from grail.apps.batch.rules import Exchange
from grail.apps.lending.bank import Bank
from grail.contract.execution.plain import edits
from grail.contract.execution.plain.app import PlainApp

SOURCE = '''
from dataclasses import dataclass

from grail import U64, PooledApp, action


@dataclass
class Terms:
    step: int = 2


TERMS = Terms()


def doubled(numbers):
    return [2 * each for each in numbers]


class Till(PooledApp):
    total: U64 = 0

    @action
    def add(self, tx, n: U64):
        """Add with a fee of 1 €."""
        tx.require(n < 90, f"at most {89:>{TERMS.step}}, in {'one'!r} call")
        self.total += sum(doubled([n, 1]))
'''
HOLDER = """

class Holder(PooledApp):
    till: Till

    @action
    def rest(self, tx):
        pass
"""
EDITS = {
    "a number": ("[n, 1]", "[n, 3]"),
    "an operator": ("total += ", "total -= "),
    "a helper": ("2 * each", "2 + each"),
}
SAME_RULES = ("\nclass Till", "\n# The till.\n\nclass Till")


@pytest.fixture
def written(tmp_path, monkeypatch):
    """Writes the module `till`, perhaps with a replacement, and returns its class."""

    def write(old="", new=""):
        (folder := tmp_path / str(len([*tmp_path.iterdir()]))).mkdir()
        (folder / "till.py").write_text(SOURCE.replace(old, new), encoding="utf-8")
        monkeypatch.syspath_prepend(folder)
        sys.modules.pop("till", None)
        return importlib.import_module("till").Till

    yield write
    del sys.modules["till"]


def pickled(app):
    sim = grail.simulate()
    sim.wallet("alice").deploy(app, name="TILL")
    return pickle.dumps(sim)


def pickled_by_another_python(app, monkeypatch):
    with monkeypatch.context() as there:
        there.setattr(edits, "PYTHON_VERSION", (3, 99))
        there.setattr(edits, "hash_bytecode", lambda _: b"other bytecode")
        return pickled(app)


def count_of_warnings(raw):
    with warnings.catch_warnings(record=True, action="always") as said:
        pickle.loads(raw)
    return len(said)


@pytest.mark.parametrize("edit", EDITS)
def test_an_edit_is_seen_by_every_python(written, monkeypatch, edit):
    app = written()
    pickles = pickled(app), pickled_by_another_python(app, monkeypatch)
    written(*EDITS[edit])
    assert [*map(count_of_warnings, pickles)] == [1, 1]


def test_other_lines_and_another_python_are_no_edit(written, monkeypatch):
    app = written()
    pickles = pickled(app), pickled_by_another_python(app, monkeypatch)
    written(*SAME_RULES)
    assert [*map(count_of_warnings, pickles)] == [0, 0]


@pytest.mark.usefixtures("unchecked_deploys")
def test_an_edit_that_was_saved_but_not_imported_before_the_pickle_is_seen(written):
    app = written()
    file = Path(sys.modules["till"].__file__)
    file.write_text(SOURCE.replace(*EDITS["a number"]) + "\n", encoding="utf-8")
    raw = pickled(app)
    written(*EDITS["a number"])
    assert count_of_warnings(raw) == 1


def test_rules_that_do_not_name_their_python_warn_of_other_bytecode(written):
    app, constants, code, *_ = PlainApp(written()).rules
    PlainApp(edits.Rules(app, constants, code))
    with pytest.warns(UserWarning, match="Till"):
        PlainApp(edits.Rules(app, constants, b"other bytecode"))


def test_every_python_gives_the_same_digest_of_the_syntax(written):
    """Pickles hold it, so it is part of their format."""
    assert PlainApp(written()).portable_rules.syntax.hex()[:16] == "b5815f931a19f43a"


def test_a_class_that_only_an_annotation_names_is_not_among_the_rules(written):
    """Python 3.14 keeps annotations in a function, which must not lead to the class."""
    written(SOURCE, SOURCE + HOLDER)
    functions = PlainApp(sys.modules["till"].Holder).code.functions
    assert {each.__name__ for each in functions} == {"rest"}


class MyBank(Bank):
    pass


class MyExchange(Exchange):
    pass


# The hashes that 0.14.0 pickles for each class: of its bytecode on Python 3.11, and of its syntax.
RELEASED_HASHES = {
    MyBank: (
        "474a78979ad21c68ea88709530113cd11d10d3731d61fca4cf586021157bbfe5",
        "d5ef7949c2b57bbc5cd391403427d5fcf78f77829e445f275f3c73be7aef1f59",
    ),
    MyExchange: (
        "b314631739c1d2699e1abae9510692e9d6ba2d86684dab1abb48d15c23ba199e",
        "48a57ba964ae0b24009249db782d5a2425b713f7bd533ea6f52611a81cdfdd92",
    ),
}


@pytest.mark.parametrize("app", RELEASED_HASHES)
def test_an_upgrade_is_no_edit_of_a_shipped_apps_subclass(app):
    code, syntax = map(bytes.fromhex, RELEASED_HASHES[app])
    released = PlainApp(app).portable_rules._replace(code=code, syntax=syntax, compiler=b"0.14.0")
    with warnings.catch_warnings(record=True, action="always") as said:
        for python in (3, 11), (3, 99):
            PlainApp(released._replace(python=python))
    assert not said
