"""Records a notebook's classes, as cloudpickle stores them under a release.

    python released_notebooks.py COMMIT tests/released/records/COMMIT/notebook.pickle.gz

Run it once, with the Python of that release. tests/released/test_notebook_classes.py reads the record.

cloudpickle stores such a class by value, with all that the SDK has attached to it. The SDK's own
classes and functions are stored under the names of their definitions, even private ones.
"""

from __future__ import annotations

import gzip
import inspect
import linecache
import pickle
import sys
import warnings
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import cloudpickle

import grail
from grail.errors import InvalidInput

RECORDS = Path(__file__).resolve().parents[1] / "released" / "records"

CELLS = {
    "0729742": ["0729742/lockers.py"],
    "e46c316": ["e46c316/apps.py"],
    "cb63ad4": ["cb63ad4/apps.py", "cb63ad4/examples/apps/lending_market.py"],
    "7af970e": ["7af970e/apps.py", "43f0cde/constants.py"],
    "82f2060": ["82f2060/apps.py"],
    "43f0cde": ["43f0cde/apps.py"],
    "d5f78fd": ["d5f78fd/apps.py"],
    "2a6371c": ["2a6371c/apps.py"],
    "06f2887": ["06f2887/apps.py"],
    "3244796": ["3244796/apps.py"],
    "1c82faf": ["1c82faf/apps.py"],
    "5033c4a": ["5033c4a/apps.py"],
    "1c4cb8d": ["1c4cb8d/apps.py"],
    "713775d": ["713775d/apps.py"],
    "6447395": ["6447395/apps.py"],
}
"""The files that each release runs as cells, in addition to those of the releases before it."""


def run_cell(path: str) -> SimpleNamespace:
    """Run a file so that its classes cannot be imported, and return these classes."""
    names = run_cell_for_globals(path)
    return SimpleNamespace(
        **{name: value for name, value in names.items() if inspect.isclass(value)}
    )


def run_cell_for_globals(path: str) -> dict[str, object]:
    source = (RECORDS / path).read_text().partition("\ndef main(")[0]
    filename = f"ipykernel/{path}"
    linecache.cache[filename] = len(source), None, source.splitlines(keepends=True), filename
    names = {"__name__": "__main__"}
    exec(compile(source, filename, "exec", dont_inherit=True), names)
    return names


def call_apps(sim, cells: dict[str, SimpleNamespace]) -> Iterator[tuple[object, object]]:
    """Deploy apps unless they exist, and call them. Yield each result with the expected one."""
    alice = sim.wallet("alice")
    for token in "AB":
        alice.issue(10**12, token, once=token)

    def deploy(app, **arguments):
        return alice.deploy(app, **arguments, once=f"{app.__name__} {list(arguments)}")

    lockers = deploy(cells["0729742/lockers.py"].Lockers, token="A", keeper=alice)
    yield alice.use(lockers.lock(50, 10)).gets["A"], -50
    if apps := cells.get("e46c316/apps.py"):
        club = deploy(apps.Club, title="chess", money="A")
        [card] = alice.use(club.join("ali")).opened
        votes = club.state.votes[2]
        yield alice.use(club.vote(card, 2)).returned, votes + 100
        toss = deploy(apps.Toss)
        yield len(alice.use(toss.offer(grail.Secret(7), 5_000)).opened), 1
    if apps := cells.get("cb63ad4/apps.py"):
        books = deploy(apps.Books, keeper=alice)
        size = books.state.marks[-60].size
        alice.use(books.mark(-60, 2**100, "low"))
        yield tuple(books.state.marks[-60]), (size + 2**100, "low")
        drop = deploy(apps.Drop, token="A", winners={alice: 100}, stock=300)
        yield drop.state.winners[alice], 100
    if apps := cells.get("7af970e/apps.py"):
        curve = deploy(apps.Curve, token0="A", token1="B", permille=3, amount=10**9)
        yield alice.swap(curve, "A", 1_000).amount_out, 996
        fund = deploy(apps.Fund, usd="A", gold="B", curve=curve, amount=10_000)
        yield alice.use(fund.buy(1_000)).returned, 996
        key = alice.public_key(apps.Cheques)
        cheques = deploy(apps.Cheques, token="A", signer=key, amount=5_000)
        cheque = alice.sign(cheques, apps.Cheque(alice, 900, cheques.state.nonce))
        yield alice.use(cheques.cash(cheque)).gets["A"], 900
        numbers = deploy(apps.Numbers)
        alice.use(numbers.add("abc", [3, 4]))
        yield numbers.state.sums["abc"], 103
    if apps := cells.get("43f0cde/constants.py"):
        tagged = deploy(apps.Tagged, usd="A", oracle=grail.Oracle(bytes([1]) * 32))
        yield alice.use(tagged.pay(2_000)).gets["sats"], -4_000
    if apps := cells.get("82f2060/apps.py"):
        child = alice.use(deploy(apps.Factory).create("A"), once="child").returned
        saver = deploy(apps.Saver, usd="A", strategy=sim.app(child, apps.Vault))
        yield alice.use(saver.save(500)).gets["A"], -500
        yield max(alice.use(deploy(apps.Tickets).buy(5_000)).gets.values()), 50
        yield alice.use(deploy(apps.Board, uri="x" * 40).put(1, 7)).returned, (3, 248)
    if apps := cells.get("43f0cde/apps.py"):
        terms = apps.Terms(5, apps.Tier.GOLD)
        credit = deploy(apps.Credit, terms=terms)
        debt = credit.state.loans[1][alice].debt
        yield alice.use(credit.borrow(1, 300)).returned, apps.Loan(debt + 300)
        sale = deploy(apps.Sale, admin=alice, rights=apps.Right.BID)
        yield alice.use(sale.buy(apps.Tier.GOLD)).returned, apps.Phase.CLOSED
        alice.use(sale.reopen(sale.positions[0]))
        shelf = deploy(apps.Shelf)
        rate = shelf.state.terms[1].rate
        yield alice.use(shelf.put(terms, apps.Option.INSURED)).returned, rate + 5
    if apps := cells.get("d5f78fd/apps.py"):
        yield alice.use(deploy(apps.Desk).trade(apps.Offer(apps.Side.SELL, 81))).returned, 9
    if apps := cells.get("2a6371c/apps.py"):
        yield alice.use(deploy(apps.Leaky).give(5_000)).gets, {"sats": -5_000}
    if apps := cells.get("06f2887/apps.py"):
        yield alice.use(deploy(apps.Savings, usd="A", cap=900).join("500 A")).gets["A"], -500
    if apps := cells.get("3244796/apps.py"):
        priced = {"usd": "A", "eth": "B", "oracle": alice}
        lender = deploy(apps.Lender, **priced, cash=10**6)
        listing = apps.Listing("title", bytes(32))
        market = deploy(apps.Market, **priced, listing=listing, rights=apps.Right.TRADE)
        for app in () if lender.positions else (lender, market):  # a pickle keeps its prices
            alice.set_price(app, "4 A per B")
        [loan] = alice.use(lender.borrow(500, 250)).opened
        yield lender.health_factor(loan), 4.0
        yield max(alice.use(market.fund(500)).gets.values()), 2_000
        order, options = apps.Order(apps.Side.SELL, 7), apps.Option.FAST | apps.Option.INSURED
        yield alice.use(market.trade(order, options)).returned.options, options
        yield market.last_size(), 7
        auction, note = deploy(apps.Auction), grail.Note(123)
        alice.use(auction.commit(order, [5, 6], note))
        yield auction.state.commitment, grail.hash(order, [5, 6], None, note)
    if apps := cells.get("1c82faf/apps.py"):
        vault = deploy(apps.Vault, usd="A", eth="B", cap=900)
        yield alice.use(vault.put("max")).gets["A"], -900
        yield vault.used(alice), 1.0
        yield alice.use(vault.take("max")).gets["A"], 900
    if apps := cells.get("5033c4a/apps.py"):
        board = deploy(apps.Board)
        total = board.state.total
        alice.use(board.enter(apps.Score(7, 1)))
        yield board.state.total, total + 8
    if apps := cells.get("1c4cb8d/apps.py"):
        shared = deploy(apps.SharedExchange, eur="A", usd="B", euros=10**6, dollars=2 * 10**6)
        yield alice.add_liquidity(shared, "1_000 A").gets["B"], -2_000
    if apps := cells.get("713775d/apps.py"):
        booth = deploy(apps.Booth, gold="A", usd="B", oracle=alice, ounces=10**6, dollars=10**6)
        alice.set_price(booth, "2 B per A")
        yield alice.swap(booth, "A", 1_000).amount_out, 1_996
    if apps := cells.get("6447395/apps.py"):
        kiosk = deploy(apps.Kiosk, usd="A", gold="B", stock=10**6)
        # No key: the app that 0.16.0 deployed has partial swaps, so this is another deploy.
        router = alice.deploy(apps.Router, usd="A", gold="B", exchange=kiosk)
        yield alice.use(router.buy(1_000, 500)).returned, 500
        safe = deploy(apps.Safe, gold="B")
        owed = safe.owed(alice)
        alice.use(safe.put(700))
        yield safe.owed(alice), owed + 700


def _read_fields(app: type) -> None:
    """Let the SDK attach to a class what it attaches before a deploy."""
    sys.modules[grail.Guarded.__module__].get_fields(app)


def _define_list_classes() -> Iterator[type]:
    """Yield a class for each type of item: a list field refers to the converter of its items."""
    exported = [getattr(grail, name) for name in grail.__all__]
    items = [int, bool, str, *filter(inspect.isclass, exported)]
    apps = run_cell("82f2060/apps.py")
    items += [apps.Strategy, apps.Vault, apps.Board.__annotations__["uri"]]
    for item in items:
        body = {"__annotations__": {"items": list[item]}, "items": [...], "__module__": "__main__"}
        with suppress(InvalidInput):  # no type of items in this release
            app = type("Listed", (grail.PooledApp,), body)
            _read_fields(app)
            yield app


def record(release: str) -> dict[str, object]:
    releases = list(CELLS)
    paths = [path for each in releases[: releases.index(release) + 1] for path in CELLS[each]]
    pickles = {"unused": cloudpickle.dumps({path: run_cell(path) for path in paths})}
    pickles["lists"] = cloudpickle.dumps(list(_define_list_classes()))

    cells = {path: run_cell(path) for path in paths}
    for cell in cells.values():
        for app in vars(cell).values():
            if issubclass(app, grail.PooledApp):
                _read_fields(app)
    sim = grail.simulate()
    for result, expected in call_apps(sim, cells):
        assert result == expected
    pickles["used"] = cloudpickle.dumps((sim, cells))

    exports = {name: cloudpickle.dumps(getattr(grail, name)) for name in grail.__all__}
    return {"python": sys.version_info[:2], "exports": exports, **pickles}


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    content = pickle.dumps(record(sys.argv[1]), protocol=5)
    Path(sys.argv[2]).write_bytes(gzip.compress(content, mtime=0))
