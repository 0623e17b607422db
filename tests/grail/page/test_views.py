"""What the views show, over a network in which something has happened."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from html.parser import HTMLParser
from urllib.parse import quote, urljoin

import httpx
import pytest

from grail.apps.token.transactions import draft_transfer
from grail.bitcoin.network import REGTEST
from grail.connection.connection import Connection
from grail.page.chain import MAX_MARKS, _render_marks
from grail.page.transactions import MAX_COIN_ROWS
from grail.page.views import ACTIONS, VIEWS
from grail.payments.request_log import LoggedRequest
from grail.quorum.report import REFUSED
from grail.thefts.attempt import NO_PROOF
from grail.wallet.account import Account
from grail.wallet.ledger import Ledger
from grail.web.server import Page
from grail.web.site import PageRequest, paged

HOSTILE = (
    "<script>alert(1)</script>",
    '"><img src=x onerror=alert(1)>',
    "</title></section><iframe src=javascript:alert(1)>",
    "'\"`<a href=javascript:x>",
    "&lt;script&gt;",
)


class Tags(HTMLParser):
    """The elements of a page, where its links lead, and its text."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.scripts: list[str | None] = []
        self.links: set[str] = set()
        self.found: set[str] = set()
        self.attributes: set[str] = set()
        self.svg_count = 0
        self.text = ""
        self.feed(html)

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        told = dict(attrs)
        self.found.add(tag)
        self.svg_count += tag == "svg"
        self.attributes |= told.keys()
        if tag == "script":
            self.scripts.append(told.get("src"))
        if tag == "a" and told.get("href") is not None:
            self.links.add(told["href"] or "")

    def handle_data(self, data: str) -> None:
        self.text += data


@pytest.fixture
def page(net: Connection) -> Iterator[Page]:
    page = Page(lambda: net, VIEWS, ACTIONS)
    yield page
    page.close()


def get(page: Page, path: str, status: int = 200) -> Tags:
    answer = httpx.get(page.url + path, follow_redirects=True, timeout=30)
    assert answer.status_code == status, answer.text
    return Tags(answer.text)


def lived(net: Connection) -> None:
    """A pool, a payment, a swap, and a theft that was refused."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    alice.issue(1_000_000, "TOK")
    alice.issue(1_000_000, "GOLD")
    alice.create_pool("TOK", 100_000, "GOLD", 20_000, name="POOL")
    net.mine()
    alice.transfer("TOK", 1_000, bob)
    net.mine()
    bob.swap("POOL", "TOK", 500)
    bob.steal("POOL", how=NO_PROOF)
    alice.pay(5_000, "bcrt1p0xlxvlhemja6c4dqv22uapctqupfhlxm9h8z3k2e72q4k9hcz7vqc8gma6")


def test_every_link_leads_somewhere(net: Connection, page: Page) -> None:
    lived(net)
    queue, seen = [""], set[str]()
    while queue:
        at = queue.pop()
        for link in get(page, at).links:
            to = urljoin("http://x/", link).removeprefix("http://x/").partition("#")[0]
            assert (
                to.startswith(
                    (
                        "blocks",
                        "transactions",
                        "traces",
                        "apps",
                        "operators",
                        "requests",
                        "wallets",
                        "addresses",
                        "?",
                    )
                )
                or not to
            )
            kind = to.partition("/")[0]
            if to not in seen and sum(each.startswith(kind) for each in seen) < 12:
                seen.add(to)
                queue.append(to)
    kinds = {each.partition("/")[0] for each in seen}
    assert {"blocks", "transactions", "apps", "requests", "wallets", "addresses"} <= kinds


def test_a_refused_theft_names_the_rule_and_who_refused(net: Connection, page: Page) -> None:
    lived(net)
    [theft] = [link for link in get(page, "operators").links if link.endswith("-.json")]
    shown = get(page, theft).text
    assert "refused: ProofMissing" in shown
    assert "4 of 4 operators refused" in shown
    assert "\N{CHECK MARK} guarded coins\N{BALLOT X} proof included" in shown


def test_a_deposit_is_drawn_as_guarded_from_the_start(net: Connection, page: Page) -> None:
    deposit = net.wallet("alice").deposit(300_000)
    shown = httpx.get(f"{page.url}transactions/{deposit.txid}", timeout=30).text
    (look,) = re.findall(r'class="coin (\w+)"[^>]*><b><a[^>]*>alice[^<]+ deposit<', shown)
    assert look == "kept"


def test_tokens_of_a_wallet_show_among_many_larger_coins(net: Connection, page: Page) -> None:
    alice, bob = net.wallet("alice"), net.wallet("bob")
    alice.issue(1_000_000, "TOK")
    for _ in range(MAX_COIN_ROWS):
        bob.pay(5_000, alice)
    shown = httpx.get(f"{page.url}wallets/alice", timeout=30).text
    assert "1,000,000 TOK" in shown.partition('id="coins"')[2].partition("</section>")[0]


def test_a_path_without_a_view_waits_for_no_news(page: Page) -> None:
    """Its script would say that the program does not answer."""
    assert "page.js" in httpx.get(page.url, timeout=30).text
    assert "page.js" not in httpx.get(f"{page.url}nowhere", timeout=30).text


def test_search_finds_by_txid_address_name_and_block(net: Connection, page: Page) -> None:
    alice = net.wallet("alice")
    txid = str(alice.pay(5_000, net.wallet("bob")).txid)
    alice.issue(500, "GOLD")
    net.mine()

    def leads(text: str) -> str:
        answer = httpx.get(page.url + "search", params={"q": text})
        return str(answer.next_request.url).removeprefix(page.url)

    assert {leads(text) for text in (txid, txid[:8], f"{txid}:1", f" {txid.upper()}\n")} == {
        f"transactions/{txid}"
    }
    assert leads("alice") == leads("Alice") == "wallets/alice"
    assert leads("gold") == "apps/GOLD"
    assert leads(alice.address) == f"addresses/{alice.address}"
    assert leads(f"{net.height:,}") == f"blocks/{net.height}"
    assert "No results for nobody" in get(page, "search?q=nobody").text


def test_D19_tokens_of_a_forged_spell_are_not_shown(net: Connection, page: Page) -> None:
    """Bitcoin takes the transaction: only the rules of the enclaves tell that it is false."""
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold = alice.issue(500, "GOLD").token
    net.mine()
    session, account = net.session, alice.inner.account
    honest = draft_transfer(
        session.context(), session.purse(account.script), gold, 5, to=bob.script
    )
    assert honest.spell is not None
    outs = tuple({app: data * 7 for app, data in charms.items()} for charms in honest.spell.outs)
    forged = honest.with_spell(replace(honest.spell, outs=outs)).signed_by(account)
    net.portal.call(session.node.sendrawtransaction, forged.serialize())
    shown = get(page, f"transactions/{forged.txid}").text
    assert "35 GOLD" not in shown
    assert "invalid, so its tokens are void" in shown
    assert "tokens not shown" in get(page, "").text
    true = alice.pay(5_000, bob)
    assert "tokens not shown" not in get(page, f"transactions/{true.txid}").text


@pytest.mark.parametrize("text", HOSTILE)
def test_D5_text_from_others_stays_text_on_the_page(net: Connection, page: Page, text: str) -> None:
    refused = {text: f"{text}: {text}"}
    net.session.request_log.append(LoggedRequest(text, "", text, {text: REFUSED}, {}, refused))
    [name] = net.session.request_log.names()
    shown = [
        get(page, "operators"),
        get(page, f"requests/{name}"),
        get(page, f"search?q={quote(text)}"),
        *(get(page, f"{kind}/{quote(text, safe='')}", 404) for kind in ("wallets", "apps")),
    ]
    for tags in shown:
        assert set(tags.scripts) <= {"browser-check.js", "page.js"}  # none where a path has no view
        assert not tags.found & {"img", "iframe"}
        assert not {name for name in tags.attributes if name.startswith("on")}
        assert not any(link.startswith("javascript") for link in tags.links)
    assert [tags.svg_count for tags in shown] == [2, 1, 1, 1, 1]  # the logo, and the zones
    assert all(text in tags.text for tags in shown[:3])


def test_a_page_far_past_the_end_of_a_list_is_empty() -> None:
    visit = PageRequest(None, "/blocks", fields={"page": "9" * 30})
    assert paged(visit, range(100), 25)[0] == []


def test_the_page_says_what_a_signets_ledger_has_skipped(net, page, monkeypatch) -> None:
    eve = net._wrap_account(Account.generate("eve", REGTEST))
    paid = net.faucet(eve.address, 50_000)
    ledger = net.session.ledger
    skipping = Ledger(ledger.node, ledger.network, net.session.zkbtc, ledger.bundles.values())
    skipping.selective = True
    monkeypatch.setattr(net.session, "ledger", skipping)
    assert "may have more" in get(page, f"addresses/{eve.address}").text
    assert "1 confirmations" in get(page, f"transactions/{paid.txid}", 404).text


@pytest.mark.parametrize("count", [MAX_MARKS, MAX_MARKS + 1, 31])
def test_a_tile_counts_the_transactions_that_have_no_mark(net: Connection, count: int) -> None:
    txid = net.session.ledger.get_block(net.height)[1][0]
    html = _render_marks(net.session, [txid] * count)
    assert html.count("<i ") + int(Tags(html).text or 0) == count
