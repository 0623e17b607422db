"""A deploy from a notebook equals "Restart and Run All", or names the cells to run again."""

import re
import sys
import warnings
from contextvars import ContextVar
from textwrap import indent

import pytest
from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

import grail
from grail.contract import edition
from grail.contract.edition import Correction, Edition, use_edition
from grail.contract.pipeline.pooled_compiler import trace_rules
from grail.contract.reflection.cells.recorder import attach_recorder
from grail.errors import InvalidInput

IMPORTS = """
import dataclasses, enum, functools, typing, grail
from grail import U64, PooledApp, action
from grail.contract.checks.edited_source import warn_if_source_differs as check
"""


def vault(default="0", rule="n > 0", base="PooledApp", decorator="", field="U64"):
    return f"""class Vault({base}):
    value: {field} = {default}
    @action
    {decorator}
    def take(self, tx, n: U64):
        tx.require({rule}, "no")
"""


class Notebook:
    def __init__(self, shell):
        self.shell = shell
        self.has_ids = True
        self.sources = {}
        self.cells_by_number = {}

    def run(self, **cells):
        for cell, source in cells.items():
            cell_id = cell if self.has_ids else None
            result = self.shell.run_cell(source, store_history=True, cell_id=cell_id)
            self.sources[cell] = source
            self.cells_by_number[result.execution_count] = cell
            assert result.success != ("oops" in source), source

    def find_stale(self, source="check(Vault)"):
        """Return the cells that the warning's hint names, or None without a warning."""
        with warnings.catch_warnings(record=True) as caught:
            warnings.simplefilter("always")
            self.run(check=source)
        messages = [str(each.message) for each in caught if "its source says" in str(each.message)]
        if not messages:
            return None
        numbers = re.findall(r"In\[(\d+)\]", messages[0].partition("Hint")[2])
        return [self.cells_by_number[int(number)] for number in numbers]

    def assert_fixed_by(self, *cells):
        assert self.find_stale() == list(cells)
        self.run(**{cell: self.sources[cell] for cell in cells})
        assert self.find_stale() is None


@pytest.fixture
def shell(monkeypatch, tmp_path):
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    monkeypatch.setitem(sys.modules, "__main__", sys.modules["__main__"])
    monkeypatch.setattr("grail.display.notebook.prepare", lambda: None)  # it would outlive the test
    shell = InteractiveShell(config=Config(HistoryManager={"enabled": False}), xmode="Minimal")
    monkeypatch.setattr("IPython.get_ipython", lambda: shell)
    return shell


@pytest.fixture
def book(shell):
    attach_recorder()
    notebook = Notebook(shell)
    notebook.run(imports=IMPORTS)
    return notebook


@pytest.fixture(params=[True, False], ids=["ids", "no ids"])
def any_book(book, request):
    book.has_ids = request.param
    return book


@pytest.mark.parametrize(
    ("template", "default"),
    [
        ("L = ?", "L"),
        ("value = ?", "value"),
        ("K, L = 1, ?", "L"),
        ("L = 1\nL += ?", "L"),
        ("L = []\nL.append(?)", "L[0]"),
        ("L = {}\nfor i in range(?):\n    L[i] = i", "len(L)"),
        ("class C: pass\nC.limit = ?", "C.limit"),
        ("if True:\n    L = ?\nelse:\n    L = 0", "L"),
        ("from signal import SIGUSR? as L", "int(L)"),
        ("def limit(): return ?", "limit()"),
        ("class C:\n    def set(self, n): self.n = n\nc = C()\nc.set(?)", "c.n"),
        ("%%time\nL = ?", "L"),
        ("exec('L = ?')", "L"),
    ],
)
def test_a_copy_of_an_edited_value_is_stale(any_book, template, default):
    any_book.run(limit=template.replace("?", "1"), app=vault(default))
    any_book.run(limit=template.replace("?", "1"))
    assert any_book.find_stale() is None
    any_book.run(limit=template.replace("?", "2"))
    any_book.assert_fixed_by("app")


@pytest.mark.parametrize(
    "call",
    [
        "alice.deploy(Vault)",
        "sim.check()",
        "Vault.audit(quick=True)",
        "with grail.local(1, 1) as net:\n    net.wallet('bob').deploy(Vault)",
    ],
    ids=["simulation", "check", "audit", "chain"],
)
def test_each_use_of_a_class_warns_and_runs_no_cell(book, call):
    book.run(limit="L = 1", app=vault("L"))
    book.run(sim="sim = grail.simulate(); alice = sim.wallet('alice'); alice.deploy(Vault);")
    book.run(limit="L = 2")
    assert book.find_stale(call) == ["app"]
    assert book.shell.ev("Vault.value") == 1


def test_the_hint_has_all_cells_in_the_order_of_their_inputs(any_book):
    any_book.run(app=vault(), unit="U = 1", other="X = U", limit="L = 10 * U")
    any_book.run(app=vault("L"), unit="U = 2")
    any_book.assert_fixed_by("limit", "app")


@pytest.mark.parametrize("edit", ["L = 5 * 2", "L = 10  # ten", "L = 10\nOTHER = 1"])
def test_an_edit_that_keeps_the_value_is_harmless(any_book, edit):
    any_book.run(limit="L = 10", app=vault("L"))
    any_book.run(limit=edit)
    assert any_book.find_stale() is None


def test_an_unchanged_cell_with_a_new_result_is_an_edit(any_book):
    any_book.run(source="values = iter([1, 2])", limit="L = next(values)", app=vault("L"))
    any_book.run(limit="L = next(values)")
    any_book.assert_fixed_by("app")


def test_a_method_reads_the_new_constant(any_book):
    any_book.run(limit="L = 1", app=vault(rule="n < L"))
    any_book.run(limit="L = 2")
    assert any_book.find_stale() is None


def test_only_ids_show_that_another_cell_rebinds_a_constant(any_book):
    any_book.run(limit="L = 1", app=vault("L"), other="L = 2")
    assert any_book.find_stale() == (None if any_book.has_ids else ["app"])


@pytest.mark.parametrize("other", ["for L in (2, 3): pass", "for n in (2, 3): L = n", "L += 1"])
def test_a_later_loop_or_update_is_no_edit(any_book, other):
    any_book.run(limit="L = 1", app=vault("L"), other=other)
    assert any_book.find_stale() is None


@pytest.mark.parametrize(
    ("template", "app"),
    [
        ("class Base(PooledApp): L = ?", vault(base="Base")),
        ("def mark(method):\n    method.level = ?\n    return method", vault(decorator="@mark")),
    ],
    ids=["base", "decorator"],
)
def test_a_base_or_decorator_is_stale_whichever_cell_redefines_it(any_book, template, app):
    any_book.run(first=template.replace("?", "1"), app=app, second=template.replace("?", "2"))
    any_book.assert_fixed_by("app")


def test_a_subclass_sees_assignments_only_to_its_own_base(any_book):
    base = "class Base(PooledApp): L = 1"
    any_book.run(base=base, limit="Base.L = 2", app=vault(base="Base"))
    any_book.run(limit="Base.L = 3")
    assert any_book.find_stale() is None
    any_book.run(base=base, limit="Base.L = 4")
    any_book.assert_fixed_by("app")


@pytest.mark.parametrize("update", ["L += [2]", "L.append(2)", "L[0] = L[0] * 2", "L = L * 2"])
def test_an_update_that_ran_twice_is_stale(any_book, update):
    any_book.run(limit="L = [1]", update=update, app=vault(rule="n < sum(L)"))
    any_book.run(update=update)
    any_book.assert_fixed_by("limit", "update")


def test_an_update_is_lost_when_the_definition_runs_again(any_book):
    any_book.run(limit="L = [1]", update="L[0] = 2", app=vault(rule="n < L[0]"))
    any_book.run(limit="L = [1]")
    any_book.assert_fixed_by("limit", "update")


def test_a_registered_rule_is_neither_lost_nor_kept_after_an_edit(any_book):
    rules = "RULES = []\ndef register(rule): RULES.append(rule)"
    app = vault(rule="all(rule(n) for rule in RULES)")
    any_book.run(rules=rules, rule="@register\ndef is_small(n): return n < 9", app=app)
    any_book.run(rules=rules)
    any_book.assert_fixed_by("rules", "rule")
    any_book.run(rule="@register\ndef is_small(n): return n < 99")
    any_book.assert_fixed_by("rules", "rule")


def test_a_quoted_annotation_is_followed(any_book):
    any_book.run(base="Size = U64", alias="Amount = Size", app=vault(field="'Amount'"))
    any_book.run(base="Size = grail.U128")
    any_book.assert_fixed_by("alias")


def test_two_cells_may_append_to_one_list(any_book):
    any_book.run(limit="L = []", one="L.append(1)", two="L.append(2)", app=vault("sum(L)"))
    assert any_book.find_stale() is None


def test_a_sweep_below_the_deploy_is_no_lost_update(any_book):
    any_book.run(app=vault(), check="check(Vault)", sweep="for n in (1, 2): Vault.FEE = n")
    any_book.run(app=vault())
    assert any_book.find_stale() is None


@pytest.mark.parametrize(
    "sweep",
    [
        "for L in (?, 5):\n    class Vault(PooledApp):\n        value: U64 = L\n    check(Vault)",
        "for n in (?, 5):\n    Vault.FEE = n\n    check(Vault)",
        f"L = ?\n{vault('L')}check(Vault)\nL = 5\n{vault('L + 1')}check(Vault)",
        "def sweep(n):\n    Vault.FEE = n\n    rows.append(check(Vault))\nsweep(?)\nsweep(5)",
    ],
    ids=["classes", "attribute", "two versions", "helper"],
)
def test_a_cell_with_a_sweep_can_be_edited(any_book, sweep):
    any_book.run(app=vault(), rows="rows = []")
    for value in "112":
        assert any_book.find_stale(sweep.replace("?", value)) is None


def test_only_the_statements_above_a_deploy_have_run(book):
    book.run(limit="L = 1", app=vault("L"))
    book.run(limit="L = 2")
    assert book.find_stale(f"check(Vault)\n{vault('L')}") == ["app"]


def test_a_cache_is_stale_only_if_it_was_filled(any_book):
    helper = "@functools.cache\ndef limit(): return L"
    any_book.run(limit="L = 1", helper=helper, app=vault(rule="n < limit()"))
    any_book.run(limit="L = 2")
    assert any_book.find_stale() is None
    any_book.run(call="limit()", limit="L = 3")
    any_book.assert_fixed_by("helper")
    any_book.run(call="limit()", limit="L = 4", clear="limit.cache_clear(); limit()")
    assert any_book.find_stale() is None


def test_a_cell_that_fails_after_an_edit_has_made_it(any_book):
    any_book.run(limit="L = 1", app=vault("L"))
    any_book.run(limit="L = 2; oops")
    any_book.assert_fixed_by("app")


def test_a_cell_that_fails_before_an_edit_leaves_the_old_value(any_book):
    any_book.run(limit="L = 1", app=vault(rule="n < L"))
    any_book.run(limit="oops; L = 1")
    assert any_book.find_stale() is None
    any_book.run(limit="oops; L = 2")
    assert any_book.find_stale() == ["limit"]


def test_a_failed_run_does_not_refresh_a_class(any_book):
    any_book.run(limit="L = 1", app=vault("L"))
    any_book.run(limit="L = 2", app="oops\n" + vault("L"))
    assert any_book.find_stale() == ["app"]


def test_a_syntax_error_leaves_the_old_class(book):
    book.run(app=vault())
    book.run(app=vault(rule="n oops"))
    assert book.find_stale() == ["app"]


def test_a_renamed_constant_warns_until_a_cell_defines_it(book):
    book.run(limit="L = 1", app=vault("L"))
    book.run(limit="LIMIT = 2")
    assert book.find_stale() == []
    book.run(other="L = 1")
    assert book.find_stale() is None


def test_an_instance_keeps_its_arguments_and_its_class(book):
    deploy = "grail.simulate().wallet('alice').deploy(small)"
    app = vault().replace(" = 0", "")
    book.run(limit="L = 1", app=app, instance="small = Vault(value=L)")
    book.run(limit="L = 2")
    assert book.find_stale(deploy) == ["instance"]
    book.run(instance="small = Vault(value=L)", app=app.replace("n > 0", "n > 1"))
    assert book.find_stale(deploy) == ["app"]


@pytest.mark.parametrize("app", ["Vault(value=L)", "make(L)", "vaults[0]"])
def test_a_stale_argument_of_a_deploy_warns(any_book, app):
    deploy = f"grail.simulate().wallet('alice').deploy(\n    {app}\n);"
    factory = "def make(limit):\n" + indent(vault("limit") + "return Vault", "    ")
    limit = "L = 10 * U\nvaults = [Vault(value=L)]"
    any_book.run(app=vault().replace(" = 0", ""), factory=factory, unit="U = 1", limit=limit)
    any_book.run(unit="U = 2")
    assert any_book.find_stale(deploy) == ["limit"]
    any_book.run(limit=limit)
    assert any_book.find_stale(deploy) is None


def test_another_import_of_the_same_object_is_no_edit(any_book):
    any_book.run(star="from abc import *", gcd="from math import gcd")
    any_book.run(base="class Limits(ABC): L = 4", app=vault(rule="n > gcd(2, Limits.L)"))
    any_book.run(other="from abc import ABC", gcd="from math import *")
    assert any_book.find_stale() is None


def test_a_repeated_call_of_a_library_is_no_update(any_book):
    call = "numpy.append([1], 2)"
    any_book.run(numpy="import numpy", call=call)
    any_book.run(call=call, app=vault("int(numpy.sum([1]))"))
    assert any_book.find_stale() is None


def test_a_huge_literal_does_not_break_the_recorder(book, capsys):
    book.run(number="N = 0x" + "f" * 5_000)
    assert capsys.readouterr() == ("", "")


def test_cells_from_before_the_import_count(shell):
    book = Notebook(shell)
    book.run(limit="L = 1")
    attach_recorder()
    book.run(imports=IMPORTS, app=vault("L"), limit="L = 2")
    book.assert_fixed_by("app")


def run_enum_twice(book, base, rule):
    phase = f"class Phase(enum.{base}):\n    OPEN = 1\n    PAUSED = 2"
    book.run(phase=phase, app=vault("Phase.OPEN", rule, field="Phase"))
    book.run(phase=phase)


@pytest.mark.parametrize(
    ("base", "rule"),
    [
        ("Enum", "self.value != Phase.PAUSED"),
        ("Enum", "Phase.PAUSED is not self.value"),
        ("Enum", "self.value not in [Phase.PAUSED]"),
        ("Flag", "self.value != Phase.PAUSED"),
        ("IntEnum", "self.value is not Phase.PAUSED"),
    ],
)
def test_a_rule_is_not_lost_to_two_definitions_of_an_enum(book, base, rule):
    run_enum_twice(book, base, rule)
    with pytest.raises(InvalidInput, match="two definitions of Phase"):
        trace_rules(book.shell.ev("Vault"))
    with use_edition(Edition(Correction.TWO_DEFINITIONS.since - 1)):
        released_rules = trace_rules(book.shell.ev("Vault"))
    book.assert_fixed_by("app")
    assert trace_rules(book.shell.ev("Vault")) != released_rules


def test_two_definitions_that_no_rule_compares_only_warn(book):
    run_enum_twice(book, "Enum", "self.value.value != Phase.PAUSED.value")
    assert trace_rules(book.shell.ev("Vault"))
    book.assert_fixed_by("app")


@pytest.mark.parametrize(
    ("definition", "default", "rule"),
    [
        ("@dataclasses.dataclass(frozen=True)\nclass T: n: U64", "T(0)", "self.value != T(n)"),
        ("T = enum.Enum('T', 'A B')", "T.A", "self.value not in {T.B}"),
        (
            "def make():\n    class E(enum.Enum): A = 0; B = 1\n    return E\nT = make()",
            "T.A",
            "self.value != T.B",
        ),
    ],
    ids=["record", "set", "factory"],
)
def test_other_comparisons_of_two_definitions_warn(any_book, definition, default, rule):
    any_book.run(types=definition, app=vault(default, rule, field="T"))
    any_book.run(types=definition)
    any_book.assert_fixed_by("app")


def test_two_enums_of_one_factory_are_not_two_definitions(book):
    types = "def make(): return enum.Enum('E', 'A B')\nS = make()\nT = make()"
    book.run(types=types, app=vault("T.A", "self.value in (S.A, T.A)", field="T"))
    assert book.find_stale() is None
    assert trace_rules(book.shell.ev("Vault"))


def test_an_app_that_has_lost_its_rule_opens_with_a_warning(book, monkeypatch):
    run_enum_twice(book, "Enum", "n > 0 and self.value != Phase.PAUSED")
    with grail.local(1, 1, automine=True) as net:
        with monkeypatch.context() as release, warnings.catch_warnings(action="ignore"):
            release.setattr(edition, "_edition", ContextVar("edition", default=Edition.EIGHTH))
            net.wallet("alice").deploy(book.shell.ev("Vault"), name="OLD")
        with warnings.catch_warnings(record=True, action="always") as caught:
            assert net.app("OLD", book.shell.ev("Vault")).state.value.name == "OPEN"
        assert any("by an earlier version" in str(each.message) for each in caught)
        book.assert_fixed_by("app")
        with pytest.raises(InvalidInput):
            net.app("OLD", book.shell.ev("Vault"))
