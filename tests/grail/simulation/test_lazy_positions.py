"""`app.positions` decodes only what is read. The eager path of receipts is its reference."""

import copy
import dataclasses
import gc
import pickle
import weakref
from typing import Annotated
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail import U64, Map, Owner, Token, action
from grail.client.app_coins import CoinView, Positions
from grail.contract.app_class.call import STATE
from grail.contract.execution.plain.app import PlainApp
from grail.errors import InvalidInput
from grail.simulation.reading.views import Views


class Tickets(grail.PooledApp):
    """Its views depend on the height, on a map, and on how often `before` has run."""

    gold: Token
    ticks: U64 = 0
    bonus: Map[U64, U64] = Map(capacity=7)

    class Ticket(grail.Guarded):
        owner: Owner
        size: Annotated[U64, grail.AmountOf("gold")]

    class Stub(grail.Guarded):
        marks: list[U64] = [1, 2]  # noqa: RUF012

    def before(self, tx):
        self.ticks += 1 + tx.blocks_since_last
        self.bonus[0] = self.ticks
        tx.require(self.ticks < 1_000, "closed")

    def worth(self, ticket: Ticket) -> U64:
        return ticket.size * self.ticks + self.bonus[0] + self.bonus[1] + self.height

    def above_five(self, ticket: Ticket) -> U64:
        return U64(ticket.size - 5)

    def size(self, ticket: Ticket) -> U64:
        """The field of this name wins."""
        return ticket.size + 1

    def nothing(self, ticket: Ticket):
        """Adds no field."""

    @action
    def buy(self, tx, size: U64):
        ticket = tx.open(self.Ticket(owner=tx.sender, size=size))
        tx.pay_in(self.gold, size, to=ticket)
        tx.open(self.Stub())

    @action
    def grow(self, _, ticket: Ticket):
        ticket.size += 1
        self.bonus[1] = ticket.size * 1_000


def deploy_tickets(app_class=Tickets):
    alice = grail.simulate().wallet("alice")
    alice.issue(10**6, "GOLD", decimals=2)
    app = alice.deploy(app_class(gold="GOLD"))
    alice.use(app.buy(3))
    alice.use(app.buy(9))
    return alice.simulation, alice, app


def read_eagerly(sim, app):
    world = sim.world
    state = world.find_app(app.contract)
    coins = [state.coins[key] for key in sorted(state.coins)]
    return Views(world, state).view_positions(coins, state.pool, state.maps, world.height)


def list_fields(coin):
    return [(name, type(value), value) for name, value in coin.fields.items()]


@pytest.mark.parametrize(
    "read",
    [
        lambda coin: coin,
        lambda coin: (getattr(coin, "worth", None), hasattr(coin, "nothing"), list_fields(coin)),
        lambda coin: (coin.what, coin.holds, type(coin.holds), vars(coin.handle)),
        lambda coin: pickle.loads(pickle.dumps(coin)),
        lambda coin: repr(pickle.loads(pickle.dumps(coin))),
        lambda coin: sorted(vars(pickle.loads(pickle.dumps(coin)))),
        copy.deepcopy,
        dataclasses.replace,
        CoinView.as_dict,
        type,
        repr,
        dir,
    ],
)
def test_a_position_that_is_read_late_equals_one_that_was_decoded_at_once(read):
    sim, alice, app = deploy_tickets()
    expected = [read(coin) for coin in read_eagerly(sim, app)]
    positions = app.positions

    alice.use(app.grow(1))
    sim.mine(5)
    alice.issue(1, "GOLD", decimals=2)

    assert type(positions) is Positions
    assert [read(coin) for coin in positions] == expected


@settings(max_examples=15, derandomize=True)
@given(st.lists(st.tuples(st.sampled_from(["buy", "grow", "mine"]), st.booleans()), max_size=8))
def test_positions_keep_their_moment_through_later_calls_and_undos(steps):
    sim, alice, app = deploy_tickets()
    actions = {
        "buy": lambda: alice.use(app.buy(7)),
        "grow": lambda: alice.use(app.grow(1)),
        "mine": lambda: sim.mine(3),
    }
    moments = []
    for name, is_undone in steps:
        moments.append((app.positions, read_eagerly(sim, app)))
        if is_undone:
            with sim.undo():
                actions[name]()
                moments.append((app.positions, read_eagerly(sim, app)))
        else:
            actions[name]()
    for lazy, eager in moments:
        assert [*map(list_fields, lazy)] == [*map(list_fields, eager)]


def list_tickets(app):
    return [coin for coin in app.positions if coin.what == "Ticket"]


def test_a_scan_runs_before_once_and_only_the_view_that_it_reads():
    _, _, app = deploy_tickets()
    with patch.object(PlainApp, "run", autospec=True, side_effect=PlainApp.run) as run:
        assert [ticket.above_five for ticket in list_tickets(app) * 2] == [None, 4] * 2
    runs = [(call.args[1], call.kwargs.get("skip_before")) for call in run.call_args_list]
    assert runs == [(STATE, None), ("above_five", True), ("above_five", True)]


def test_views_are_none_while_before_fails():
    sim, _, app = deploy_tickets()
    sim.mine(1_000)
    assert [ticket.worth for ticket in list_tickets(app)] == [None, None]
    assert app.positions == read_eagerly(sim, app)


SCRATCH = {"rate": 0}


class TicketsWithScratch(Tickets):
    def before(self, _):
        SCRATCH["rate"] = 7

    def worth(self, ticket: Tickets.Ticket) -> U64:
        return ticket.size * SCRATCH["rate"]


@pytest.mark.usefixtures("unchecked_deploys")
@pytest.mark.filterwarnings("ignore:.*SCRATCH")
def test_a_view_sees_what_before_has_left_outside_the_state():
    _, _, app = deploy_tickets(TicketsWithScratch)
    assert [ticket.worth for ticket in list_tickets(app)] == [21, 63]


def test_an_unread_position_is_rejected_after_its_coin_has_changed():
    _, alice, app = deploy_tickets()
    stale = list_tickets(app)[0]
    alice.use(app.grow(list_tickets(app)[0]))
    with pytest.raises(InvalidInput, match="changed"):
        alice.use(app.grow(stale))


@pytest.mark.parametrize("read", [vars, lambda ticket: hasattr(ticket, "worth")])
def test_an_attribute_error_in_a_view_is_not_taken_for_a_missing_field(read):
    _, _, app = deploy_tickets()
    ticket = list_tickets(app)[0]
    with (
        patch.object(PlainApp, "encode_result", side_effect=AttributeError("typo")),
        pytest.raises(InvalidInput, match="typo"),
    ):
        read(ticket)


def test_kept_positions_do_not_keep_the_history_in_memory():
    sim, alice, app = deploy_tickets()
    with sim.undo():
        alice.use(app.buy(8))
        tickets = list_tickets(app)
        log = weakref.ref(sim.world.find_app(app.contract).log)
    gc.collect()
    assert log() is None
    assert tickets[-1].above_five == 3


class Rates(grail.PooledApp):
    apps_may_read = True

    rate: U64 = 2
    extras: Map[U64, U64] = Map(capacity=7)

    @action
    def raise_rates(self, _):
        self.rate += 1
        self.extras[0] += 100


class RatedTickets(Tickets):
    rates: Rates

    def worth(self, ticket: Tickets.Ticket) -> U64:
        return ticket.size * self.rates.rate + self.rates.extras[0] + self.ticks


def test_positions_keep_the_moment_of_another_app_through_calls_cheats_and_undos():
    sim, alice, _ = deploy_tickets()
    rates = alice.deploy(Rates())
    app = alice.deploy(RatedTickets(gold="GOLD", rates=rates))
    alice.use(app.buy(3))
    moments = []

    def keep_moment():
        moments.append((list_tickets(app)[0], read_eagerly(sim, app)[0].worth))

    keep_moment()
    alice.use(rates.raise_rates())
    keep_moment()
    with sim.undo():
        sim.set(rates, rate=50, extras={0: 7})
        keep_moment()
    alice.use(rates.raise_rates())

    expected = [worth for _, worth in moments]
    assert len(set(expected)) == 3
    assert [ticket.worth for ticket, _ in moments] == expected


class TradingTickets(Tickets):
    exchange: grail.Exchange = grail.NOBODY


def test_an_app_with_an_exchange_runs_before_once_and_only_the_view_that_is_read():
    sim, _, app = deploy_tickets(TradingTickets)
    with patch.object(PlainApp, "run", autospec=True, side_effect=PlainApp.run) as run:
        tickets = list_tickets(app)
        assert tickets[1].above_five == 4
    assert [call.args[1] for call in run.call_args_list] == [STATE, "above_five"]
    assert app.positions == read_eagerly(sim, app)
