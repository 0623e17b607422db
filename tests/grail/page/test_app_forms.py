"""Each kind of parameter can be entered in a form, and arrives as Python would pass it."""

from __future__ import annotations

from fractions import Fraction
from typing import Annotated

import pytest
from browsers.tabs import expect, open_form
from sample_apps import calling_apps
from sample_apps.any_token_apps import Swaps
from sample_apps.map_apps import PrivatePool
from sample_apps.signed_apps import Channels, Voucher
from scenarios.page_world import Served, furnish

import grail
from grail import I64, U64, U128, Owner, PooledApp, Token, action
from grail.apps.batch.rules import Exchange
from grail.apps.lending.bank import Bank
from grail.client.app_coins import CoinView
from grail.client.arguments.app_arguments import CoinHandle
from grail.display.key_figures import format_figure
from grail.page.api.coin_owners import OfferedCoin
from grail.page.coin_fields import format_coin_label

HOSTILE = "<img src=x onerror=f()>"


class Kinds(PooledApp):
    """<script>f()</script>"""

    held: Token
    text: str = ""
    year: str = ""
    flag: bool = False
    wide: U128 = 0
    signed: I64 = 0
    digest: grail.Bytes32 = bytes(32)

    @action
    def keep(self, tx, name: str, once: str, flag: bool, wide: U128, signed: I64 = -4):  # noqa: PLR0917
        """<b>not bold</b>"""
        tx.require(wide != 0, "<i>zero</i>")
        self.text, self.year, self.flag, self.wide, self.signed = name, once, flag, wide, signed

    @action
    def gift(self, tx, token: Token, to: Owner):
        tx.pay_in(token, 3)
        tx.pay_out(token, 3, to=to)

    @action
    def lock(self, _tx, digest: grail.Bytes32):
        self.digest = digest

    @action
    def split(self, tx, parts: Annotated[list[tuple[Owner, U64]], grail.Length(3)]):
        for to, units in parts:
            tx.pay_in(self.held, units)
            tx.pay_out(self.held, units, to=to)


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False) as net, Served(net) as found:
        furnish(net)
        yield found


@pytest.fixture
def served(world):
    with world.net.undo():
        yield world


def previewed(tab, action, **typed):
    form = open_form(tab, f"use-{action}")
    for name, value in typed.items():
        field = form.locator(f'[name="arguments.{name}"]')
        if value is True:
            field.check()
        elif field.evaluate("field => field.nodeName") == "SELECT":
            field.select_option(value)
        else:
            field.fill(value)
    form.locator("output").evaluate("shown => shown.className = ''")  # not the last preview's
    form.get_by_role("button", name="Preview").click()
    expect(form.locator("output.offer, output.failed")).to_be_visible()
    expect(form).not_to_have_attribute("aria-busy", "true")  # until then, a placeholder shows
    return form


def sent(form):
    assert form.locator("output").get_attribute("class") == "offer", form.inner_text()
    form.locator("[data-confirm]").click()
    expect(form.locator("output.done, output.failed")).to_be_visible()
    assert form.locator("output").get_attribute("class") == "done", form.inner_text()


@pytest.mark.ext
def test_D5_texts_stay_text_and_wide_numbers_stay_exact(served, tab):
    app = served.net.wallet("alice").deploy(Kinds, name="KINDS", held="TOK")
    served.net.mine()
    tab.goto(served.url + "apps/KINDS")
    expect(previewed(tab, "keep", wide="0")).to_contain_text("<i>zero</i>")
    form = previewed(tab, "keep", name=HOSTILE, once="2027", flag=True, wide=f"{2**100 + 1:,}")
    expect(form).to_contain_text("\N{RIGHTWARDS ARROW} 2027")
    sent(form)
    state = app.state
    assert (state.text, state.year, state.flag) == (HOSTILE, "2027", True)
    assert (state.wide, state.signed) == (2**100 + 1, -4)
    expect(tab.locator("#state")).to_contain_text(HOSTILE)
    expect(tab.locator("#about")).to_contain_text("<script>")
    assert tab.locator("main img, main script, main i:has-text('zero')").count() == 0
    sent(previewed(tab, "gift", token="TOK", to="bob"))
    assert served.units("bob", "TOK") == 3
    sent(previewed(tab, "split", parts="bob: 1,000\n\n bob 20 000\nbob\t300\n"))
    assert served.units("bob", "TOK") == 21_303
    digest = bytes(range(224, 256))
    sent(previewed(tab, "lock", digest=f" 0x{digest.hex().upper()} "))
    assert app.state.digest == digest
    expect(tab.locator("#state")).to_contain_text(digest.hex())


@pytest.mark.nightly
def test_a_key_and_a_signed_message_are_pasted_as_python_prints_them(served, tab):
    alice = served.net.wallet("alice")
    app = alice.deploy(Channels, name="CHANNELS")
    served.net.mine()
    tab.goto(served.url + "apps/CHANNELS")
    sent(previewed(tab, "fund", payee="bob", key=str(alice.public_key(app)), sats="50,000"))
    [channel] = app.positions
    tab.get_by_label("Acting as").select_option("bob")
    voucher = str(alice.sign(app, Voucher(channel.serial, 20_000)))
    form = previewed(tab, "cash", channel=str(channel.serial), voucher=voucher)
    expect(form).to_contain_text("bob gets20,000 sats")
    sent(form)
    assert not app.positions


@pytest.mark.nightly
def test_a_token_that_the_app_does_not_name_is_given_by_its_name_or_id(served, tab):
    app = served.net.wallet("alice").deploy(Swaps, name="OFFERS")
    served.net.mine()
    tab.goto(served.url + "apps/OFFERS")
    terms = {"amount": "70", "wants": str(served.net.token("GOLD")), "price": "9"}
    assert "no token" in previewed(tab, "offer", sells="TIN", **terms).inner_text()
    sent(previewed(tab, "offer", sells="TOK", **terms))
    [offer] = app.positions
    assert (offer.holds, offer.wants) == ({"TOK": 70}, "GOLD")
    expect(tab.locator("form#use-take")).to_contain_text("70 TOK")
    sent(previewed(tab, "take"))
    assert not app.positions


@pytest.mark.nightly
def test_a_note_is_given_by_its_number_and_a_preview_warns_of_lost_privacy(served, tab):
    alice = served.net.wallet("alice")
    app = alice.deploy(PrivatePool, name="PRIVATE")
    served.net.mine()
    tab.goto(served.url + "apps/PRIVATE")
    sent(previewed(tab, "deposit", note="0"))
    assert grail.hash(alice.note(app, 0)) in app.state.notes
    expect(previewed(tab, "withdraw", note="0").locator(".bad")).to_contain_text("private call")
    said = served.post("apps/PRIVATE/preview/withdraw", wallet="alice", arguments={"note": "0"})
    assert str(alice.note(app, 0).secret) not in str(said)


@pytest.mark.nightly
def test_an_app_that_uses_others_offers_their_coins_and_shows_what_waits_for_it(tab):
    with grail.local(1, 1, proofs=False) as net, Served(net) as served:
        apps = calling_apps.world(net)
        box = apps.alice.deploy(calling_apps.Box(), name="BOX")
        saver = calling_apps.Saver(usd="USD", gold="GOLD", box=box, vault=apps.vault)
        apps.alice.deploy(saver, name="SAVER")
        net.mine()
        tab.goto(served.url + "apps/SAVER")
        sent(previewed(tab, "save_and_buy", sats="7,000", amount="5,000"))
        expect(tab.locator("form#use-unlock")).to_contain_text("7,000 sats")
        sent(previewed(tab, "unlock", locker=str(box.positions[0].serial)))
        assert not box.positions
        tab.locator("#others").get_by_role("link", name="BOX").click()
        expect(tab.locator("h1")).to_have_text("BOX")
        tab.goto(served.url + "apps/GOVERNOR")
        sent(previewed(tab, "name_payee", to="GOVERNOR"))
        expect(tab.locator("#state")).to_contain_text("toGOVERNOR")
        sent(previewed(tab, "execute"))
        expect(tab.locator("#others")).to_contain_text("not collected700 USD")
        assert served.get("apps/GOVERNOR/state")["waiting"] == {"USD": "700"}


@pytest.mark.nightly
def test_an_order_is_placed_and_cleared(served, tab):
    terms = {"asset_a": "TOK", "asset_b": "GOLD", "fee": 30, "a": 10**6, "b": 10**6}
    app = served.net.wallet("alice").deploy(Exchange, name="SWAPS", **terms)
    served.net.mine()
    tab.goto(served.url + "apps/SWAPS")
    form = open_form(tab, "place")
    form.get_by_label("Amount").fill("1,000")
    form.get_by_label("least").fill("900")
    form.get_by_role("button", name="Place").click()
    expect(form).to_contain_text("Placed")
    served.net.mine()
    [order] = app.positions
    sent(previewed(tab, "clear", orders=str(order.handle)))
    assert not app.positions


@pytest.mark.nightly
def test_a_signed_price_is_pasted_as_python_prints_it(served, tab):
    oracle, terms = grail.OracleGroup(), {"asset": "TOK", "collateral": "GOLD", "least": 1_000}
    bank = served.net.wallet("alice").deploy(
        Bank, oracle=oracle, name="BANK", price=5 * 10**8, **terms
    )
    served.net.mine()
    tab.goto(served.url + "apps/BANK")
    sent(previewed(tab, "supply", amount="50000", price=str(dict(oracle.sign(bank, 5 * 10**8)))))
    assert bank.state.holds == {"TOK": 50_000}


@pytest.mark.parametrize(
    ("number", "text"),
    [
        (0, "0"),
        (-12_345_678, "-12,345,678"),
        (Fraction(1, 3_000_000), "0.00000033333"),
        (Fraction(-4001, 4), "-1,000.2"),
        (Fraction(99_999_999, 10**6), "100"),
    ],
)
def test_a_figure_has_five_significant_digits(number, text):
    assert format_figure(number) == text


@pytest.mark.parametrize(("owner", "label"), [(True, "yes"), ("a\u202eb", "a\\u202eb")])
def test_a_coins_field_called_owner_may_have_any_type(owner, label):
    coin = CoinView("Box", {"owner": owner}, {}, CoinHandle(1, 1))
    assert format_coin_label(OfferedCoin(coin, {})) == f"Box 1 of {label}"
