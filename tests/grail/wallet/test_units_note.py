"""Bare numbers beside a token with decimals have the note on units once, and others never."""

import pickle
from decimal import Decimal
from typing import Annotated

import pytest
from reference_models.shown_amounts import render
from scenarios.page_world import Served

import grail
from grail import U64, Map, Owner, Token, action
from grail.display.amounts import add_units_hint
from grail.errors import InvalidInput, LimitMissed, Unsatisfied
from grail.web.api import error_to_problem

each_token = pytest.mark.parametrize(("token", "notes"), [("USD", 1), ("TIN", 0)])


class Till(grail.PooledApp):
    cash: Token
    limit: U64
    tabs: Map[Owner, U64] = Map()

    def start(self, tx):
        tx.require(self.limit >= 100, "too low")

    @action
    def charge(self, tx, amount: U64):
        self.limit -= amount
        self.tabs[tx.sender] = self.limit

    @action
    def raise_limit(self, tx, amount: U64):
        tx.require(amount > 0, "no change")
        self.limit += amount


class Front(grail.PooledApp):
    till: Till
    cash: Token

    @action
    def forward(self, tx, amounts: Annotated[list[U64], grail.Length(1, 1)]):
        tx.call(self.till.charge(sum(amounts)))


class Board(grail.PooledApp):
    """Its main UTXO names no token."""

    prices: Map[U64, Map[Token, U64]] = Map()
    listed: Map[U64, Token] = Map()
    bids: Map[U64, U64] = Map()

    class Lot(grail.Guarded):
        asset: Token

    @action
    def set_price(self, tx, asset: Token, price: U64):
        tx.require(price >= 100, "too low")
        self.prices[0][asset] = price
        self.listed[0] = asset
        tx.emit("Priced", price=price)

    @action
    def reprice(self, tx, price: U64):
        tx.require(price > 0, "no change")
        self.prices[0][self.listed[0]] -= price

    @action
    def offer(self, tx, asset: Token):
        tx.open(self.Lot(asset=asset))

    @action
    def bid(self, tx, lot: Lot, price: U64):
        tx.require(price >= 100, "too low")
        self.bids[lot.serial] = price


class Peg(grail.PooledApp):
    cash: Token
    gold: Token
    trades = grail.Trades("cash", "gold", "sell")

    def start(self, tx):
        tx.pay_in(self.cash, 10**6)
        tx.pay_in(self.gold, 10**6)

    @action
    def sell(self, tx, token: Token, amount: U64):
        tx.pay_in(token, amount)
        tx.pay_out(self.gold if token == self.cash else self.cash, amount)


def furnish(net):
    alice = net.wallet("alice")
    alice.issue(10**12, "GOLD")
    for name, decimals in ("USD", 6), ("TIN", 0):
        alice.issue(10**12, name, decimals=decimals)
        alice.create_pool(name, 10**9, "GOLD", 10**9, name=f"{name}POOL")
        alice.deploy(Till, cash=name, limit=10**6, name=f"{name}TILL")
        alice.deploy(Peg, cash=name, gold="GOLD", name=f"{name}PEG")
    return net


@pytest.fixture(scope="module")
def served():
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(furnish(net)) as served:
        yield served


@pytest.fixture(params=["simulated", "local"])
def net(request):
    if request.param == "simulated":
        yield furnish(grail.simulate())
    else:
        net = request.getfixturevalue("served").net
        with net.undo():
            yield net


def count_notes(*texts):
    return {text.count("are in the smallest units") for text in texts}


def catch(kind, call, *args, **kwargs):
    with pytest.raises(kind) as caught:
        call(*args, **kwargs)
    assert count_notes(str(caught.value)) == {0}
    return caught.value


@each_token
def test_a_missed_limit_labels_its_facts(net, token, notes):
    alice = net.wallet("alice")
    pool = net.app(f"{token}POOL")
    till = net.app(f"{token}TILL")

    def swap_together():
        with alice.together(at_least={token: 10**7}) as block:
            block.use(net.app(f"{token}PEG").sell("GOLD", 100))

    errors = [
        catch(LimitMissed, alice.swap, pool, "GOLD", 10**6, min_out=10**7),
        catch(LimitMissed, alice.swap, pool, token, buy=2 * 10**7, max_in=10**7),
        catch(LimitMissed, alice.remove_liquidity, pool, 10**6, min_out=(10**7, 0)),
        catch(LimitMissed, swap_together),
    ]
    assert {error.expected for error in errors} == {"10000000"}
    route = net.route("GOLD", token, 10**6, among=[pool])
    preview = till.preview(alice, till.charge(1))
    alice.swap(pool, "GOLD", 2 * 10**7)
    alice.use(till.charge(500_000))
    errors += [catch(LimitMissed, alice.swap, route), catch(LimitMissed, alice.use, preview)]
    for error in errors:
        assert count_notes(error.hint, error_to_problem(error).hint) == {notes}, error


@each_token
def test_a_rejected_deploy_has_the_note(net, token, notes):
    error = catch(Unsatisfied, net.wallet("alice").deploy, Till, cash=token, limit=5)
    assert count_notes(error.hint) == {notes}


@each_token
def test_a_rejected_quote_has_one_note(net, token, notes):
    error = catch(InvalidInput, net.pool(f"{token}PEG").quote, token, 10**7)
    assert count_notes(error.hint) == {notes}


@each_token
def test_changed_fields_have_one_note(net, token, notes):
    alice, till = net.wallet("alice"), net.app(f"{token}TILL")
    previews = [till.preview(alice, call) for call in (till.raise_limit(5), till.charge(5))]
    assert count_notes(*render(*previews)) == {notes}


@each_token
def test_writes_have_the_note_if_no_token_moves(net, token, notes):
    receipt = net.wallet("alice").use(net.app(f"{token}TILL").charge(5))
    assert count_notes(*render(receipt, pickle.loads(pickle.dumps(receipt)))) == {notes}


@pytest.mark.parametrize(
    ("outer", "inner", "notes"), [("USD", "USD", 1), ("TIN", "USD", 1), ("TIN", "TIN", 0)]
)
def test_a_callees_rejection_and_writes_have_one_note(net, outer, inner, notes):
    alice = net.wallet("alice")
    front = alice.deploy(Front, till=f"{inner}TILL", cash=outer)
    assert count_notes(catch(Unsatisfied, alice.use, front.forward([10**7])).hint) == {notes}
    assert count_notes(*render(alice.use(front.forward([5])))) == {notes}


@each_token
def test_a_token_that_only_a_map_names_gives_the_note(net, token, notes):
    alice = net.wallet("alice")
    board = alice.deploy(Board)
    assert count_notes(catch(Unsatisfied, alice.use, board.set_price(token, 5)).hint) == {notes}
    receipt = alice.use(board.set_price(token, 500))
    state = board.state
    history = board.history()
    for result in (receipt, state, state.prices, state.prices[0], history, history[-1]):
        assert count_notes(str(result)) == {notes}, result
    assert repr(receipt.events[0]).count("units") == notes
    assert count_notes(catch(Unsatisfied, alice.use, board.reprice(501)).hint) == {notes}


@each_token
def test_a_token_that_only_a_coin_names_gives_the_note(net, token, notes):
    alice = net.wallet("alice")
    board = alice.deploy(Board)
    [lot] = alice.use(board.offer(token)).opened
    error = catch(Unsatisfied, alice.use, board.bid(lot, 5))
    assert count_notes(error.hint, *render(lot, alice.use(board.bid(lot, 500)))) == {notes}


@each_token
def test_the_web_ui_has_one_note_on_an_underflow_and_on_a_transaction(served, token, notes):
    form = {"wallet": "alice", "arguments": {"amount": "2000000"}}
    problem = served.post(f"apps/{token}TILL/preview/charge", 409, **form)
    trade = {"give": token, "get": "GOLD", "pool": f"{token}PEG", "amount": "2000000"}
    quote_problem = served.get("quote", 400, **trade)
    assert count_notes(problem["hint"], quote_problem["hint"]) == {notes}
    net = served.net
    with net.undo():
        txid = net.wallet("alice").use(net.app(f"{token}TILL").charge(5)).txid
        assert count_notes(served.http.get(f"../transactions/{txid}").text) == {notes}


def test_the_note_survives_a_pickle_and_advice_that_the_api_drops():
    error = Unsatisfied("too low", hint="wait; or call app.preview(alice)")
    add_units_hint(error)
    error = pickle.loads(pickle.dumps(error))
    add_units_hint(error)
    assert count_notes(error.hint, error_to_problem(error).hint) == {1}


def test_a_decimal_in_a_maximum_or_a_quote_is_rejected_only_with_decimals(net):
    alice = net.wallet("alice")
    number = Decimal(1_100_000)
    for call in (
        lambda token: alice.swap(f"{token}POOL", token, buy=10**6, max_in=number),
        lambda token: net.route(token, "GOLD", number),
        lambda token: net.route("GOLD", token, buy=number),
        lambda token: net.pool(f"{token}POOL").quote("GOLD", buy=number),
    ):
        call("TIN")
        with pytest.raises(InvalidInput, match="Decimal"):
            call("USD")


def test_a_fork_knows_the_tokens_of_an_apps_callee(served):
    with served.net.undo():
        served.net.wallet("alice").deploy(Front, till="USDTILL", cash="TIN", name="FRONT")
        fork = grail.simulate(fork=served.net)
        front = fork.app("FRONT")
        with pytest.warns(UserWarning, match=r"0\.0001 USD"):
            fork.wallet("alice").use(front.forward(["100"]))
        fork.wallet("alice").use(front.forward(["0.5 USD"]))
        assert fork.app("USDTILL").state.limit == 499_900
