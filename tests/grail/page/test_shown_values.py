"""Figures, charts, tables and previews show only values that have held, in their declared units."""

import html
import re
from typing import Annotated, NamedTuple

import pytest
from scenarios.page_world import Served

import grail
from grail import U64, AmountOf, Guarded, Map, Owner, PooledApp, Set, Token, action

Dollars = Annotated[U64, AmountOf("usd")]


class Totals(NamedTuple):
    staked: Dollars
    votes: U64


class Club(PooledApp):
    usd: Token
    age: U64 = 0
    totals: Totals = Totals(0, 0)
    stakes: Map[Owner, Dollars] = Map(capacity=7)
    voted: Set[Owner] = Set(capacity=7)
    has_voted: Map[Owner, bool] = Map(capacity=7)

    class Motion(Guarded):
        mover: Owner
        stake: Dollars
        against: U64 = 0

    def before(self, tx):
        self.age += tx.blocks_since_last

    @action
    def move(self, tx, stake: Dollars) -> Dollars:
        tx.pay_in(self.usd, 1_000_000)
        self.stakes[tx.sender] += stake
        self.totals = Totals(self.totals.staked + stake, 0)
        tx.open(self.Motion(mover=tx.sender, stake=stake), {self.usd: stake})
        return stake

    @action
    def oppose(self, tx, motion: Motion):
        self.voted.add(tx.sender)
        self.has_voted[tx.sender] = True
        motion.against += 1

    @action
    def grant(self, tx, to: Owner, amount: Dollars):
        tx.pay_out(self.usd, amount, to=to)

    @action
    def waive(self, tx, amount: Dollars):
        self.stakes[tx.sender] -= amount

    def staked(self) -> Dollars:
        return self.totals.staked


class Feed(PooledApp):
    price: U64 = 2
    apps_may_read = True

    @action
    def put(self, _tx, price: U64):
        self.price = price


class Desk(PooledApp):
    gold: Token
    usd: Token
    feed: Feed
    trades = grail.Trades("gold", "usd", "sell")

    def start(self, tx):
        tx.pay_in(self.gold, 10**9)
        tx.pay_in(self.usd, 10**9)

    @action
    def sell(self, tx, token: Token, amount: U64):
        tx.pay_in(token, amount)
        if token == self.usd:
            tx.pay_out(self.gold, amount // self.feed.price)
        else:
            tx.pay_out(self.usd, amount * self.feed.price)

    @action
    def restock(self, tx):
        tx.pay_in(self.gold, 1_000)


@pytest.fixture(scope="module")
def served():
    with grail.local(1, 1, proofs=False) as net, Served(net) as server:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        for name in ("USD", "GOLD"):
            alice.issue(10**12, name, decimals=6)
        net.mine()
        club = alice.deploy(Club, usd="USD", name="CLUB")
        net.mine()
        [motion] = alice.use(club.move("250 USD")).opened
        bob.use(club.oppose(motion))
        alice.use(club.grant(bob, "0.5 USD"))
        net.mine(5)
        yield server


def read_view(served, path):
    return html.unescape(served.http.get(f"../{path}").text)


def to_text(markup):
    return " ".join(re.sub("<.*?>", " ", markup, flags=re.DOTALL).split())


def list_plotted(page):
    return re.findall(r"<title>(?:block \d+|unconfirmed|now): (.*?)</title>", page)


def test_tables_and_charts_show_declared_amounts_in_whole_tokens(served):
    page = read_view(served, "apps/CLUB?chart=totals.staked")
    assert "250,000,000" not in page
    for section in ("map-stakes", "coins-Motion", "state"):
        assert "250.00 USD" in re.search(f'<section id="{section}".*?</section>', page)[0]
    assert list_plotted(page) == ["0", "250", "250", "250"]


def test_previews_receipts_and_results_show_declared_amounts_and_keep_their_json(served):
    call = {"wallet": "alice", "arguments": {"stake": "7,5 USD"}}
    preview = served.post("apps/CLUB/preview/move", **call)
    with served.net.undo():
        receipt = served.post("apps/CLUB/use/move", **call)
    for rows in (preview["rows"], receipt["change_rows"] + receipt["rows"]):
        assert "500,000" not in str(rows)
        assert dict(rows)["stakes[alice]"] == "→ 257.50 USD"
        assert dict(rows)["result"] == "7.50 USD"
    assert (receipt["returned"], receipt["wrote"]) == ("7500000", {"stakes[alice]": "257500000"})
    assert served.post("apps/CLUB/ask/staked") == {"answer": "250000000", "text": "250.00 USD"}


def test_an_underflow_has_its_amounts_in_whole_tokens(served):
    call = {"wallet": "alice", "arguments": {"amount": "300 USD"}}
    assert "300.00 USD" in served.post("apps/CLUB/preview/waive", 409, **call)["hint"]


def test_a_vote_against_shows_its_motion_and_does_not_read_yes(served):
    vote = served.net.app("CLUB").history()[2]
    for path in ("apps/CLUB", f"transactions/{vote.txid}"):
        text = to_text(read_view(served, path))
        assert re.search(r"Motion \d: against → 1", text)
        assert "voted[bob] is added" in text
        assert not re.search(r"\byes\b", text)


def test_a_payout_is_listed_and_its_form_has_no_wallet_balance(served):
    page = read_view(served, "apps/CLUB")
    assert "bob got 0.50 USD" in to_text(page)
    forms = dict(re.findall(r'<form id="use-(\w+)"(.*?)</form>', page))
    assert ["data-paid-in" in forms[name] for name in ("move", "grant")] == [True, False]


def test_a_chart_ends_at_its_key_figure(served):
    page = read_view(served, "apps/CLUB?chart=holds USD")
    assert "USD held 250.5 USD" in to_text(page)
    assert list_plotted(page) == ["0", "251", "251", "250.5"]
    age = served.net.app("CLUB").state.age
    page = read_view(served, "apps/CLUB?chart=age")
    assert f"Age {age} " in to_text(page)
    assert list_plotted(page)[-2:] == [str(age - 5), str(age)]


def test_a_past_price_has_the_oracles_state_of_its_time_or_is_left_out(served):
    alice = served.net.wallet("alice")
    with served.net.undo():
        feed = alice.deploy(Feed, name="FEED")
        served.net.mine()
        desk = alice.deploy(Desk, gold="GOLD", usd="USD", feed=feed, name="DESK")
        served.net.mine()
        alice.swap(desk, "USD", "60 USD")
        alice.use(desk.restock())  # its transaction does not show the oracle
        for price in (5, 8):  # neither a block nor an action of the exchange comes between
            alice.use(feed.put(price))
            page = read_view(served, "apps/DESK")
            assert f"GOLD {price} USD" in to_text(page)
            assert list_plotted(page) == ["2", str(price)]


def test_a_preview_points_out_only_another_users_coin(served):
    [motion] = served.net.app("CLUB").positions
    arguments = {"motion": str(motion.serial)}
    own, other = (
        served.post("apps/CLUB/preview/oppose", wallet=name, arguments=arguments)["notices"]
        for name in ("alice", "bob")
    )
    assert own == []
    assert ["mover: alice" in notice for notice in other] == [True]


def test_the_outcome_of_a_key_follows_its_call(served):
    def fetch_state(wallet="alice"):
        return served.get("outcome", wallet=wallet, key="k")["state"]

    call = {"wallet": "alice", "arguments": {"stake": "1 USD"}}
    with served.net.undo():
        assert fetch_state() == "unpaid"
        served.post("operators/operator-01/stop")
        served.post("apps/CLUB/use/move", 503, "k", **call)
        served.post("operators/operator-01/start")
        assert fetch_state() == "pending"
        served.post("apps/CLUB/use/move", key="k", **call)
        assert (fetch_state(), fetch_state("bob")) == ("paid", "unpaid")
        served.net.mine(20)
        assert fetch_state() == "paid"
    assert fetch_state() == "unpaid"
