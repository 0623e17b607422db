"""Results as text and as HTML: everything that others wrote stays text."""

from __future__ import annotations

import re
from dataclasses import replace
from html.parser import HTMLParser

import pytest
from wcwidth import wcswidth

from grail.apps.pool.quotes import PoolPort, PoolState
from grail.apps.zkbtc.deposit import Deposit
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import REGTEST, Network
from grail.client.deposits import PendingDeposit
from grail.client.wallet import Holdings
from grail.crypto.schnorr import NUMS, KeyPair
from grail.display import Id, Listed, frame_of, markup, render_html_table, text_table
from grail.display.coin_bands import GAP, LINE, MAX_TOTAL_WIDTH, MIN_BAND_WIDTH
from grail.draft.assembled import Context
from grail.draft.escrow import Terms
from grail.payments.flow import MOST, VAULT, Flow, Part
from grail.payments.receipt import Receipt, Receipts
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.roster_record import Record
from grail.protocol.charms.spell import Spell
from grail.storage.store import MemoryStore
from grail.types import OutPoint, Txid, TxOut
from grail.views.pools import PoolView
from grail.views.views import Balances, SpellView
from grail.wallet.account import Account
from grail.wallet.coins import Balance, Coin
from grail.wallet.names import Labels

TOKEN = App("t", bytes(32), bytes(32))

HOSTILE = (
    "<script>alert(1)</script>",
    '"><img src=x onerror=alert(1)>',
    "</td></tr></table><iframe src=javascript:alert(1)>",
    "<svg/onload=alert(1)>",
    "&lt;script&gt;",
    "'\"`<a href=javascript:x>",
)


class Tags(HTMLParser):
    """The tags of a piece of HTML, and its text."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.found: set[str] = set()
        self.attributes: set[str] = set()
        self.text = ""
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        self.found.add(tag)
        self.attributes |= {name for name, _ in attrs}

    def handle_data(self, data: str) -> None:
        self.text += data


ALLOWED = {
    *("small", "dl", "dt", "dd", "line", "g"),
    *("p", "table", "thead", "tbody", "tr", "th", "td"),
    *("div", "style", "b", "i", "code", "span", "details", "summary"),
    *("svg", "path", "rect"),
}
DRAWN = {"d", "x", "y", "width", "height", "viewbox", "preserveaspectratio", "xmlns", "aria-hidden"}


@pytest.mark.parametrize("text", HOSTILE)
def test_D5_no_text_becomes_html(text: str) -> None:
    shown = [
        render_html_table((text, "b"), [(text, 1), ("x", None)]),
        replace(RECEIPT, what=text, absent={text: text})._repr_html_(),
        Receipts([replace(RECEIPT, what=text)])._repr_html_(),
        Holdings(text, BALANCE, {TOKEN: text})._repr_html_(),
        Balances([Holdings(text, BALANCE, {TOKEN: text})])._repr_html_(),
        SpellView(RECEIPT.txid, SPELL, text, {TOKEN: text})._repr_html_(),
        SpellView(RECEIPT.txid, spell_with(text), "correct", {NFT: "n"})._repr_html_(),
        replace(RECEIPT, flow=flow(text))._repr_html_(),
    ]
    for html in shown:
        tags = Tags(html)
        assert tags.found <= ALLOWED
        assert tags.attributes <= {"class", "title", "style", *DRAWN}
        assert text in tags.text


def flow(text: str) -> Flow:
    """A token, its owner and an operator of this name."""
    part = Part(OutPoint(RECEIPT.txid, 1), text, 1_000, {text: 7, f"state of {text}": None})
    return Flow((part,), (part, part), (text,), {text: True, "other": False})


RECEIPT = Receipt("swap", Txid(bytes(32)), 100, 50, 2_000, 0.1, 0.2, 12)
BALANCE = Balance(5, 1_000, 0, {TOKEN: 7}, {})
SPELL = Spell.build([{TOKEN: 7}])
NFT = App("n", bytes(32), bytes(32))


def spell_with(text: str) -> Spell:
    return Spell.build([{NFT: [0, text]}])


def test_numbers_stand_to_the_right_with_thousands_apart() -> None:
    assert text_table(("what", "sats"), [("a", 1_000_000), ("bb", 5)]).splitlines() == [
        "what       sats",
        "----  ---------",
        "a     1,000,000",
        "bb            5",
    ]


def test_a_transaction_is_drawn_with_its_coins_and_signers() -> None:
    receipt = replace(RECEIPT, flow=flow("TOK"))
    page = receipt._repr_html_()
    assert page.count('class="coin own"') == 3
    assert '<b title="TOK signed"></b>' in page
    assert '<i title="other did not sign"></i>' in page
    assert f'title="{RECEIPT.txid}:1"' in page
    text = " ".join(str(receipt).split())
    assert "output TOK: 1,000 sats, 7 TOK, state of TOK" in text
    assert "signed by TOK and 1 of 2 operators" in text


def test_coins_are_as_wide_as_their_sats_and_the_fee_is_one() -> None:
    """Bands end where the text of their coin stands, whatever its height."""
    spent = coin(7, "alice", 100_000)
    made = [coin(0, "bob", 25_000), coin(1, "bcrt1" + "q" * 59, 50_000), coin(2, "TOK", 1_000, T=5)]
    drawn = Flow((spent,), tuple(made), ("alice",), {}).draw()
    bands = re.findall(
        r'<path d="M(\d+),([\d.]+) .*?V([\d.]+) .*? \d+,([\d.]+)Z" class="(\w+)"', drawn
    )
    wide = [float(low) - float(top) for _, top, _, low, _ in bands]
    assert [look for *_, look in bands] == ["own"] * 4 + ["fee"]
    assert wide == pytest.approx(
        [
            MAX_TOTAL_WIDTH,
            MAX_TOTAL_WIDTH / 4,
            MAX_TOTAL_WIDTH / 2,
            MIN_BAND_WIDTH,
            MAX_TOTAL_WIDTH * 0.24,
        ],
        abs=0.15,
    )
    middles = [(float(top) + float(low)) / 2 for _, top, _, low, _ in bands]
    texts = [LINE * lines + GAP for lines in (2, 5, 2, 2)]
    starts = [sum(texts[:at]) for at in range(4)]
    assert middles[1:] == pytest.approx(
        [start + text / 2 for start, text in zip(starts, texts, strict=True)], abs=0.1
    )


def test_each_signers_square_has_his_name() -> None:
    """What all names begin with is left out: sixteen squares have little room."""
    names = {f"operator-{at:02}": at % 4 != 0 for at in range(1, 17)}
    page = str(replace(flow("TOK"), operators=names).draw())
    squares = re.findall(r'<([bi]) title="operator-(\d\d) (signed|did not sign)">(\d\d)</', page)
    assert [at for _, at, _, _ in squares] == [shown for *_, shown in squares]
    assert [(mark, said) for mark, _, said, _ in squares] == [
        ("b", "signed") if signed else ("i", "did not sign") for signed in names.values()
    ]


ID = b"\x07" * 32


def pool(name: str, other: str) -> PoolView:
    """A pool of two tokens with these names."""
    apps = [App("t", bytes([n]) * 32, ID) for n in range(3)]
    contract = apps[2].contract
    state = PoolState(100_000, 400_000_000, 6_324_555)
    coin = Coin(OutPoint(RECEIPT.txid, 0), TxOut(1_000, b""), {}, 1)
    labels = dict(zip(apps, (name, other, "POOL"), strict=True))
    return PoolView(
        PoolPort(contract, coin, state, *apps[:2]), labels, Labels(MemoryStore(), apps[0])
    )


@pytest.mark.parametrize("text", HOSTILE)
def test_D5_no_text_becomes_a_picture(text: str) -> None:
    found = pool(text, "TOK")
    for shown in (found, found.quote(found.port.asset_a, 10_000)):
        tags = Tags(shown._repr_html_())
        assert tags.found <= ALLOWED | {"circle", "text"}
        assert text in tags.text
        assert not {name for name in tags.attributes if name.startswith("on")}


def test_a_pool_shows_its_amounts_and_its_whole_id() -> None:
    found = pool("zkBTC", "TOK")
    assert str(found).splitlines()[:2] == ["snapshot of pool POOL, fee 0.30 %", str(found.contract)]
    page = found._repr_html_()
    assert str(found.contract) in Tags(page).text
    assert "400,000,000" in page
    unnamed = replace(found, labels={app: str(app) for app in found.labels})
    assert str(unnamed).startswith(f"snapshot of pool {found.contract}, fee 0.30 %\n")


def test_a_quote_shows_the_trade_on_the_curve() -> None:
    found = pool("zkBTC", "TOK")
    quote = found.quote(found.port.asset_a, 10_000)
    assert (quote.amount_in, quote.amount_out) == (10_000, 36_264_435)
    assert str(quote).startswith("10,000 sats of zkBTC would buy 36,264,435 TOK\n")
    # without any loss they would buy 40,000,000; the price goes from 4,000 to 3,306.69 TOK
    assert "9.34 % against the current price" in str(quote)
    assert "TOK costs 20.97 % more" in str(quote)
    page = quote._repr_html_()
    assert page.count("<circle") == 2
    for reserve in ("100,000", "110,000", "400,000,000", "363,735,565"):
        assert reserve in re.search('aria-label="(.*?)"', page)[1]
    back = found.quote(found.port.asset_b, 900_000)
    assert str(back).startswith("900,000 TOK would buy 223 sats of zkBTC\n")
    assert "at most 1 sats of zkBTC" in str(found.quote(found.port.asset_a, 1))


@pytest.mark.parametrize("units", [1, 10_000, 10_000_000, 10**15])
def test_all_of_a_curve_lies_in_its_picture(units: int) -> None:
    found = pool("zkBTC", "TOK")
    page = found.quote(found.port.asset_a, units)._picture()
    spots = [(float(x), float(y)) for x, y in re.findall(r'cx="([^"]*)%" cy="([^"]*)%"', page)]
    assert len(spots) == 2
    assert all(0 <= x <= 100 and 0 <= y <= 100 for x, y in spots)


def coin(index: int, whose: str, sats: int, **charms: int) -> Part:
    return Part(OutPoint(RECEIPT.txid, index), whose, sats, charms)


MONEY, GOLD = coin(7, "alice", 10_000), coin(8, "alice", 1_000, GOLD=500)


@pytest.mark.parametrize(
    ("spent", "made", "happened", "change"),
    [
        (
            [MONEY],
            [coin(0, "bob", 4_000), coin(1, "alice", 5_700)],
            "alice paid bob 4,000 sats",
            [1],
        ),
        (
            [MONEY, GOLD],
            [
                coin(0, "bob", 1_000, GOLD=30),
                coin(1, "alice", 1_000, GOLD=470),
                coin(2, "alice", 8),
            ],
            "alice paid bob 30 GOLD and 1,000 sats in token outputs",
            [1, 2],
        ),
        (
            [coin(5, "POOL", 1_000, GOLD=900, TOK=900), MONEY, GOLD],
            [
                coin(0, "POOL", 1_000, GOLD=1_000, TOK=810),
                coin(1, "alice", 1_000, GOLD=400, TOK=90),
                coin(2, "alice", 9_500),
            ],
            "alice paid 100 GOLD and got 90 TOK",
            [2],
        ),
        ([MONEY, coin(6, "alice", 5)], [coin(0, "alice", 9_000)], "", []),
        (
            [MONEY, coin(6, "JAR", 5_000)],
            [coin(0, "JAR", 1_000), coin(1, "alice", 13_800)],
            "alice got 4,000 sats",
            [],
        ),
        (
            [MONEY, coin(6, "JAR", 1_300)],
            [coin(0, "JAR", 1_000), coin(1, "alice", 9_700)],
            "alice got 300 sats",
            [1],
        ),
        (
            [GOLD, coin(6, VAULT, 5_000)],
            [coin(0, VAULT, 4_500), coin(1, "alice", 1_000), coin(2, "alice", 300)],
            "alice paid 500 GOLD and got 300 sats after the fee",
            [],
        ),
        (
            [GOLD, coin(6, VAULT, 5_000)],
            [coin(0, VAULT, 4_500), coin(1, "alice", 1_000), coin(2, "bob", 300)],
            "alice paid 500 GOLD; bob got 300 sats after the fee",
            [1],
        ),
    ],
    ids=["payment", "transfer", "swap", "merge", "app", "app pays less than the fee", "out", "to"],
)
def test_a_receipt_says_in_a_line_what_happened_and_marks_change(
    spent: list[Part], made: list[Part], happened: str, change: list[int]
) -> None:
    found = Flow(tuple(spent), tuple(made), ("alice",), {})
    assert found.happened == happened
    assert sorted(at.vout for at in found.change) == change
    receipt = replace(RECEIPT, flow=found)
    assert str(receipt).startswith(f"swap: {happened}\n" if happened else "swap\n")
    assert str(receipt).count("alice (change)") == len(change)
    assert receipt._repr_html_().count("alice (change)") == len(change)
    assert str(receipt).splitlines()[0] in str(Receipts([receipt]))


def test_absent_operators_share_a_row_for_each_reason() -> None:
    absent = {"op-3": "silent: /home/ann/socket", "op-2": "lied: bad share", "op-1": "silent"}
    rows = replace(RECEIPT, absent=absent)._rows()
    assert [text for label, text in rows if label == "did not sign"] == [
        "op-1, op-3 (no response)",
        "op-2 (invalid response)",
    ]


def test_an_operator_that_did_not_help_is_crossed_out() -> None:
    flow = Flow((), (), ("alice",), {"op-1": True, "op-2": False, "op-3": False})
    drawn = replace(RECEIPT, flow=flow, absent={"op-3": "silent"})._picture()
    assert re.findall(r'title="(op-\d)[^>]*line-through', drawn) == ["op-3"]
    assert "(hollow: not needed; crossed out: failed to sign)" in drawn


def test_many_coins_are_added_up() -> None:
    part = flow("TOK").spent[0]
    many = Flow((part,) * (MOST + 2), (part,), (), {})
    assert many.draw().count('class="coin own"') == MOST + 2
    assert "2 more" in many.draw()
    assert len(many.rows()) == MOST + 3


def test_an_id_is_copied_whole() -> None:
    outpoint = OutPoint(RECEIPT.txid, 1)
    tags = Tags(markup(Id(outpoint)))
    assert tags.text == str(outpoint)


def test_receipt_reads_well_as_text() -> None:
    text = str(RECEIPT)
    assert "swap" in text
    assert "12 operators" in text
    assert str(RECEIPT.txid) in text
    assert str(Receipts([RECEIPT])).count("\n") == 4


def test_pairs_have_no_head() -> None:
    assert text_table(("", ""), [("txid", "00"), ("fee", "5")]) == "txid  00\nfee   5"
    assert "thead" not in render_html_table(("", ""), [("txid", "00")])


def test_long_texts_stand_whole_below_the_table() -> None:
    app, other = str(TOKEN), str(NFT)
    assert text_table(("what", app), [(other, 5), ("fee", 1_000), (app, 7)]).splitlines() == [
        "what    [1]",
        "----  -----",
        "[2]       5",
        "fee   1,000",
        "[1]       7",
        f"[1] {app}",
        f"[2] {other}",
    ]
    assert text_table(("", ""), [("token", app)]) == f"token  {app}"


def test_a_table_fits_a_terminal() -> None:
    """Ids stand whole below their rows, words go on in the next line."""
    words = "alice paid bob " + "a great many of " * 5 + "sats"
    table = text_table(
        ("txid", "fee", "what"), [(Id("ab" * 32), 5, words), (Id("cd" * 32), 5, "b")]
    )
    lines = table.splitlines()
    assert max(map(len, lines)) <= 80
    assert [line for line in lines if "txid" in line] == [f"  txid {x * 32}" for x in ("ab", "cd")]
    assert " ".join(f"{lines[2][5:]} {lines[3]}".split()) == words
    small = text_table(("txid", "fee"), [(Id("ab" * 32), 5)])
    assert small.splitlines()[2] == f"{'ab' * 32}    5"


def test_what_is_copied_fits_80_columns() -> None:
    absent = {"operator-01": "silent: ConnectError"}
    for line in str(replace(RECEIPT, absent=absent)).splitlines():
        assert len(line) <= 80
    shown = str(pending(height=None)).splitlines() + str(pending(height=7)).splitlines()
    assert max(map(len, shown)) <= 80
    assert sum(str(OutPoint(RECEIPT.txid, 0)) in line for line in shown) == 2


def test_unconfirmed_deposit_says_when_it_goes_back() -> None:
    assert "after 144 blocks, about 24 hours" in str(pending(height=None))
    assert "not yet: 0 of 6 confirmations (as of block 9)" in str(pending(height=None))
    assert "from block 151 on, unless it is pegged in" in str(pending(height=7))
    assert "not yet: 3 of 6 confirmations (as of block 9)" in str(pending(height=7))
    assert "yes: 7 confirmations" in str(pending(height=3))


def pending(height: int | None) -> PendingDeposit:
    owner = Account("alice", KeyPair(b"\x01" * 32), REGTEST)
    network = Network(REGTEST, OutPoint(Txid(bytes(32)), 0))
    roster = Roster(0, (owner.internal_key,), 1, NUMS)
    zkbtc = Contract(bytes(32), bytes(32))
    context = Context(network, Record(zkbtc), 10)
    deposit = Deposit(context, roster, Terms(owner.script, (3_000,), 144, owner.internal_key))
    coin = Coin(OutPoint(RECEIPT.txid, 0), TxOut(50_000, deposit.script), {}, height)
    return PendingDeposit(deposit, coin, 9)


def test_transaction_without_a_spell_has_no_table() -> None:
    view = SpellView(RECEIPT.txid, None, "no spell", {}, "absent")
    assert str(view) == f"no spell, proof absent: transaction\n{RECEIPT.txid}"
    assert repr(view) == str(view)


def test_sats_in_no_block_are_shown() -> None:
    fresh = Holdings("alice", replace(BALANCE, unconfirmed=3), {TOKEN: "TOK"})
    assert "unconfirmed part of all sats" in str(fresh)
    assert "of all sats, in no block yet" in list(fresh.to_frame()["what"])
    assert "unconfirmed" not in str(Holdings("alice", BALANCE, {TOKEN: "TOK"}))
    assert fresh.as_dict()["names"] == {str(TOKEN): "TOK"}


def test_units_in_no_block_are_shown() -> None:
    """They count already, but an app cannot take them yet."""
    paid = Coin(OutPoint(RECEIPT.txid, 0), TxOut(1_000, b""), {TOKEN: 3}, height=None)
    older = replace(paid, charms={TOKEN: 4}, height=5)
    fresh = Holdings("alice", Balance.of([paid, older]), {TOKEN: "TOK"})
    assert fresh.units(TOKEN) == 7
    assert fresh.as_dict()["unconfirmed_tokens"] == {str(TOKEN): 3}
    assert re.search(r"unconfirmed part of TOK +3\b", str(fresh))
    assert "TOK, part" not in str(Holdings("alice", BALANCE, {TOKEN: "TOK"}))
    sure = replace(fresh, late=Balance.of([]))
    assert re.search(r"unconfirmed part of TOK \(spendable\) +3\b", str(sure))


def test_people_read_other_names_than_programs_look_up() -> None:
    held = Holdings("alice", BALANCE, {TOKEN: "zkBTC"})
    for shown in (str(held), str(Balances([held]))):
        assert "sats in token outputs" in shown
        assert "sats of zkBTC" in shown
    assert held.held() == {"sats": 5, "sats under charms": 1_000, "zkBTC": 7}


def test_balances_become_a_frame() -> None:
    pandas = pytest.importorskip("pandas")
    held = Balances(
        [Holdings("alice", BALANCE, {TOKEN: "TOK"}), Holdings("bob", Balance(1, 0, 0, {}, {}), {})]
    )
    frame = held.to_frame()
    assert isinstance(frame, pandas.DataFrame)
    assert frame.loc["alice", "TOK"] == 7
    assert frame.loc["bob", "TOK"] == 0


ODD = 9_007_199_254_740_993
"""The first whole number that a float cannot hold: 2^53 + 1."""


def test_amounts_in_a_frame_are_exact() -> None:
    pytest.importorskip("pandas")
    rich = Balance(ODD, 0, 0, {TOKEN: ODD}, {})
    held = Balances(
        [Holdings("alice", rich, {TOKEN: "TOK"}), Holdings("bob", Balance(1, 0, 0, {}, {}), {})]
    )
    frame = held.to_frame()
    assert int(frame.loc["alice", "TOK"]) == int(frame.loc["alice", "sats"]) == ODD
    assert int(held[0].to_frame()["amount"][0]) == ODD
    assert list(frame["TOK"]) == [ODD, 0]


def test_amounts_beside_a_gap_are_exact_in_a_frame() -> None:
    """pandas makes a float of every number in a column where one is missing."""
    pandas = pytest.importorskip("pandas")
    for most in (ODD, 2**64 - 1):
        column = frame_of([{"taken": most}, {"txid": "ab"}])["taken"]
        assert int(column[0]) == most
        assert pandas.isna(column[1])


def test_a_result_shows_the_id_of_a_token_without_a_name_only_once():
    child, other = (str(Contract(bytes([n]) * 32, bytes(32)).token) for n in (1, 2))
    rows = [("gets", f"2 {child}"), (child, "returned"), ("pays", f"5 {other}")]
    result = Listed(f"alice got 2 {child}", ("", ""), tuple, rows)
    assert str(result).count(child) == str(result).count(other) == 1
    assert str(result).splitlines()[:3] == ["alice got 2 [1]", "gets  2 [1]", "[1]   returned"]
    assert str(result).endswith(f"[1] {child}")
    assert "2 [1]" in result._repr_html_()
    assert f"[1] {markup(Id(child))}" in result._repr_html_()


@pytest.mark.parametrize("name", ["東京都", "🚀🚀🚀", "Ko\u0308lner", "서울시"])
def test_columns_line_up_by_the_width_of_their_characters(name: str) -> None:
    """Each name takes six columns, as Lisbon does."""

    def format_with(city: str) -> str:
        return text_table([city, "votes", "note"], [[city, 1, "007"], ["Rio", 1_000, city]])

    assert format_with(name) == format_with("Lisbon").replace("Lisbon", name)


def test_sentences_of_wide_characters_are_wrapped_to_a_terminal() -> None:
    def format_with(word: str) -> str:
        return text_table(["", ""], [["note", " ".join([word] * 30)]])

    lines = format_with("서울시").splitlines()
    widest = max(map(len, format_with("Lisbon").splitlines()))
    assert widest <= max(map(wcswidth, lines)) < widest + len(" Lisbon")
    assert "".join("".join(lines).split()) == "note" + "서울시" * 30
