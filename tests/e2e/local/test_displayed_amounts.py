"""Displays show declared amounts in whole tokens, in a simulation as on a chain."""

import pickle
from dataclasses import dataclass
from types import SimpleNamespace
from typing import Annotated

import pytest

import grail
from grail import U64, AmountOf, Call, Map, Owner, Set, Token, action
from grail.client.app_coins import get_displayed_fields
from grail.client.maps.views import is_set_write

Dollars = Annotated[U64, AmountOf("usd")]


@dataclass
class Offer:
    usd: Token  # hides the app's field
    size: Dollars


@dataclass
class Totals:
    last: Dollars = 0
    count: U64 = 0


class Fund(grail.PooledApp):
    usd: Token
    raised: Dollars = 0
    totals: Totals = Totals()
    recent: list[Dollars] = [0, 0]  # noqa: RUF012
    given: Map[Owner, Dollars] = Map(capacity=4)
    offers: Map[U64, Offer] = Map(capacity=4)
    members: Set[Owner] = Set(capacity=4)

    class Pledge(grail.Guarded):
        owner: Owner
        amount: Dollars

    def doubled(self, pledge: Pledge) -> Dollars:
        return pledge.amount * 2

    @action
    def pledge(self, tx: Call, amount: Dollars) -> Dollars:
        tx.pay_in(self.usd, amount)
        self.raised += amount
        self.totals = Totals(amount, 7_000)
        self.recent[0] = amount
        self.given[tx.sender] += amount
        self.members.add(tx.sender)
        tx.open(self.Pledge(owner=tx.sender, amount=amount))
        return amount

    @action
    def offer(self, tx: Call, usd: Token, size: Dollars) -> Dollars:  # noqa: ARG002
        self.offers[1] = Offer(usd, size)
        return size


@pytest.fixture(scope="module", params=["simulation", "chain"])
def scene(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        usd = alice.issue("1000 USD", "USD", decimals=6).token
        eur = alice.issue("1000 EUR", "EUR", decimals=2).token
        fund = alice.deploy(Fund(usd=usd), name="FUND")
        yield SimpleNamespace(
            net=net,
            fund=fund,
            preview=fund.preview(alice, fund.pledge("250 USD")),
            receipt=alice.use(fund.pledge("250 USD")),
            offer=alice.use(fund.offer(eur, "12 EUR")),
        )


DISPLAYS = {
    "preview": lambda scene: scene.preview,
    "receipt": lambda scene: scene.receipt,
    "state": lambda scene: scene.fund.state,
    "state without the class": lambda scene: scene.net.app("FUND").state,
    "map": lambda scene: scene.fund.state.given,
    "positions": lambda scene: scene.fund.positions,
    "coin": lambda scene: scene.fund.positions[0],
    "history": lambda scene: scene.fund.history(),
    "past call": lambda scene: scene.fund.history()[1],
    "pickled receipt": lambda scene: pickle.loads(pickle.dumps(scene.receipt)),
    "pickled positions": lambda scene: pickle.loads(pickle.dumps(scene.fund.positions)),
}


@pytest.mark.parametrize("name", DISPLAYS)
def test_no_display_shows_a_declared_amount_in_units(scene, name):
    display = DISPLAYS[name](scene)
    for text in str(display), display._repr_html_():
        assert "250.00 USD" in text
        assert "250000000" not in text.replace(",", "")


def test_an_undeclared_number_stays_a_number(scene):
    assert get_displayed_fields(scene.fund.state)["totals"] == ("250.00 USD", 7_000)


def test_a_view_method_in_a_table_has_its_declared_unit(scene):
    assert "500.00 USD" in str(scene.fund.positions)


def test_the_nearest_token_of_a_name_counts(scene):
    for display in scene.offer, scene.fund.state.offers:
        assert "12.00 EUR" in str(display)
        assert "0.0012 USD" not in str(display)


def test_a_trace_shows_declared_arguments_fields_entries_and_results(scene):
    [call] = scene.net.trace(scene.receipt).calls
    lines = str(call).splitlines()
    for start in "FUND pledge", "raised", "recent[0]", "Pledge 1: amount", "given[", "returns":
        [line] = (line for line in lines if line.startswith(start))
        assert "250.00 USD" in line
    assert call.arguments["amount"] == call.fields["raised"].after == call.returned == 250_000_000
    assert "size=12.00 EUR" in str(scene.net.trace(scene.offer))


def test_a_trace_does_not_name_a_private_token():
    class Desk(grail.PooledApp):
        usd: Token

        @action
        def ask(self, tx: Call, usd: grail.Private[Token], size: Dollars):
            tx.require(usd != self.usd or size > 5, "too small")

    sim = grail.simulate()
    alice = sim.wallet("alice")
    usd, eur = (alice.issue(1_000, name, decimals=2).token for name in ("USD", "EUR"))
    desk = alice.deploy(Desk(usd=usd))
    assert "ask(usd=hidden, size=700)" in str(sim.trace(alice.use(desk.ask(eur, 700))))


def test_programs_still_get_units(scene):
    state = scene.fund.state
    numbers = [
        state.raised,
        state.as_dict()["raised"],
        state.given.to_frame()["value"][0],
        scene.fund.positions.to_frame()["amount"][0],
        scene.fund.history().to_frame()["raised"][1],
        scene.receipt.as_dict()["wrote"]["given[alice]"],
        scene.receipt.returned,
    ]
    assert numbers == [250_000_000] * len(numbers)


def test_a_write_to_a_set_differs_from_one_to_a_map(scene):
    assert is_set_write(scene.receipt, "members[alice]")
    assert not is_set_write(scene.receipt, "given[alice]")
