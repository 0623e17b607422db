"""A notebook's classes are stored as source, keep their rules, and change no class at a load."""

import linecache
import pickle
import sys
import warnings
from itertools import count
from textwrap import indent
from types import ModuleType, SimpleNamespace

import cloudpickle
import pytest

import grail
from grail.contract.execution.plain.edits import RulesWarning
from grail.errors import InvalidInput
from grail.pickling import functions
from grail.pickling.pickler import Isolated
from grail.studies.workers import _PortableFunction

pytestmark = pytest.mark.filterwarnings("error::grail.contract.execution.plain.edits.RulesWarning")

IMPORTS = """
import abc, argparse, collections, dataclasses, enum, functools, math, typing
from dataclasses import dataclass, field
import grail
"""
PHASE = "class Phase(enum.Enum):\n    OPEN = 1\n    CLOSED = 2\n"
HELPER = "def get_fee():\n    return FEE"
SHOP = """
class Shop(grail.PooledApp):
    phase: Phase = Phase.OPEN
    visits: grail.Map[Phase, grail.U64] = grail.Map(capacity=3)

    @grail.action
    def buy(self, tx):
        assert self.phase is Phase.OPEN
        self.visits[self.phase] += 1
        tx.pay_in(grail.SATS, 10_000 + get_fee())
        tx.emit("Bought", phase=self.phase)
        return self.phase

    @grail.metric
    def is_open(self) -> int:
        return int(self.phase is Phase.OPEN)
"""
CELL_NUMBERS = count()


class Notebook:
    """Runs cells in a `__main__` of its own."""

    def __init__(self, monkeypatch, path):
        self._monkeypatch = monkeypatch
        self._path = path
        self.restart()

    def restart(self):
        self.main = ModuleType("__main__")
        self._monkeypatch.setitem(sys.modules, "__main__", self.main)
        cloudpickle.cloudpickle._DYNAMIC_CLASS_TRACKER_BY_ID.clear()
        self.run(IMPORTS)

    def run(self, *cells):
        for cell in cells:
            file = f"ipykernel/saved-{next(CELL_NUMBERS)}.py"
            linecache.cache[file] = len(cell), None, cell.splitlines(keepends=True), file
            exec(compile(cell, file, "exec", dont_inherit=True), vars(self.main))

    def deploy_shop(self):
        alice = grail.simulate().wallet("alice")
        return alice, alice.deploy(self.main.Shop, name="SHOP")

    def dump(self, value):
        grail.dump(value, self._path)

    def load(self):
        return grail.load(self._path)

    def reopen(self, value):
        self.dump(value)
        self.restart()
        return self.load()


@pytest.fixture
def notebook(monkeypatch, tmp_path):
    notebook = Notebook(monkeypatch, tmp_path / "saved.pickle")
    notebook.run("FEE = 30", PHASE, HELPER, SHOP)
    return notebook


@pytest.fixture(params=["grail.dump", "a worker", "pickle"])
def round_trip(request, notebook):
    if request.param == "grail.dump":
        return lambda value: notebook.dump(value) or notebook.load()
    dumps = cloudpickle.dumps if request.param == "a worker" else pickle.dumps
    return lambda value: pickle.loads(dumps(value))


def measure_fee(alice, shop):
    return -alice.use(shop.buy()).gets["sats"] - 10_000


def test_a_load_changes_no_class_of_the_program(notebook, round_trip):
    alice, shop = notebook.deploy_shop()
    receipt = alice.use(shop.buy())
    members = dict(vars(notebook.main.Shop))
    loaded = round_trip((alice, shop, receipt, shop.state, shop.history()))
    assert vars(notebook.main.Shop) == members
    for notebook.main.FEE in 5, 50:
        assert measure_fee(*notebook.deploy_shop()) == notebook.main.FEE
    assert measure_fee(*loaded[:2]) == 30


def test_a_result_changes_no_method_of_an_enum(notebook, round_trip):
    notebook.run(PHASE + "    def fee(self):\n        return FEE", SHOP)
    alice, shop = notebook.deploy_shop()
    receipt = alice.use(shop.buy())
    state, *_ = round_trip((shop.state, shop.state.visits, receipt, shop.history(), shop.events()))
    notebook.main.FEE = 5
    assert notebook.main.Phase.OPEN.fee() == 5
    assert state.phase is notebook.main.Phase.OPEN


def test_an_isolated_function_changes_no_class_that_it_uses(notebook, round_trip):
    notebook.run("def get_class():\n    return Shop")
    get_class = round_trip(Isolated(notebook.main.get_class))
    assert get_class().__name__ == "Shop"
    notebook.main.FEE = 5
    assert measure_fee(*notebook.deploy_shop()) == 5


@pytest.mark.parametrize(
    ("before", "expression", "edit"),
    [
        ("", "FEE", "def get_fee():\n    return 500"),
        ("", "FEE", "FEE = 500"),
        ("RULES = [lambda: 30]", "RULES[0]()", "RULES[0] = lambda: 500"),
        ("class Terms:\n    fee = 30", "Terms.fee", "Terms.fee = 500"),
        ("class Terms: pass\nterms = Terms()\nterms.f = lambda: 30", "terms.f()", "terms.f = int"),
        ("@functools.cache\ndef rate():\n    return FEE", "rate()", "FEE = 500"),
        ("", "abs(30)", "abs = None"),
        ("class A:\n    fee = 30\nclass B(A): pass", "B.fee", "B.fee = 500"),
        ("class A:\n    fee = 30\na = A()", "a.fee", "a.fee = 500"),
        ("class A(dict): pass\na = A(fees=[30])", "a['fees'][0]", "a['fees'][0] = 500"),
        ("A = [30]\nread = functools.partial(max, A)", "read()", "A[0] = 500"),
        ("def f():\n    return f.g()\nf.g = lambda: 30", "f()", "f.g = int"),
        ("class A(enum.Enum):\n    X = 1\nA.X.fee = 30", "A.X.fee", "A.X.fee = 500"),
        (
            "@dataclass(frozen=True, slots=True)\nclass A:\n    x: int\na = A(30)",
            "a.x",
            "a = A(500)",
        ),
    ],
)
def test_a_pickle_has_the_rules_of_the_deploy(notebook, round_trip, before, expression, edit):
    notebook.run(before, f"def get_fee():\n    return {expression}")
    deployed = notebook.deploy_shop()
    notebook.run(edit)
    assert measure_fee(*round_trip(round_trip(deployed))) == 30


def test_a_pickle_has_the_deployed_helper_of_an_invariant(notebook):
    invariant = "    @grail.invariant\n    def is_sound(self, step):\n        return holds()"
    notebook.run("def holds():\n    return True", SHOP + invariant)
    alice = grail.simulate(invariants=True).wallet("alice")
    shop = alice.deploy(notebook.main.Shop)
    notebook.run("def holds():\n    return False")
    assert measure_fee(*notebook.reopen((alice, shop))) == 30


def test_a_pickle_lacks_an_action_that_was_added_after_the_deploy(notebook):
    deployed = notebook.deploy_shop()
    notebook.run("@grail.action\ndef sell(self, tx): pass\nShop.sell = sell")
    _, shop = notebook.reopen(deployed)
    assert not hasattr(shop, "sell")


@pytest.mark.parametrize("is_defined_first", [True, False])
def test_a_loaded_enum_equals_the_programs(notebook, is_defined_first):
    notebook.dump(notebook.deploy_shop())
    notebook.restart()
    notebook.run(PHASE * is_defined_first)
    alice, shop = notebook.load()
    notebook.run(PHASE * (not is_defined_first))
    phase = notebook.main.Phase
    assert measure_fee(alice, shop) == 30
    assert shop.state.phase == phase.OPEN != phase.CLOSED != shop.state.phase
    assert dict(shop.state.visits.items()) == {phase.OPEN: 1}
    assert shop.state.phase is phase.OPEN or not is_defined_first
    assert shop.is_open() == 1


def test_an_enum_with_other_members_is_not_taken(notebook):
    notebook.dump(notebook.deploy_shop())
    notebook.run(PHASE + "    SOLD = 3")
    _, shop = notebook.load()
    assert list(type(shop.state.phase).__members__) == ["OPEN", "CLOSED"]


def test_an_enums_edited_method_does_not_reach_a_loaded_app(notebook):
    method = PHASE + "    def fee(self):\n        return {}"
    notebook.run(method.format(30), "def get_fee():\n    return Phase.OPEN.fee()", SHOP)
    notebook.dump(notebook.deploy_shop())
    notebook.run(method.format(500))
    alice, shop = notebook.load()
    assert measure_fee(alice, shop) == 30
    assert shop.state.phase == notebook.main.Phase.OPEN


DEFINITIONS = {
    "dataclass": (
        (
            "@dataclass(frozen=True, order=True)\nclass A:\n    x: int\n    y: list = field(default_factory=list)\n"
            "    z: typing.ClassVar[int] = 4\n    def __post_init__(self):\n        self.y.append(self.z)"
        ),
        "repr(A(1)), A(1) < A(2), A(1) == A(1)",
    ),
    "slots": ("@dataclass(slots=True)\nclass A:\n    x: int = 3\nONE = A(1)", "A().x, ONE.x"),
    "inheritance": (
        (
            "@dataclass\nclass A:\n    x: int = 1\n    def f(self):\n        return self.x\n"
            "@dataclass\nclass B(A):\n    y: int = 2\n    def f(self):\n        return super().f() + self.y"
        ),
        "B(3).f(), repr(B())",
    ),
    "named tuple": (
        "class A(typing.NamedTuple):\n    x: int\n    y: int = 2\n    def f(self):\n        return ONE.x\nONE = A(1)",
        "A(5)._replace(y=3)._asdict(), A(5).f(), repr(ONE)",
    ),
    "flag": ("class A(enum.Flag):\n    X = 1\n    Y = 2\n    BOTH = 3", "(A.X | A.Y) is A.BOTH"),
    "enum with attributes": (
        "class A(enum.Enum):\n    X = 1, 2\n    def __init__(self, a, b):\n        self.b = b",
        "A.X.b",
    ),
    "generic": ("T = typing.TypeVar('T')\nclass A(typing.Generic[T]):\n    x = 1", "A[int]().x"),
    "protocol": (
        "class A(typing.Protocol):\n    def f(self): ...\nclass B(A):\n    x = 1",
        "B().x",
    ),
    "lambdas on one line": ("a, b = lambda x: x + 1, lambda x: x + 2", "a(1), b(1)"),
    "shared closure": (
        (
            "def make():\n    n = 0\n    def add():\n        nonlocal n\n        n += 1\n"
            "    return add, lambda: n\nadd, get = make()"
        ),
        "add(), get() > 0",
    ),
    "cached property": (
        "class A:\n    @functools.cached_property\n    def x(self):\n        return math.isqrt(9)",
        "A().x",
    ),
    "frozen slots": (
        "@dataclass(frozen=True, slots=True)\nclass A:\n    x: int\nONE = A(1)",
        "ONE.x",
    ),
    "keyword-only fields": (
        "@dataclass\nclass A:\n    x: int\n    _: dataclasses.KW_ONLY\n    y: int = 1",
        "repr(A(1, y=2)), A.__match_args__",
    ),
    "a record as the key of its own table": (
        (
            "@dataclass(frozen=True)\nclass A:\n    x: int\n    def f(self):\n"
            "        return FEES.get(self, 0)\nFEES = {A(1): 30}"
        ),
        "A(1).f()",
    ),
    "abstract base": (
        (
            "class B(abc.ABC):\n    @abc.abstractmethod\n    def f(self): ...\n"
            "class A(collections.abc.Sized):\n    def __len__(self):\n        return 3"
        ),
        "len(A()), B.__abstractmethods__",
    ),
    "enum whose values differ from its numbers": (
        (
            "class A(int, enum.Enum):\n    def __new__(cls, number, label):\n"
            "        member = int.__new__(cls, number)\n        member._value_ = label\n"
            "        return member\n    X = 7, '3'"
        ),
        "A.X + 0, A.X.value, A('3').name",
    ),
    "flag's boundary": ("class A(enum.Flag, boundary=enum.KEEP):\n    X = 1", "A(3).value"),
    "hook for subclasses": (
        (
            "class B:\n    fees = []\n    def __init_subclass__(cls, fee):\n"
            "        cls.fees.append(fee)\nclass A(B, fee=5): pass"
        ),
        "A.fees",
    ),
    "typed dict": ("class A(typing.TypedDict):\n    x: int", "A(x=1)"),
    "type alias": ("type A = list[int]", "A.__value__"),
    "partial method": (
        "class A:\n    def g(self, x):\n        return x\n    f = functools.partialmethod(g, 3)",
        "A().f()",
    ),
    "annotation of an inner class": (
        "Fee = int\ndef make():\n    class A:\n        x: Fee\n    return A",
        "make().__annotations__",
    ),
    "postponed annotation": (
        "from __future__ import annotations\ndef f(phase: Phase): pass",
        "typing.get_type_hints(f)['phase'].__name__",
    ),
}


@pytest.mark.parametrize("name", DEFINITIONS)
def test_a_definition_runs_on_another_python(notebook, monkeypatch, name):
    cell, expression = DEFINITIONS[name]
    notebook.run(cell, f"def probe():\n    return {expression}")
    expected = notebook.main.probe()
    notebook.dump(notebook.main.probe)
    notebook.restart()
    monkeypatch.setattr(functions, "PYTHON_VERSION", (3, 99))
    assert notebook.reopen(notebook.load())() == expected


def test_a_dump_has_only_the_statements_that_define_its_functions(notebook, tmp_path):
    notebook.run("PASSWORD = 'hunter2'\ndef double(x):\n    return 2 * x")
    assert notebook.reopen(notebook.main.double)(4) == 8
    data = (tmp_path / "saved.pickle").read_bytes()
    assert b"hunter2" not in data
    assert b"cloudpickle" not in data


def test_bytecode_runs_only_on_the_python_that_the_file_names(notebook, monkeypatch):
    cell = "def scale(x, /, *rest, by=2, **options):\n    return x * by * FEE"
    exec(compile(cell, "<no source>", "exec"), vars(notebook.main))
    assert notebook.reopen(notebook.main.scale)(1) == 60
    monkeypatch.setattr(functions, "PYTHON_VERSION", (3, 99))
    scale = notebook.reopen(notebook.load())
    with pytest.raises(InvalidInput, match="scale"):
        scale(1)
    notebook.run("FEE = 1", cell)
    assert scale(1, by=3) == 90


def test_a_file_of_cloudpickle_runs_source_and_no_bytecode(notebook, tmp_path):
    notebook.run("def unused():\n    return 1")
    data = cloudpickle.dumps((notebook.main.Shop, notebook.main.unused))
    (tmp_path / "saved.pickle").write_bytes(data)
    notebook.restart()
    notebook.main.Shop, unused = notebook.load()
    assert measure_fee(*notebook.deploy_shop()) == 30
    with pytest.raises(InvalidInput, match="unused"):
        unused()


def test_a_file_of_cloudpickle_has_an_instance_with_frozen_slots(notebook, tmp_path):
    notebook.run(DEFINITIONS["frozen slots"][0])
    (tmp_path / "saved.pickle").write_bytes(cloudpickle.dumps(notebook.main.ONE))
    notebook.restart()
    assert notebook.load().x == 1


def test_an_edited_imported_helper_of_a_notebooks_class_warns(notebook, tmp_path, monkeypatch):
    def import_helper(fee):
        (folder := tmp_path / str(fee)).mkdir()
        (folder / "shop_fees.py").write_text(f"def get_fee():\n    return {fee}\n")
        monkeypatch.syspath_prepend(folder)
        monkeypatch.delitem(sys.modules, "shop_fees", raising=False)
        notebook.run("from shop_fees import get_fee")

    import_helper(30)
    notebook.dump(notebook.deploy_shop())
    import_helper(500)
    with warnings.catch_warnings(action="always"), pytest.warns(RulesWarning, match="Shop"):
        notebook.load()


@pytest.fixture
def without_source(notebook, monkeypatch):
    """A restarted notebook, whose file has an app without source and of another Python."""
    alice, shop = notebook.deploy_shop()
    alice.use(shop.buy())
    with monkeypatch.context() as patch:
        patch.setattr(functions, "find_source", lambda *_: None)
        patch.setattr(functions, "PYTHON_VERSION", (3, 11))
        notebook.dump((alice, shop))
    notebook.restart()
    return notebook


def test_an_app_without_source_takes_its_cells_and_checks_their_hash(without_source):
    without_source.run("FEE = 500", PHASE, HELPER, SHOP)
    assert measure_fee(*without_source.load()) == 30
    without_source.run(HELPER + " + 1")
    with pytest.warns(RulesWarning, match="Shop"):
        without_source.load()


@pytest.mark.parametrize("is_dumped_again", [False, True])
def test_an_action_without_source_raises_until_its_cell_has_run(without_source, is_dumped_again):
    loaded = without_source.load()
    alice, shop = without_source.reopen(loaded) if is_dumped_again else loaded
    assert shop.state.visits["OPEN"] == 1
    with pytest.raises(InvalidInput, match=r"Shop\.buy"):
        alice.use(shop.buy())
    without_source.run("FEE = 500", PHASE, HELPER, SHOP)
    assert measure_fee(alice, shop) == 30
    assert shop.state.visits["OPEN"] == 2
    assert [event.phase.name for event in shop.events("Bought")] == ["OPEN", "OPEN"]
    assert measure_fee(*without_source.reopen((alice, shop))) == 30


def test_an_edited_cell_after_the_load_warns(without_source):
    alice, shop = without_source.reopen(without_source.load())
    without_source.run(PHASE, HELPER + " + 1", SHOP)
    with pytest.warns(RulesWarning, match="Shop"):
        assert measure_fee(alice, shop) == 31


def test_a_cell_that_cannot_be_checked_yet_warns(without_source):
    alice, shop = without_source.load()
    without_source.run(PHASE, SHOP)
    with pytest.warns(RulesWarning, match="get_fee"), pytest.raises(InvalidInput, match="get_fee"):
        alice.use(shop.buy())
    without_source.run(HELPER)
    assert measure_fee(alice, shop) == 30


def test_a_function_under_a_cells_magic_is_stored_as_source(notebook, monkeypatch):
    cell = "def double(x):\n    return 2 * x"
    shell = SimpleNamespace(
        history_manager=SimpleNamespace(input_hist_raw=["%%time\n" + cell]), transform_cell=str
    )
    exec(compile(cell, "<timed exec>", "exec"), vars(notebook.main))
    with monkeypatch.context() as patch:
        patch.setitem(sys.modules, "IPython", SimpleNamespace(get_ipython=lambda: shell))
        notebook.dump(notebook.main.double)
    notebook.restart()
    monkeypatch.setattr(functions, "PYTHON_VERSION", (3, 99))
    assert notebook.load()(4) == 8


def test_each_corrupt_byte_of_the_header_is_rejected(notebook, tmp_path):
    notebook.dump(1)
    data = (tmp_path / "saved.pickle").read_bytes()
    for index in range(50):
        corrupt = data[:index] + bytes([data[index] ^ 1]) + data[index + 1 :]
        (tmp_path / "saved.pickle").write_bytes(corrupt)
        with pytest.raises(InvalidInput):
            notebook.load()


def copy_in_place(value):
    """Do what a local Dask client does: cloudpickle replaces the methods of the classes."""
    return pickle.loads(cloudpickle.dumps(value))


SETTINGS = "@dataclass\nclass Settings:\n    fee: int\n\nSETTINGS = Settings(30)"
RULES = "class Rules:\n    @staticmethod\n    def get_fee():\n        return FEE"
FACTORY = f"def make_shop():{indent(SHOP, '    ')}    return Shop\nShop = make_shop()"
EDITS = {
    "a constant": ("", "FEE = 50"),
    "a helper": ("", "def get_fee():\n    return FEE + 20"),
    "a list": ("FEES = [30]\ndef get_fee():\n    return FEES[0]", "FEES[0] = 50"),
    "an object": (f"{SETTINGS}\ndef get_fee():\n    return SETTINGS.fee", "SETTINGS.fee = 50"),
}


@pytest.mark.parametrize("edit", EDITS)
def test_a_class_that_cloudpickle_has_frozen_is_rejected_after_an_edit(notebook, edit):
    setup, change = EDITS[edit]
    notebook.run(setup)
    copy_in_place(notebook.main.Shop)
    assert measure_fee(*notebook.deploy_shop()) == 30

    notebook.run(change)
    with pytest.raises(InvalidInput, match="old copy of get_fee") as caught:
        notebook.deploy_shop()
    assert "Shop" in caught.value.hint

    notebook.run(SHOP)
    assert measure_fee(*notebook.deploy_shop()) == 50


@pytest.mark.parametrize(
    ("setup", "sent"),
    [(FACTORY, "Shop"), (f"{RULES}\ndef get_fee():\n    return Rules.get_fee()", "Rules")],
    ids=["a factory's class", "a helper's class"],
)
def test_other_frozen_classes_are_rejected_too(notebook, setup, sent):
    notebook.run(setup)
    copy_in_place(getattr(notebook.main, sent))
    notebook.run("FEE = 50")
    with pytest.raises(InvalidInput, match="old copy"):
        notebook.deploy_shop()

    notebook.run(setup)
    assert measure_fee(*notebook.deploy_shop()) == 50


def test_a_loaded_class_keeps_its_constant_also_after_a_trip_to_a_worker(notebook):
    notebook.main.Shop = notebook.reopen(notebook.main.Shop)
    notebook.run("FEE = 50", HELPER)
    assert measure_fee(*notebook.deploy_shop()) == 30
    copy_in_place(notebook.main.Shop)
    assert measure_fee(*notebook.deploy_shop()) == 30


SWEEP = """
def play(fee):
    global FEE
    FEE = fee
    alice = grail.simulate().wallet("alice")
    return -alice.use(alice.deploy(Shop).buy()).gets["sats"] - 10_000
"""


def test_a_sweep_in_a_worker_gets_its_own_constant_or_is_rejected(notebook):
    notebook.run(SWEEP)
    first_task = cloudpickle.dumps(notebook.main.play)
    assert pickle.loads(first_task)(40) == 40  # as a thread does, which freezes the class
    second_task = cloudpickle.dumps(notebook.main.play)

    notebook.restart()
    notebook.run("FEE = 1", HELPER)  # a spawned worker imports the script again
    assert pickle.loads(first_task)(50) == 50
    with pytest.raises(InvalidInput, match="old copy"):
        pickle.loads(second_task)(50)


def test_a_worker_that_imports_the_script_again_keeps_the_values_that_it_was_sent(notebook):
    sent = cloudpickle.dumps(notebook.main.Shop)
    notebook.restart()
    notebook.run("FEE = 1", PHASE, HELPER, SHOP)
    alice = grail.simulate().wallet("alice")
    assert measure_fee(alice, alice.deploy(pickle.loads(sent))) == 30


def test_a_study_sends_no_frozen_class_to_a_worker(notebook):
    notebook.run(SWEEP.replace("global FEE\n    FEE = fee", "pass"))
    copy_in_place(notebook.main.Shop)
    notebook.run("FEE = 50")
    sent = cloudpickle.dumps(_PortableFunction(notebook.main.play))

    notebook.restart()
    assert "old copy" in pickle.loads(sent)(0).reason  # so the parent plays it, and rejects it
