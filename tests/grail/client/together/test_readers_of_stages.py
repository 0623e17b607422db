"""The same steps, sent together and separately, look the same to every reader."""

import html
import re
from pprint import pformat
from typing import Annotated

import pytest
from scenarios.page_world import Served
from uniswap_v3 import PoolV3, price_to_root

import grail
from grail import SATS, U64, Owner, Token, action
from grail.client.chain.holdings_history import trace_holdings
from grail.client.chain.stolen_funds import find_thefts
from grail.client.chain.transactions.summaries import list_sender_calls
from grail.client.metrics.changes import list_metric_changes
from grail.errors import InvalidInput
from grail.page.api.stream import _describe_transaction
from grail.protocol.charms.spell import MARKER_VK
from grail.views.views import read_spell

APPS = "JAR", "POOL", "BUYER"


class Jar(grail.PooledApp):
    apps_may_read = True

    total: U64 = 0
    given: grail.Map[Owner, U64] = grail.Map(capacity=4)

    class Box(grail.Guarded):
        owner: Owner
        gifts: U64 = 0

    @action
    def make(self, tx):
        tx.open(self.Box(owner=tx.sender))

    @action
    def give(self, tx, box: Box, sats: U64) -> U64:
        tx.pay_in(SATS, sats, to=box)
        tx.mint(sats)
        box.gifts += 1
        self.total += sats
        self.given[tx.sender] += sats
        tx.emit("Given", sats=sats)
        return self.total

    @grail.metric
    def doubled(self) -> int:
        return 2 * self.total

    @grail.metric
    def stake(self, shares: Annotated[U64, grail.AmountOf("own_token")]) -> int:
        return shares


class Buyer(grail.PooledApp):
    usd: Token
    gold: Token
    exchange: grail.Exchange
    jar: Jar
    seen: U64 = 0

    @action
    def buy(self, tx, dollars: U64) -> U64:
        tx.pay_in(self.usd, dollars)
        return tx.swap(self.exchange, self.usd, dollars, get=self.gold, min_out=1)

    @action
    def look(self, _tx):
        self.seen = self.jar.total


def furnish(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    for token in "GOLD", "USD":
        alice.issue(10**11, token)
    alice.transfer("USD", 10**9, bob)
    alice.create_pool("GOLD", 10**9, "USD", 4 * 10**9, name="POOL")
    jar = alice.deploy(Jar, name="JAR")
    alice.deploy(Buyer(usd="USD", gold="GOLD", exchange=net.app("POOL"), jar=jar), name="BUYER")
    net.mine(7)
    return net


def run_steps(net, sender):
    """`sender` is a wallet or its block. Return each step's result."""
    jar, buyer = net.app("JAR"), net.app("BUYER")
    results = [sender.use(jar.make())]
    [box] = results[0].opened
    results.append(sender.use(jar.give(box, 2_000)))
    results.append(sender.use(buyer.look()))
    results.append(sender.use(buyer.buy(10**6)))
    results.append(sender.use(jar.give(box, 3_000)))
    results.append(sender.use(buyer.buy(2 * 10**6)))
    results.append(sender.use(jar.give(box, 4_000)))
    return results


def send_together(net):
    with net.wallet("bob").together(once="gifts") as t:
        run_steps(net, t)
    return t.receipt


def describe_steps(steps):
    return [
        (step.gets, step.returned, step.events, step.wrote, repr(step.opened), repr(step.called))
        for step in steps
    ]


def read_anywhere(net, receipts, steps, events):
    """What a chain and a simulation can both show. Heights may differ."""
    rows = {
        "steps": describe_steps(steps[1:]),  # only a block counts the sats of the first one's coin
        "steps' metrics": [[change.text for change in list_metric_changes(step)] for step in steps],
        "keeper": [(event.sats, event.sender, event.action) for event in events],
        "events": list(net.app("JAR").events()),
        "receipts": [event for each in net.receipts[-len(receipts) :] for event in each.events],
        "prices": [(point.action, point.price) for point in net.prices("POOL")],
        "metrics": (
            net.app("JAR").metrics(net.wallet("bob")).history().to_frame().drop(columns="height")
        ).to_csv(),
    }
    for name in APPS:
        history = net.app(name).history()
        frame = history.to_frame().drop(columns=["height", "txid", "stage"], errors="ignore")
        rows[f"history of {name}"] = frame.to_csv()
        rows[f"newest of {name}"] = [row.gets for row in net.app(name).history(2)]
    return rows


def strip_tags(markup):
    return " ".join(html.unescape(re.sub(r"<[^>]*>", " ", markup)).split())


def read_activity(served, name):
    """Return the text of each action's row, without its block and its txid."""
    page = served.http.get(f"{served.url}apps/{name}").text
    rows = re.findall(r'<tr id="(tx-[^"]*)">(.*?)<td class="number block">', page, re.DOTALL)
    assert len(dict(rows)) == len(rows) > 1
    return [strip_tags(cells) for _, cells in rows if "colspan" not in cells]


def read_chain(net, receipts):
    session = net.session
    session.recorded.clear()  # as on another machine
    txs = [session.ledger.get_seen_tx(receipt.txid) for receipt in receipts]
    jar = net.app("JAR")
    streamed = [net.portal.call(_describe_transaction, session, tx.txid, None) for tx in txs]
    rows = {
        "calls": sorted(call for tx in txs for call in list_sender_calls(session, tx)),
        "traces": sorted(
            re.sub(r"block [\d,]+", "", str(call))
            for tx in txs
            for call in net.trace(tx.txid).calls
        ),
        "holdings": trace_holdings(jar.inner, jar.history(), jar.state, jar.positions),
        "thefts": [find_thefts(session, net.app(name).contract) for name in APPS],
        "spells": sorted(
            (proof["contract"], proof["action"])
            for tx in txs
            for proof in net.spell(tx.txid).as_dict()["proofs"]
        ),
        "stream": sorted(
            repr((used.app, used.action, used.events)) for tx in streamed for used in tx.actions
        ),
        "proofs": [
            {
                label: values
                for label, values in net.proof(row.txid, jar, stage=row.stage).facts.items()
                if label.endswith((": total", ": gifts"))
            }
            for row in jar.history()[1:]
        ],
    }
    with Served(net) as served:
        for name in APPS:
            for route in "history", "events":
                entries = served.get(f"apps/{name}/{route}")
                rows[f"API: {route} of {name}"] = [
                    entry | dict.fromkeys(["height", "txid", "stage"]) for entry in entries
                ]
            rows[f"activity of {name}"] = read_activity(served, name)[:3]  # a page has 6
        pages = (served.http.get(f"{served.url}transactions/{tx.txid}").text for tx in txs)
        sections = re.findall(r'id="effects-\d+"[^>]*>(.*?)</section>', "".join(pages), re.DOTALL)
        rows["transaction pages"] = sorted(map(strip_tags, sections))
    return rows


def observe(net, *, together):
    with net.undo():
        events = []
        keeper = net.wallet("alice").keep()
        keeper.on_event(net.app("JAR"), "Given", confirmations=1)(events.append)
        if together:
            receipts = [send_together(net)]
            steps = receipts[0].steps
        else:
            receipts = steps = run_steps(net, net.wallet("bob"))
        net.mine()
        keeper.stop()
        rows = read_anywhere(net, receipts, steps, events)
        return rows | read_chain(net, receipts) if hasattr(net, "session") else rows


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield furnish(net)


@pytest.fixture(scope="module")
def simulation():
    return furnish(grail.simulate())


@pytest.fixture(params=["simulation", "chain"])
def net(request):
    network = request.getfixturevalue(request.param)
    with network.undo():
        yield network


def test_every_reader_shows_stages_as_it_shows_separate_transactions(net):
    separately, together = (observe(net, together=together) for together in (False, True))
    empty = {name for name, rows in separately.items() if not rows}
    assert empty <= {"API: events of POOL", "API: events of BUYER"}
    differences = {
        name: (rows, together[name]) for name, rows in separately.items() if together[name] != rows
    }
    assert not differences, pformat(differences)


def test_a_repeat_has_the_first_receipt(net):
    first, repeat = send_together(net), send_together(net)
    assert repeat.earlier
    assert repeat.gets == first.gets
    assert describe_steps(repeat.steps) == describe_steps(first.steps)


@pytest.mark.parametrize("net", ["simulation"], indirect=True)
def test_a_trace_numbers_the_steps(net):
    numbers = re.findall(r"^step (\w+): ", str(net.trace(send_together(net))), re.MULTILINE)
    assert numbers == list("1234567")


def test_rows_have_their_stages_and_a_history_goes_on_after_all_of_them(net):
    jar = net.app("JAR")
    seen = jar.history()
    receipt = send_together(net)
    new = jar.history(since=seen)
    assert [row.stage for row in new] == [0, 1, 3, 4]
    assert not jar.history(since=new)
    net.wallet("bob").use(jar.give(receipt.steps[0].opened[0], 1_000))  # a coin that was passed on
    assert [row.stage for row in jar.history(since=new)] == [0]


def test_a_restarted_keeper_repeats_only_the_stage_whose_handler_failed(net):
    calls = []

    def thank(event, once):
        calls.append((event.sats, event.stage, once))
        if len(calls) == 2:
            raise RuntimeError("not now")

    height = net.height
    send_together(net)
    for _ in range(2):
        keeper = net.wallet("alice").keep()
        keeper.on_event(net.app("JAR"), "Given", confirmations=1, since=height)(thank)
        keeper.step()
        keeper.stop()
    assert [call[:2] for call in calls] == [(2_000, 1), (3_000, 3), (4_000, 4), (3_000, 3)]
    assert len({key for *_, key in calls}) == len(set(calls)) == 3


def test_views_of_a_spell_show_its_stages_and_not_its_marker(chain):
    with chain.undo():
        receipt = send_together(chain)
        from_file = read_spell(chain.session.ledger.get_seen_tx(receipt.txid))
        for view in chain.spell(receipt), from_file:
            values = view.as_dict()
            assert {proof["stage"] for proof in values["proofs"]} == {0, 1, 2, 3, 4}
            assert MARKER_VK.hex() not in f"{values} {view}"
            assert "after stage 0" in str(view)
        with pytest.raises(InvalidInput):
            chain.proof(receipt, "POOL", stage=0)


def test_a_field_named_stage_keeps_its_column(chain):
    class Auction(grail.PooledApp):
        stage: U64 = 7

        @action
        def advance(self, _tx):
            self.stage += 1

    with chain.undo():
        [row] = chain.wallet("alice").deploy(Auction).history()
    assert (row.as_dict()["stage"], row.as_dict()["tx stage"]) == (7, 0)


@pytest.mark.nightly
def test_the_price_between_two_stages_uses_the_maps_of_that_moment(chain):
    def move_range(sender):
        sender.use(pool.decrease(position, 10**9))
        sender.use(pool.mint(-120, 120, 10**9))
        sender.use(pool.sell(gold, 10**6))
        sender.use(pool.mint(-60, 60, 10**9))

    def read_pool():
        prices = [(point.action, point.price) for point in chain.prices(pool)]
        with Served(chain) as served:
            return prices, read_activity(served, "V3"), len(pool.state.deposits)

    alice = chain.wallet("alice")
    with chain.undo():
        gold = alice.issue(10**12, "SILVER").token
        root = price_to_root(1, (0, 0))
        app = PoolV3(token0=gold, token1="USD", root=root, fee=3_000, spacing=60)
        pool = alice.deploy(app, min_liquidity=10**6, name="V3")
        position = alice.use(pool.mint(-600, 600, 10**9)).returned
        with chain.undo():
            move_range(alice)
            separately = read_pool()
        with alice.together() as t:
            move_range(t)
        assert read_pool() == separately
        assert all(price for _, price in separately[0][-3:])
