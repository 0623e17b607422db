"""What the cards of quotes, receipts, previews, histories and audits say before any click."""

import re
from dataclasses import replace
from html import unescape

import pytest

import grail
from grail import U64, Call, Map, PooledApp, Token, action
from grail.contract.audit.results import Alarm, Audit
from grail.display.palette import SERIES_COLOURS
from grail.payments.receipt import Receipt
from grail.payments.status import CONFIRMED, LOST, LiveStatus, TxStatus
from grail.types import Txid


def read(result):
    html = re.sub(
        r"<style.*?</style>|<details>.*?</details>", "", result._repr_html_(), flags=re.DOTALL
    )
    return " ".join(unescape(re.sub("<.*?>", " ", html)).split())


class Exchange(PooledApp):
    btc: Token
    usd: Token
    count: U64 = 0
    sizes: Map[U64, U64] = Map()
    trades = grail.Trades("btc", "usd", "sell")

    def start(self, tx: Call, coins: U64, dollars: U64):
        tx.pay_in(self.btc, coins)
        tx.pay_in(self.usd, dollars)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        other = self.usd if token == self.btc else self.btc
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)

    @action
    def record(self, tx: Call, size: U64):
        tx.require(size > 0, "no size")
        self.count += 1
        self.sizes[self.count] = size


@pytest.fixture
def sim():
    sim = grail.simulate()
    alice = sim.wallet("alice")
    usd = alice.issue("1_000_000 USD", "USD", decimals=2).token
    sim.mint(sim.zkbtc, "5 BTC", to=alice)
    alice.deploy(Exchange(btc=sim.zkbtc, usd=usd), coins="2 BTC", dollars="100_000 USD", name="EX")
    return sim


@pytest.mark.parametrize(
    ("token", "payment", "rate", "minimum", "change"),
    [
        ("USD", "25_000 USD", "62,500.00", "0.398 BTC", "+56.25"),
        ("zkBTC", "0.5 BTC", "40,000.00", "19,900.00 USD", "-36.00"),
    ],
)
def test_a_quote_prices_the_same_token_in_both_directions(
    sim, token, payment, *, rate, minimum, change
):
    text = read(sim.pool("EX").quote(token, payment))
    assert f"Rate {rate} USD per BTC" in text
    assert f"Minimum received {minimum}" in text
    assert f"BTC price after {change} %" in text


def test_only_a_large_quote_has_a_curve(sim):
    assert "<svg" in sim.pool("EX").quote("USD", "6_000 USD")._repr_html_()
    assert "<svg" not in sim.pool("EX").quote("USD", "5_000 USD")._repr_html_()


def test_a_preview_shows_its_payments_and_its_warning(sim):
    app = sim.app("EX")
    preview = app.preview(sim.wallet("alice"), app.sell("USD", "100_000 USD"))
    assert preview.warning
    assert f"{preview.warning} You pay 100,000.00 USD You receive 1.00 BTC" in read(preview)


def test_a_history_has_a_column_for_each_holding(sim):
    app = sim.app("EX")
    sim.wallet("alice").use(app.sell("zkBTC", "0.001 BTC"))
    text = read(app.history())
    assert "Paid Received zkBTC held USD held" in text
    assert "49.97 USD 2.001 99,950.03" in text
    assert "Changes" not in text
    assert "2.001 BTC of zkBTC" not in str(app.history())


def test_long_results_show_their_true_ends(sim):
    app = sim.app("EX")
    for size in range(1, 301):
        sim.wallet("alice").use(app.record(size))
    assert re.findall(r"count=(\d+)", read(app.history())) == [*map(str, [1, 2, *range(296, 301)])]
    assert read(app.state.sizes).endswith("299 299 300 300")
    for result in (app.history(), app.state.sizes, sim.receipts):
        assert f"{len(result) - 8} more" in read(result)


def test_a_plot_has_the_palette_unless_the_user_chooses_a_colour(sim):
    from matplotlib import pyplot as plt

    history = sim.app("EX").history()
    assert history.plot("holds USD")[0].lines[0].get_color() == SERIES_COLOURS[0]
    assert history.plot("holds USD", style="r--")[0].lines[0].get_color() == "r"
    plt.close("all")


TXID = Txid(bytes(32))


@pytest.mark.parametrize(
    ("members", "text"),
    [
        ({"outlook": LiveStatus(TxStatus(TXID, CONFIRMED, 1, needed=6))}, "1 of 6 confirmations"),
        ({"outlook": LiveStatus(TxStatus(TXID, LOST, needed=6, rival_depth=6))}, "no effect"),
        ({"absent": {"operator-03": "silent"}}, "operator-03"),
        ({"earlier": True}, "nothing was paid twice"),
        ({"retry_of": (TXID,)}, str(TXID)),
    ],
)
def test_a_receipt_never_folds_a_warning(members, text):
    assert text in read(Receipt("swap", TXID, 100, 50, **members))


PASSED = Audit("Bank", 9, "", (), (), (), not_checked=("prices",))
STEPS = tuple(f"zoe calls take(memo='<i>{n}); x'); zoe gets {n} sats" for n in range(30))
LOSS = Alarm("strangers_gain_nothing", "", (*STEPS, "zoe gains"))


@pytest.mark.parametrize(
    ("members", "classes"),
    [
        ({}, "verdict good"),
        ({"has_invariants": False}, "verdict"),
        ({"locks": (LOSS,)}, "verdict"),
        ({"losses": (LOSS,)}, "verdict"),
        ({"unused": ("take never succeeds",)}, "verdict"),
        ({"broken": "solvent", "counterexample": STEPS}, "verdict bad"),
    ],
)
def test_only_an_unqualified_pass_is_green(members, classes):
    assert f'class="{classes}"' in replace(PASSED, **members)._repr_html_()


def test_an_audit_shows_its_gaps_its_warnings_and_its_whole_counterexample():
    assert "prices" in read(PASSED)
    text = read(
        replace(PASSED, broken="solvent", counterexample=STEPS, warnings=("it never runs",))
    )
    assert "it never runs" in text
    assert all(f"take(memo='<i>{n}); x') zoe gets {n} sats" in text for n in range(30))
