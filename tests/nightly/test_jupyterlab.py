"""Pictures and the page in a real JupyterLab, light and dark, wide and narrow."""

from __future__ import annotations

from itertools import product

import pytest
from browsers import jupyter_lab
from browsers.tabs import expect

pytestmark = pytest.mark.nightly

START = """
import grail
net = grail.local(4, 3, proofs=False)
alice, bob = net.wallet("alice"), net.wallet("bob")
"""

SWAP = """
deposit = alice.deposit(1_000_000)
net.mine(6)
alice.peg_in(deposit)
alice.issue(1_000_000_000, "TOK")
net.mine()
alice.create_pool("zkBTC", 100_000, "TOK", 400_000_000, name="POOL")
net.mine()
alice.swap("POOL", "zkBTC", 10_000)
"""

DOLLARS = """
from grail.display import Listed
from IPython.display import HTML, display
display(Listed("texts", ["text"], lambda text: [text], ["$5 to $9"]), HTML("<u>$5 to $9</u>"))
"""

MISSES = """flows => flows.flatMap(flow => {
    const middle = element => (box => box.top + box.height / 2)(element.getBoundingClientRect());
    const coins = [...flow.querySelectorAll(".coin")];
    return [...flow.querySelectorAll("path")].map((band, at) => {
        const numbers = band.getAttribute("d").match(/[\\d.]+/g).map(Number);
        const end = new DOMPoint(numbers[0], (numbers[1] + numbers.at(-1)) / 2);
        return Math.abs(end.matrixTransform(band.getScreenCTM()).y - middle(coins[at]));
    });
})"""
"""For each band, the pixels between its end and the middle of its label."""


@pytest.fixture(scope="module", params=["docker", "hub"])
def lab(request, tmp_path_factory):
    with jupyter_lab.running(tmp_path_factory.mktemp("lab"), hub=request.param == "hub") as found:
        yield found


@pytest.mark.parametrize("lab", ["docker"], indirect=True)
def test_pictures_are_right_in_each_theme_and_width(lab, new_tab):
    tab = new_tab()
    lab.write("pictures.ipynb", START, "alice.pay(30_000_000, bob)", SWAP, DOLLARS)
    lab.run(tab, "pictures.ipynb")
    expect(tab.locator("u mjx-container")).to_have_count(1)  # MathJax has run
    expect(tab.locator("[class^=grail-] td", has_text="$5 to $9")).to_have_count(1)
    swap = tab.locator("[class^=grail-]", has_text="Swap")
    expect(swap.locator(".flow")).to_be_hidden()
    swap.get_by_text("Coins", exact=True).click()
    for dark, width in product((False, True), (1280, 400)):
        lab.theme(tab, dark=dark)
        tab.set_viewport_size({"width": width, "height": 800})
        tab.wait_for_function(f"jupyterapp.shell.currentWidget.node.offsetWidth <= {width}")
        misses = tab.locator(".flow").evaluate_all(MISSES)
        assert len(misses) >= 10
        assert max(misses) < 1.5
        looks = swap.locator(".arrow svg").evaluate_all(
            "all => all.map(svg => [svg.clientHeight, getComputedStyle(svg).backgroundColor])"
        )
        assert [height for height, _ in looks] == [22, 22, 10]
        assert len({colour for _, colour in looks}) == 3
        assert swap.evaluate("result => result.scrollWidth <= result.clientWidth")


def test_the_page_works_in_a_cell_with_only_jupyters_port(lab, new_tab):
    tab = new_tab()
    tab.emulate_media(color_scheme="null")  # an emulated theme would apply to frames too
    tab.route(lambda url: not url.startswith(lab.url), lambda route: route.abort())
    lab.write("page.ipynb", START, "net.page()", "alice.pay(12_345, bob);")
    lab.run(tab, "page.ipynb")
    page = tab.frame_locator("[class^=grail-] iframe")
    expect(page.get_by_role("cell", name="alice paid bob 12,345 sats")).to_be_visible()
    for dark, paper in ((True, "rgb(15, 16, 18)"), (False, "rgb(246, 245, 242)")):
        lab.theme(tab, dark=dark)
        expect(page.locator("body")).to_have_css("background-color", paper)
    block = int(page.locator("#tip").inner_text().split()[1])
    page.get_by_role("button", name="Mine a block").first.click()  # a POST, and a live update
    expect(page.locator("#tip")).to_have_text(f"Block {block + 1}")
    page.get_by_role("link", name="Wallets").click()
    page.get_by_role("link", name="bob", exact=True).first.click()
    expect(page.locator("#main")).to_contain_text("100,012,345")
    page.get_by_role("searchbox").fill("alice")
    page.get_by_role("searchbox").press("Enter")  # a redirect
    expect(page.locator("h1")).to_contain_text("alice")
    page.locator("form#pay").get_by_label("Amount").fill("7,000")
    page.locator("form#pay [name=to]").fill("bob")
    page.locator("form#pay").get_by_role("button", name="Pay").dblclick()
    page.locator("form#pay").get_by_role("link", name="See the transaction").click()
    expect(page.locator("#main")).to_contain_text("7,000 sats")
    page.get_by_label("Acting as").select_option("bob")
    expect(page.locator("#holds")).to_contain_text("100,019,345 sats")
