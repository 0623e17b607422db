"""An app that was deployed with partial swaps keeps them, or its user is told what to add."""

import importlib
import pickle
import sys
import warnings
from unittest.mock import patch

import pytest
from sample_apps.swap_apps import open_shop

from grail.contract.app_class.old_swaps import suggest_partial_swaps
from grail.contract.app_class.swaps import TAKES_LESS
from grail.contract.execution.plain import edits
from grail.contract.execution.plain.app import PlainApp
from grail.errors import InvalidInput, Unsatisfied
from grail.pickling import classes
from grail.pickling.pickler import make_pickle

SOURCE = """
import grail
from grail import U64, Token, action

class Fund(grail.PooledApp):
    usd: Token
    gold: Token
    exchange: grail.Exchange

    def start(self, tx):
        tx.pay_in(self.usd, 100_000)

    @action
    def buy(self, tx, amount: U64) -> U64:
        return tx.swap(self.exchange, self.usd, amount, get=self.gold, min_out=1)

class Manager(grail.PooledApp):
    fund: Fund

    @action
    def invest(self, tx):
        tx.call(self.fund.buy(8_000))

class Jar(grail.PooledApp):
    tips: U64 = 0

    @action
    def swap(self, tx, tips: U64):
        self.tips = tips
"""
UPGRADED = SOURCE.replace("min_out=1", "min_out=1, partial=True")
HINT = "add partial=True to each tx.swap of Fund "


@pytest.fixture
def write(tmp_path, monkeypatch):
    """Save the module `funds`, and import it anew."""
    monkeypatch.setattr(sys, "dont_write_bytecode", True)

    def write_module(source):
        folder = tmp_path / str(len(list(tmp_path.iterdir())))
        folder.mkdir()
        (folder / "funds.py").write_text(source)
        monkeypatch.syspath_prepend(folder)
        sys.modules.pop("funds", None)
        return importlib.import_module("funds")

    yield write_module
    sys.modules.pop("funds", None)


def deploy_fund(net, module):
    alice = net.wallet("alice")
    return alice.deploy(module.Fund(usd="USD", gold="GOLD", exchange=open_shop(alice)), name="FUND")


def dump_as_version_11(value):
    """`tests/released` loads the files that the release itself has written."""
    read_rules = PlainApp.portable_rules.func
    old_fields = {"knows_whole_swaps": False, "compiler": b"0.16.0"}
    old_rules = property(lambda app: read_rules(app)._replace(**old_fields))
    with (
        patch.object(classes, "restore_members", classes.fill_class),
        patch.object(PlainApp, "portable_rules", old_rules),
    ):
        return make_pickle(value)


def load_with_warnings(data):
    with warnings.catch_warnings(record=True, action="always") as caught:
        value = pickle.loads(data)
    return value, [str(each.message) for each in caught if each.category is edits.RulesWarning]


def buy_too_much(sim):
    """The shop takes only 5,000."""
    return sim.wallet("alice").use(sim.app("FUND").buy(8_000)).returned


def test_a_class_in_an_old_file_keeps_its_partial_swaps(sim, write):
    module = write(SOURCE)
    del sys.modules["funds"]  # so the pickle has the code
    deploy_fund(sim, module)
    sim.wallet("alice").deploy(module.Jar, name="JAR")

    with pytest.raises(Unsatisfied, match=TAKES_LESS):
        buy_too_much(pickle.loads(make_pickle(sim)))

    loaded, messages = load_with_warnings(dump_as_version_11(sim))
    assert (buy_too_much(loaded), messages) == (5_000, [])
    assert buy_too_much(pickle.loads(make_pickle(loaded))) == 5_000

    with pytest.raises(InvalidInput) as error:
        loaded.app("FUND", module.Fund)
    assert HINT in error.value.hint
    fund = loaded.app("FUND", write(UPGRADED).Fund)
    assert loaded.wallet("alice").use(fund.buy(8_000)).returned == 5_000

    # A class without tx.swap is still the same one, which needs no compiler to tell.
    assert loaded.app("JAR")._deployed.plain.summary == PlainApp(module.Jar).summary


def test_an_imported_class_warns_until_it_has_the_word(sim, write):
    deploy_fund(sim, write(SOURCE))
    assert load_with_warnings(make_pickle(sim))[1] == []
    data = dump_as_version_11(sim)

    _, [message] = load_with_warnings(data)
    assert "add partial=True to each tx.swap of Fund" in message

    write(UPGRADED)
    loaded, messages = load_with_warnings(data)
    assert (buy_too_much(loaded), messages) == (5_000, [])

    write(UPGRADED.replace("min_out=1", "min_out=2"))
    _, [message] = load_with_warnings(data)
    assert "edited" in message


def test_a_class_without_the_word_is_told_to_add_it(either, write):
    alice = either.wallet("alice")
    new = write(SOURCE)
    deployed = write(UPGRADED)  # it has the id that the unedited class had in 0.16.0
    fund = deploy_fund(either, deployed)
    alice.deploy(deployed.Manager(fund=fund), name="MANAGER")

    calls = [lambda: either.app("FUND", new.Fund), lambda: alice.deploy(new.Manager(fund=fund))]
    if hasattr(either, "session"):  # a simulated caller runs the deployed class of its callee
        calls.append(lambda: either.app("MANAGER", new.Manager))
    for call in calls:
        with pytest.raises(InvalidInput) as error:
            call()
        assert error.value.hint.startswith(HINT)

    upgraded = write(UPGRADED)
    alice.use(either.app("MANAGER", upgraded.Manager).invest())
    assert alice.use(either.app("FUND", upgraded.Fund).buy(8_000)).returned == 5_000


def test_only_a_swap_without_the_word_gets_the_hint(write):
    module = write(SOURCE)
    assert suggest_partial_swaps([module.Jar]) == ""
    assert suggest_partial_swaps([module.Manager]).startswith(HINT)
    assert suggest_partial_swaps([write(UPGRADED).Manager]) == ""
    assert suggest_partial_swaps([write(UPGRADED.replace("=True", "=False")).Fund]) == ""
