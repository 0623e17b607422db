"""The picture of a transaction shows who gave what to whom."""

from __future__ import annotations

import re
from collections import Counter
from xml.etree import ElementTree as ET

from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.display import page
from grail.display.transfers import (
    ARROWHEAD_EXTRA_WIDTH,
    CREATED,
    DESTROYED,
    MAX_SHAFT_WIDTH,
    MAX_TRANSFERS,
    MIN_SHAFT_WIDTH,
    MINER,
    SATS,
)
from grail.payments.flow import VAULT, Flow, Part
from grail.types import OutPoint, Txid

APPS = {"POOL", "SECOND", VAULT}


def coin(whose, sats=1_000, **charms):
    return Part(OutPoint(Txid(bytes(32)), 0), whose, sats, charms, kept=whose in APPS)


def flow(spent, made):
    return Flow(tuple(spent), tuple(made), ("bob",), {})


def told(found):
    return [(each.giver, each.units, each.token, each.taker) for each in found.transfers]


def arrows(found):
    """The direction, the colour and the shaft's width of each arrow."""
    return [
        (
            *each.get("class").split()[1:],
            int(each.find("svg").get("height")) - ARROWHEAD_EXTRA_WIDTH,
        )
        for each in ET.fromstring(found.draw()).iter("div")
        if each.get("class", "").startswith("arrow")
    ]


SWAP = flow(
    [coin("POOL", zkBTC=100, TOK=4_000_000), coin("bob", 1_000_000), coin("bob", zkBTC=20)],
    [
        coin("POOL", zkBTC=110, TOK=3_640_000),
        coin("bob", zkBTC=10, TOK=360_000),
        coin("bob", 998_000),
    ],
)


def test_in_a_swap_the_tokens_are_thick_and_the_fee_is_thin():
    assert told(SWAP) == [
        ("bob", 10, "zkBTC", "POOL"),
        ("POOL", 360_000, "TOK", "bob"),
        ("bob", 2_000, SATS, MINER),
    ]
    ways, colours, widths = zip(*arrows(SWAP), strict=True)
    assert ways == ("there", "back", "there")
    assert len(set(colours)) == 3
    assert widths == (MAX_SHAFT_WIDTH, MAX_SHAFT_WIDTH, MIN_SHAFT_WIDTH)


def test_all_coins_are_one_click_away():
    [details] = ET.fromstring(SWAP.draw()).iter("details")
    assert details.get("open") is None
    assert "998,000 sats" in "".join(details.itertext())


def test_a_route_is_drawn_as_its_hops_whatever_the_order_of_its_coins():
    route = flow(
        [coin("SECOND", B=500, C=900), coin("POOL", A=100, B=400), coin("bob", A=10)],
        [coin("bob", C=60), coin("SECOND", B=536, C=840), coin("POOL", A=110, B=364)],
    )
    hops = [("bob", 10, "A", "POOL"), ("POOL", 36, "B", "SECOND"), ("SECOND", 60, "C", "bob")]
    assert told(route) == hops
    assert re.findall(r'class="hop">(\d)</i> <b>([^<]*)', route.draw()) == [
        ("1", "10 A"),
        ("2", "36 B"),
        ("3", "60 C"),
    ]


def test_an_arbitrage_begins_and_ends_at_the_pool_that_pays_the_profit():
    circle = flow(
        [coin("BC", B=50, C=50), coin("AB", A=50, B=50), coin("CA", C=50, A=50), coin("bob")],
        [coin("bob", A=7), coin("BC", B=59, C=42), coin("AB", A=60, B=41), coin("CA", C=58, A=33)],
    )
    order = [(giver, taker) for giver, _, _, taker in told(circle)]
    assert order == [("CA", "AB"), ("AB", "BC"), ("BC", "CA"), ("CA", "bob")]
    assert circle.draw().count('class="hop"') == 4


def test_amounts_of_one_token_share_a_scale():
    paid = flow([coin("bob", 3_000, TOK=300)], [coin("ann", TOK=100), coin("cy", TOK=200)])
    widths = [width for _, colour, width in arrows(paid) if colour != "fee"]
    assert widths == [MAX_SHAFT_WIDTH, MAX_SHAFT_WIDTH // 2]


def test_six_tokens_have_six_colours():
    tokens = {f"T{number}": 1 for number in range(0, 60, 10)}
    assert (
        len({each[1] for each in arrows(flow([coin("bob", **tokens)], [coin("ann", **tokens)]))})
        == 7
    )


def test_units_come_from_and_return_to_the_app_that_issues_them():
    out = flow(
        [coin(VAULT, 9_000), coin("bob", zkBTC=5_000)],
        [coin(VAULT, 4_000), coin("bob"), coin("bob", 4_700)],
    )
    assert told(out) == [
        ("bob", 5_000, "zkBTC", VAULT),
        (VAULT, 4_700, SATS, "bob"),
        (VAULT, 300, SATS, MINER),
    ]
    assert told(flow([coin("bob")], [coin("bob", TOK=5)])) == [(CREATED, 5, "TOK", "bob")]


def test_a_large_batch_says_how_many_transfers_are_left_out():
    many = flow([coin("bob", 10**9)], [coin(f"p{at}", 10**6) for at in range(1_000)])
    assert len(arrows(many)) == MAX_TRANSFERS
    assert f"{1_000 - MAX_TRANSFERS} more transfers" in many.draw()


COINS = st.lists(
    st.builds(
        lambda whose, sats, charms: coin(whose, sats, **charms),
        st.sampled_from(["bob", "ann", "cy", "POOL"]),
        st.sampled_from([1_000, 2_000, 7_777]),
        st.dictionaries(st.sampled_from(["A", "B"]), st.integers(1, 5)),
    ),
    max_size=5,
)


@given(COINS, COINS)
@settings(max_examples=sample_size(60), derandomize=True, deadline=None, database=None)
def test_the_transfers_add_up_to_each_partys_change(spent, made):
    found = flow([*spent, coin("bob", 40_000)], made)
    change = Counter()
    for sign, parts in ((-1, found.spent), (1, found.made)):
        for part in parts:
            for token, units in {SATS: part.sats, **part.charms}.items():
                change[part.whose, token] += sign * units
    for each in found.transfers:
        assert each.units > 0
        assert each.giver != each.taker
        change[each.giver, each.token] += each.units
        change[each.taker, each.token] -= each.units
    assert {who for (who, _), units in change.items() if units} <= {MINER, CREATED, DESTROYED}


def test_no_picture_grows_with_its_width_in_jupyterlab():
    """JupyterLab sets `height: auto`, which overrides the height of an svg that has a viewBox."""
    outer = re.findall(r"(?<!\">)<svg[^>]*>|<td[^>]*><svg[^>]*>", SWAP.draw())
    assert len(outer) == 4
    assert all(" height=" in each and "viewBox" not in each for each in outer)


def test_D5_mathjax_leaves_results_alone():
    assert "mathjax_ignore" in re.match('<div class="(.*?)"', page())[1].split()
