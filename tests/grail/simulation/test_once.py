"""A repeated `deploy(once=)` returns its app only for the same rules, arguments and entries."""

import linecache
import pickle

import pytest

import grail
from grail.errors import InvalidInput

CELL = """
import enum, grail
from grail import U64, U128, Map

TAX = 3

class Size(enum.IntEnum):
    BOX = 12

def taxed(price):
    return price + TAX

class Shop(grail.PooledApp):
    prices: Map[U64, U64] = Map(..., capacity=7)
    rent: U64
    sold: U64 = 0
    MARGIN = 5

    @grail.action
    def cost(self, tx, item: U64 = 1) -> U64:
        return 2 * taxed(self.prices[item]) * Size.BOX + self.MARGIN + int(1e3)

shop = alice.deploy(Shop, prices={1: 10}, rent=4, name="SHOP", once="shop")
"""


@pytest.fixture
def run(monkeypatch):
    """Run cells in one namespace, as a notebook does."""
    names = {"__name__": "notebook", "alice": grail.simulate().wallet("alice")}

    def run(cell):
        file = f"<cell {hash(cell)}>"
        monkeypatch.setitem(linecache.cache, file, (0, None, cell.splitlines(True), file))
        exec(compile(cell, file, "exec"), names)
        return names["shop"].contract

    return run


@pytest.mark.parametrize(
    "edit",
    [
        ("2 * taxed", "3 * taxed"),
        ("price + TAX", "price * TAX"),
        ("TAX = 3", "TAX = 4"),
        ("MARGIN = 5", "MARGIN = 6"),
        ("BOX = 12", "BOX = 6"),
        ("1e3", "1e4"),
        ("U64 = 0", "U64 = 9"),
        ("U64 = 1", "U64 = 2"),
        ("rent: U64", "rent: U128"),
        ("capacity=7", "capacity=99"),
        ("{1: 10}", "{1: 20}"),
        ("rent=4", "rent=5"),
        ("Shop", "Store"),
    ],
    ids=lambda edit: edit[1],
)
def test_an_edited_cell_is_refused_and_the_first_one_still_returns_its_app(run, edit):
    first = run(CELL)
    with pytest.raises(InvalidInput, match="once='shop'"):
        run(CELL.replace(*edit))
    assert run(CELL) == first


def test_a_call_a_comment_and_another_name_leave_it_the_same_deploy(run):
    first = run(f"{CELL}alice.use(shop.cost())")
    assert run(f"# my shop\n{CELL}") == run(CELL.replace("SHOP", "STORE")) == first
    assert run("shop = alice.simulation.app('STORE')") == first


def test_a_key_in_a_pickle_returns_its_app():
    def deploy(sim):
        pool = grail.Pool(asset_a="A", asset_b="B", fee=30)
        return sim.wallet("alice").deploy(pool, a=10**9, b=10**9, once="pool").contract

    sim = grail.simulate()
    for name in "AB":
        sim.wallet("alice").issue(10**15, name)
    assert deploy(sim) == deploy(pickle.loads(pickle.dumps(sim)))


JAR = """
import enum, grail

LIMIT = 100

class Step(enum.Enum):
    SMALL = 2

def scale(n):
    result = n * Step.SMALL.value
    return result

def is_small(n):
    return n < LIMIT

class Jar(grail.PooledApp):
    apps_may_read = True
    total: grail.U64 = 0
    marks: list[grail.U64] = [0] * 2

    @grail.action
    def add(self, tx, n: grail.U64):
        if n == 13:
            raise ValueError("unlucky")
        self.total += self._extra() + scale(n)

    def _extra(self):
        return 1

    @property
    def label(self):
        return 7

    @grail.invariant
    def stays_small(self, step):
        return is_small(self.total)
    # more

shop = alice.deploy(Jar, name="JAR", once="jar")
"""


@pytest.mark.parametrize(
    "edit",
    [
        ("# more", "@grail.invariant\n    def is_odd(self, step): return self.total % 2"),
        ("LIMIT = 100", "LIMIT = 200"),
        ("n < LIMIT", "n <= LIMIT"),
        ("result", "product"),
        ("    return result", "    print(n, is_small(n))\n    return result"),
        ("def scale(n):", "def scale(n):\n    'Scale it.'"),
        ("_extra", "_bonus"),
        ("# more", "UNUSED = 5"),
        ("return 7", "return 8"),
    ],
    ids=lambda edit: edit[1],
)
def test_an_edit_that_is_no_part_of_the_id_returns_the_first_app(run, edit):
    first = run(JAR)
    assert run(f"\n{JAR.replace(*edit)}alice.use(shop.add(3))") == first
    assert run("shop = alice.simulation.app('JAR', Jar)\nassert shop.state.total == 7") == first


@pytest.mark.parametrize(
    "edit",
    [("SMALL = 2", "SMALL = 3"), ("[0] * 2", "[1] * 2"), ("return 1", "return 2"), ("unl", "l")],
    ids=lambda edit: edit[1],
)
def test_an_edit_that_changes_the_id_is_refused(run, edit):
    run(JAR)
    with pytest.raises(InvalidInput, match="once='jar'"):
        run(JAR.replace(*edit))


def test_the_handle_of_a_repeat_has_the_edited_property(run):
    run(JAR)
    run(f"{JAR.replace('return 7', 'return 8')}assert shop.label == 8")
    run("assert alice.simulation.app('JAR', Jar).label == 8")


READER = """
class Reader(grail.PooledApp):
    jar: Jar

    @grail.action
    def read(self, tx):
        return self.jar.total

alice.deploy(Reader(jar=shop))
"""


def test_a_repeat_fits_an_app_field_unless_the_caller_would_read_an_old_property(run):
    run(JAR)
    run(JAR.replace("return 7", "return 8") + READER)
    with pytest.raises(InvalidInput):
        run(READER.replace("total", "label"))
