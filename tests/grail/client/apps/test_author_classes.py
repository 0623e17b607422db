"""A handle decodes enums and records through its app's class, and warns if it lacks the class."""

import copy
import io
import json
import pickle
import sys
import warnings
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass
from enum import Enum
from typing import NamedTuple

import pytest

import grail
from grail import U64, Map, Owner, PooledApp, Set, action
from grail.client.guards import enum_warning
from grail.contract.datatypes.abi import defined
from grail.contract.datatypes.abi.record import Record
from grail.contract.datatypes.composites.enums import get_enum_class


class Tier(Enum):
    BASIC = 1
    GOLD = 2


class Span(NamedTuple):
    first: U64
    last: U64

    @property
    def length(self):
        return self.last - self.first


@dataclass
class Card:
    points: U64 = 0
    valid: Span = Span(0, 0)  # noqa: RUF009 -- a tuple

    def earn(self, points):
        self.points += points
        return self.points + self.valid._replace(first=0).length


class Summary(NamedTuple):
    count: U64
    total: U64

    def mean(self):
        return self.total // self.count


class Club(PooledApp):
    season: Span = Span(2, 9)
    cards: Map[Owner, Card] = Map(capacity=7)

    @action
    def join(self, tx, tier: Tier):
        self.cards[tx.sender] = Card(10, self.season)
        tx.emit("Joined", who=tx.sender, tier=tier, valid=self.season)
        return Summary(self.season.first, self.season.last)


@pytest.fixture(scope="module")
def local_network():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        net.wallet("fred").deploy(Club, name="CLUB")
        yield net


@pytest.fixture(params=["simulated", "local"])
def net(request):
    if request.param == "local":
        network = request.getfixturevalue("local_network")
    else:
        network = grail.simulate()
        network.wallet("fred").deploy(Club, name="CLUB")
    with network.undo():
        yield network


def run_one_round(keeper):
    """Return the lines about the enum that a round logs."""
    log = io.StringIO()
    with redirect_stdout(log), redirect_stderr(log):
        if hasattr(keeper.wallet, "simulation"):
            keeper.step()
        else:
            keeper.on_block(keeper.stop)
            keeper.run()
    return [line for line in log.getvalue().splitlines() if "Tier" in line and "Club" in line]


def test_a_keeper_without_the_class_warns_and_logs(net):
    with net.wallet("erin").keep() as keeper:
        with pytest.warns(grail.EnumWarning, match="Tier") as caught:
            net.app("CLUB")
        assert caught[0].filename == __file__
        assert len(run_one_round(keeper)) == 1


def test_a_filter_of_the_category_also_silences_the_log(net):
    with net.wallet("erin").keep() as keeper, warnings.catch_warnings():
        warnings.simplefilter("ignore", grail.EnumWarning)
        net.app("CLUB")
        assert run_one_round(keeper) == []


def test_a_process_that_only_imports_the_enum_is_warned(local_network, monkeypatch):
    monkeypatch.setattr(defined, "enum_classes", {})
    with pytest.warns(grail.EnumWarning):
        club = local_network.app("CLUB")
    preview = club.preview(local_network.wallet("fred"), club.join("GOLD"))
    assert preview.events[0].tier == "GOLD"
    with pytest.raises(AttributeError, match=r"net\.app"):
        _ = club.state.season.length


def test_other_enums_cause_no_warning(local_network, monkeypatch):
    loaded = [Enum("Tier", "BASIC SILVER"), Enum("Level", "BASIC GOLD")]
    monkeypatch.setattr(enum_warning, "iter_subclasses", lambda _: loaded)
    assert local_network.app("CLUB").name == "CLUB"  # a warning would fail the test


def test_a_keeper_with_the_class_gets_members_whatever_else_is_compiled(net):
    club = net.app("CLUB", Club)
    net.wallet("fred").use(club.join(Tier.GOLD))
    get_enum_class(Enum("Tier", "BASIC GOLD"))
    tiers = []
    with net.wallet("erin").keep() as keeper:

        @keeper.on_event(club, "Joined", since=0, confirmations=1)
        def collect(event):
            tiers.append(event.tier)

        assert run_one_round(keeper) == []
    assert tiers == [Tier.GOLD]


def test_an_old_handle_follows_an_enum_that_a_notebook_defines_again(monkeypatch):
    fred = grail.simulate().wallet("fred")
    club = fred.deploy(Club)
    redefined = Enum("Tier", "BASIC GOLD")
    monkeypatch.setattr(sys.modules[__name__], "Tier", redefined)
    with warnings.catch_warnings(action="ignore"):  # the handle is outdated
        receipt = fred.use(club.join("GOLD"))
    get_enum_class(redefined)
    assert receipt.events[0].tier is redefined.GOLD


def test_records_have_their_methods_wherever_they_appear(net):
    club = net.app("CLUB", Club)
    fred = net.wallet("fred")
    receipt = fred.use(club.join(Tier.GOLD), once="join")
    assert club.state.season.length == receipt.events[0].valid.length == 7
    assert receipt.returned.mean() == 4
    assert fred.use(club.join(Tier.GOLD), once="join").returned.mean() == 4
    cards = [club.state.cards[fred], *club.state.cards.values(), *receipt.wrote.values()]
    cards += club.history()[-1].wrote.values()
    assert [card.earn(1) for card in cards] == [20] * 4
    assert [card.points for card in cards] == [10] * 4


def test_a_record_with_methods_is_still_plain_data():
    @dataclass(frozen=True, slots=True)
    class Loan:
        debt: int

        def __post_init__(self):
            raise AssertionError

        def double(self):
            return 2 * self.debt

    record = Record.of({"debt": 3}, Loan)
    assert record.double() == copy.deepcopy(record).double() == 6
    assert type(record) is Record
    assert json.dumps([record, vars(record)]) == '[[3], {"debt": 3}]'
    restored = pickle.loads(pickle.dumps(record))
    assert (restored, restored.debt, hasattr(restored, "double")) == ((3,), 3, False)


class Books(PooledApp):
    book: Map[U64, Map[Owner, U64]] = Map(capacity=7)
    seen: Map[tuple[U64, U64], Set[Owner]] = Map(capacity=7)

    @action
    def add(self, tx, market: U64, amount: U64):
        self.book[market][tx.sender] += amount
        self.seen[market, 0].add(tx.sender)


def test_nested_groups_entries_as_an_invariant_sees_them(net):
    fred = net.wallet("fred")
    erin = net.wallet("erin")
    app = fred.deploy(Books)
    for wallet, market, amount in [(fred, 1, 5), (erin, 2, 6), (erin, 1, 7)]:
        wallet.use(app.add(market, amount))
    book = app.state.book.nested()
    assert book == copy.deepcopy(book) == {1: {"fred": 5, "erin": 7}, 2: {"erin": 6}}
    assert (book[1][erin], book[2][fred], book[3][fred], book.get(3)) == (7, 0, 0, None)
    assert (erin in book[2], fred in book[2]) == (True, False)
    assert app.state.seen.nested() == {(1, 0): {"fred", "erin"}, (2, 0): {"erin"}}
    assert list(app.state.book) == [(1, "fred"), (2, "erin"), (1, "erin")]
