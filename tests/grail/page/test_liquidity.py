"""Providing liquidity through the JSON API and `grail pool`, and what an exchange's view shows."""

import re
from contextlib import closing, nullcontext
from functools import cache

import play_provider
import pytest
from drivers.shell import grail as shell
from drivers.shell import told
from scenarios.page_world import Served
from scenarios.public_world import FAUCET_SATS, VisitorClient
from uniswap_v3 import PoolV3

import grail
from grail.client.chain.exchanges import routing
from grail.client.together import routes
from grail.commands import pool as pool_commands
from grail.errors import InvalidInput

V3, SHARES = "apps/POOL/liquidity", "apps/SHARES/liquidity"
RANGE = ["54000 USD", "66000 USD"]


@pytest.fixture(scope="module")
def world():
    """POOL is Uniswap v3, and SHARES is the built-in pool, whose first token is USD."""
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        play_provider.deploy_pool(net, "v3")
        net.wallet("alice").create_pool("USD", "600_000 USD", "zkBTC", "10 BTC", name="SHARES")
        yield served


@pytest.fixture
def served(world, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(world.net))
    with world.net.undo():
        yield world


def trade(served, pool="POOL", amount="600 USD"):
    served.net.wallet("alice").swap(pool, "USD", amount)


def list_positions(served, path=V3, **query):
    return served.get(path, wallet="tom", **query)["positions"]


def test_a_range_is_quoted_added_listed_collected_and_removed_once(served):
    before = served.units("tom", "USD")
    wish = {"amounts": {"zkBTC": "0.1 BTC"}, "prices": RANGE}
    quote = served.post(f"{V3}/quote-add", wallet="tom", **wish)
    assert (quote["gets"]["zkBTC"], quote["price_unit"]) == ("-10000000", "USD per BTC")
    assert quote["price"] == pytest.approx(60_000)
    trade(served)
    receipts = [served.post(f"{V3}/add", wallet="tom", terms=quote["terms"])]
    trade(served)
    [position] = list_positions(served)
    assert (position["prices"], position["in_range"]) == (quote["prices"], True)
    receipts.append(served.post(f"{V3}/collect", wallet="tom", position=position["id"]))
    assert receipts[-1]["gets"]["USD"] == position["fees"]["USD"] != "0"

    half = {"key": "half", "wallet": "tom", "part": "50%"}
    receipts.append(served.post(f"{V3}/remove", **half))
    assert served.post(f"{V3}/remove", **half)["earlier"]
    [rest] = list_positions(served, price_unit="BTC per USD")
    assert int(rest["size"]) == int(position["size"]) - int(position["size"]) // 2
    assert rest["prices"][0] == pytest.approx(1 / quote["prices"][1])
    terms = served.post(f"{V3}/quote-remove", wallet="tom", part="max")["terms"]
    receipts.append(served.post(f"{V3}/remove", key="all", wallet="tom", terms=terms))
    assert served.post(f"{V3}/remove", key="all", wallet="tom", terms=terms)["earlier"]
    assert list_positions(served) == []
    assert served.units("tom", "USD") == before + sum(int(r["gets"]["USD"]) for r in receipts)


@pytest.mark.parametrize("tokens", [("USD", "zkBTC"), ("zkBTC", "USD")])
def test_named_amounts_come_in_any_order(served, tokens):
    amounts = {"USD": "600 USD", "zkBTC": "0.01 BTC"}
    receipt = served.post(f"{SHARES}/add", wallet="tom", amounts={t: amounts[t] for t in tokens})
    assert int(receipt["gets"]["zkBTC"]) == pytest.approx(-(10**6), abs=5)  # a share has 4 sats


def test_terms_hold_a_call_to_its_pool_its_wallet_and_its_price(served):
    terms = served.post(f"{SHARES}/quote-add", wallet="tom", amounts={"USD": "600 USD"})["terms"]
    served.post(f"{V3}/add", 400, wallet="tom", terms=terms)
    served.post(f"{SHARES}/add", 400, wallet="alice", terms=terms)
    served.post(f"{SHARES}/remove", 400, wallet="tom", terms=terms)
    served.post(f"{SHARES}/add", 400, wallet="tom", terms=terms, amounts={"USD": "1 USD"})
    served.post(f"{SHARES}/add", 400, wallet="tom", terms=terms[:-9])
    trade(served, "SHARES", "12_000 USD")
    assert served.post(f"{SHARES}/add", 409, wallet="tom", terms=terms)["error"] == "LimitMissed"
    assert list_positions(served, SHARES) == []
    served.post(f"{SHARES}/add", wallet="tom", terms=terms, slippage_percent="5")
    [shares] = list_positions(served, SHARES)
    assert (shares["id"], shares["prices"], shares["fees"]) == (None, None, None)
    assert shares["share"] == pytest.approx(600 / 612_600, rel=0.01)


@pytest.mark.parametrize(
    ("route", "body"),
    [
        ("quote-add", {"amounts": {"USD": "600 USD"}}),
        ("quote-add", {"amounts": {"USD": "600 USD"}, "prices": ["54000", "66000"]}),
        ("quote-add", {"amounts": {"USD": "600"}, "prices": "full", "require_units": True}),
        ("quote-add", {"amounts": {"USD": "0.1 BTC"}, "prices": "full"}),
        ("quote-add", {"amounts": {"SHARES": "5"}, "prices": "full"}),
        ("quote-add", {"amounts": {"USD": "9" * 78}, "prices": "full"}),
        ("quote-add", {"amounts": {"USD": "6 USD"}, "prices": ["9" * 380 + " USD", None]}),
        ("quote-add", {"amounts": {"USD": "6 USD"}, "prices": "full", "price_unit": "EUR"}),
        ("quote-add", {"prices": "full"}),
        ("add", {"amounts": {"USD": "6 USD"}, "position": "1"}),
        ("quote-remove", {}),
        ("remove", {"part": "max", "position": "1"}),
        ("collect", {"position": "1"}),
    ],
)
def test_wrong_input_and_another_wallets_position_are_rejected(served, route, body):
    assert served.post(f"{V3}/{route}", 400, wallet="tom", **body)["error"] == "InvalidInput"


def test_the_chart_sums_all_ranges_on_a_chain_in_a_simulation_and_in_the_api(served):
    net = served.net
    net.wallet("tom").add_liquidity("POOL", "0.1 BTC", "6_422 USD", prices=tuple(RANGE))
    [wide], [narrow] = (net.wallet(name).liquidity("POOL") for name in ("alice", "tom"))
    chart = net.liquidity_chart("POOL", position=narrow)
    assert [band.liquidity for band in chart.bands] == [
        wide.size,
        wide.size + narrow.size,
        wide.size,
    ]
    assert chart.chosen == chart.bands[1][:2] == narrow.prices
    sim = grail.simulate(fork=net)
    assert sim.liquidity_chart(sim.app("POOL", PoolV3), prices=RANGE) == chart
    answer = served.post(f"{V3}/chart", prices=RANGE, price_unit="BTC per USD")
    assert answer["svg"] == chart.flip().render_svg()
    assert answer["bands"][1]["liquidity"] == str(wide.size + narrow.size)
    served.post(f"{V3}/chart", 400, position="99")
    with pytest.raises(InvalidInput):
        net.liquidity_chart("SHARES")


@pytest.mark.parametrize(("search", "pool"), [("quote_path", "POOL"), ("find_best_path", "")])
def test_V5_another_request_is_answered_during_a_swaps_quote(served, monkeypatch, search, pool):
    module = routing if pool else routes
    run_search = getattr(module, search)
    statuses = []

    def search_beside_a_request(*arguments, **options):
        statuses.append(served.http.get("network").status_code)
        return run_search(*arguments, **options)

    monkeypatch.setattr(module, search, search_beside_a_request)
    quote = served.get("quote", give="USD", get="zkBTC", buy="0.01 BTC", pool=pool)
    assert (quote["min_out"], set(statuses)) == ("1000000", {200})


def test_the_view_moves_covered_actions_and_charts_only_fields_with_a_unit(served):
    trade(served)
    view = served.http.get("../apps/POOL").text
    assert re.findall(r'id="tab-((?:use-|swap|liq|more)\w*)"', view) == [
        "swap",
        "liquidity",
        "use-buy",
        "more",
    ]
    assert 'id="use-mint"' in view
    assert "chart=holds%20USD" in view
    assert "chart=growth1" not in view
    assert "growth1" in served.get("apps/POOL/state")["fields"]
    assert 'aria-label="Growth1' in served.http.get("../apps/POOL?chart=growth1").text


def test_a_visitor_quotes_without_a_wallet_and_signs_again_within_the_first_terms(served):
    faucet = {"faucet_tokens": play_provider.FAUCET_TOKENS, "faucet_wallet": "alice"}
    with closing(served.net.public_page(faucet=FAUCET_SATS, **faucet)) as page:
        visitor = VisitorClient(page)
        wish = {"amounts": {"zkBTC": "0.1 BTC"}, "prices": RANGE}
        assert visitor.post(f"{V3}/quote-add", **wish)["in_range"]
        visitor.get(V3, 404, wallet="alice")
        assert visitor.post(f"{V3}/add", 400, wallet="alice", **wish)["error"] == "NotConnected"
        visitor.connect().post("faucet")
        terms = visitor.send(f"{V3}/quote-add", **wish)["terms"]
        overtaken = visitor.prepare(f"{V3}/add", "deposit", terms=terms)
        trade(served)
        visitor.submit(overtaken, 409)
        visitor.submit(visitor.prepare(f"{V3}/add", "deposit", terms=terms))
        assert visitor.send(f"{V3}/add", "deposit", terms=terms)["earlier"]
        assert len(visitor.get(V3, wallet="my-wallet")["positions"]) == 1


def test_the_shell_quotes_adds_lists_collects_and_removes(served, monkeypatch):
    # The commands share one connection, so they can share the handle: each opening traces PoolV3.
    monkeypatch.setattr(pool_commands, "open_pool", cache(pool_commands.open_pool))
    options = "--wallet", "tom", "--class", "uniswap_v3:PoolV3"
    quote = told("pool", "add", "POOL", "0.1 BTC", "--prices", *RANGE, "--quote", *options)
    assert told("pool", "liquidity", "POOL", *options) == {"positions": []}
    added = told("pool", "add", "POOL", "--terms", quote["terms"], *options)
    assert added["gets"] == quote["gets"]
    assert shell("pool", "add", "SHARES", "--terms", quote["terms"], "-w", "tom").returncode == 2
    told("pool", "add", "POOL", "0.01 BTC", "600 USD", "--full-range", *options)
    trade(served)
    narrow, full = told("pool", "liquidity", "POOL", *options)["positions"]
    assert full["prices"] == [None, None]
    assert "BTC per USD" in shell("pool", "liquidity", "POOL", "--flip", *options).stdout
    assert shell("pool", "remove", "POOL", "max", *options).returncode == 2
    position = "--position", str(narrow["id"]), *options
    assert told("pool", "collect", "POOL", *position)["gets"]["USD"] == narrow["fees"]["USD"]
    half = told("pool", "remove", "POOL", "50%", "--quote", *position)
    assert told("pool", "remove", "POOL", "50%", *position)["gets"] == half["gets"]
    told("pool", "add", "SHARES", "600 USD", "-w", "tom")
    told("pool", "remove", "SHARES", "100%", "-w", "tom")
    assert list_positions(served, SHARES) == []


def test_a_skewed_pool_takes_only_a_quote_which_states_its_loss_and_its_limit(served):
    served.net.wallet("alice").swap("SHARES", "USD", "300_000 USD", min_out=1)
    wish = {"amounts": {"USD": "500 USD"}}
    before = served.units("tom", "USD")
    done = shell("pool", "add", "SHARES", "500 USD", "-w", "tom")
    assert "--terms" in done.stderr
    assert served.units("tom", "USD") == before
    quote = served.post(f"{SHARES}/quote-add", wallet="tom", **wish)
    assert "you would lose" in quote["loss_warning"]
    assert "you pay at most" in dict(quote["rows"])
    receipt = served.post(f"{SHARES}/add", wallet="tom", terms=quote["terms"])
    assert all(-int(receipt["gets"][name]) <= int(most) for name, most in quote["max_in"].items())
    assert served.post(f"{SHARES}/remove", wallet="tom", part="max")["gets"]["USD"] != "0"


@pytest.mark.filterwarnings("ignore:.*is far below")
def test_the_shell_rejects_a_low_minimum_only_without_its_unit(served):
    remove = "pool", "remove", "SHARES", "50%", "-w", "alice", "--min-out"
    assert shell(*remove, "290000", "0").returncode == 2
    assert shell(*remove, "29 USD", "0").returncode == 0
    assert served.net.pool("SHARES").reserves[served.net.token("USD")] < 301_000 * 10**6
