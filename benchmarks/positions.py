"""CPU time of simulations with many positions, and of the calls that such simulations make.

    python benchmarks/positions.py [CASE ..] [--sizes 100 10000] [--checkout FOLDER]

Each case runs in a new process for each size. A row is one timed job, and its time is that of one
call, position or block, as its label says. With `--checkout`, a release takes turns with today's
code, row by row. The last columns then have the release's time as a multiple of today's, and say
whether both have computed the same results. `--rows` chooses the rows whose labels have a word.
"""

import argparse
import gc
import hashlib
import importlib
import json
import random
import resource
import subprocess
import sys
import time
import warnings
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import lenders
from releases import ROOT, environment

import grail
from grail import U64, Call, Token, action

BLOCKS = 24
SAMPLES = 6
SCANNED_POSITIONS = 2_000
"""A row repeats its scan until it has read about so many positions."""


class Job(NamedTuple):
    """A row. `work` is timed, and divided by `count`. `show` makes the text that is compared."""

    label: str
    work: Callable[[], Any]
    count: int = 1
    show: Callable[[Any], str] = repr
    is_needed: bool = False
    """Whether later rows need its effects."""


Jobs = Iterator[Job]


def show_nothing(_result: object) -> str:
    """For a result that differs between two processes, such as one with an app's random id."""
    return ""


def repeat(label: str, call: Callable[[], Any], count: int, units: int = 1) -> Job:
    """Return the job of so many calls, each of which handles so many `units`."""
    return Job(label, lambda: [call() for _ in range(count)], count * units)


def scan(label: str, sim: Any, size: int, read: Callable[[], Any]) -> Job:
    """Return the job of reading all positions, each time in a new block."""

    def read_next_block() -> Any:
        sim.mine()
        return read()

    return repeat(f"{label}, a position", read_next_block, max(1, SCANNED_POSITIONS // size), size)


def read_frame(market: Any) -> Any:
    """Return the results of all wallets over time. This values every claim at each sample."""
    return market.wallets.to_frame()


def format_frame(frame: Any) -> str:
    """Return all digits of a data frame."""
    return str(frame.to_csv())


def iter_lender_jobs(app_class: type[lenders.Lender], size: int) -> Jobs:
    """A lending app with so many loans."""
    sim = lenders.start_lender(app_class)
    app = sim.app("LEND")
    warm = sim.copy()  # loads the modules
    lenders.open_loans(warm, 1)
    lenders.play_crash(warm, 1)
    lenders.play_calm(warm, 1).wallets.to_frame()

    yield Job("open a loan", partial(lenders.open_loans, sim, size), size, is_needed=True)
    yield scan("app.positions", sim, size, lambda: len(app.positions))
    yield scan("a field", sim, size, lambda: [loan.units for loan in app.positions])
    positions = app.positions
    yield scan("a view method", sim, size, lambda: [app.debt_of(loan) for loan in positions])
    yield scan("a metric", sim, size, lambda: [app.health(loan) for loan in positions])
    yield scan("metrics().positions", sim, size, lambda: str(app.metrics().positions))
    yield Job("sim.copy, a position", sim.copy, size, show_nothing)

    crash = partial(lenders.play_crash, sim.copy(), BLOCKS)
    yield Job("a keeper's market, a position and block", crash, size * BLOCKS)
    market = lenders.play_calm(sim.copy(), SAMPLES - 1)
    label = "wallets.to_frame, a position and sample"
    yield Job(label, partial(read_frame, market), size * SAMPLES, format_frame)
    cheat = partial(lenders.play_cheat, sim.copy())
    yield Job("a step with sim.set, a position", cheat, size, show_nothing)
    cheat = partial(lenders.play_cheat, sim.copy())
    yield Job("sim.set and the results, a position", lambda: cheat().wallets, size, str)

    with TemporaryDirectory() as folder:
        file = Path(folder, "sim.pickle")
        grail.dump(warm, file)
        yield Job("dump, a position", partial(grail.dump, sim, file), size, show_nothing)
        yield Job("load, a position", partial(grail.load, file), size, show_nothing)


def iter_market_jobs(size: int) -> Jobs:
    """The gallery's lending market, with so many accounts that borrow USD against ETH."""
    from lending_market import Market

    sim = lenders.start_exchange()
    kim = sim.wallet("kim")
    olga = sim.wallet("olga")
    usd = sim.token("USD")
    eth = sim.token("ETH")
    app = kim.deploy(Market(reserves=[usd, eth, sim.zkbtc], oracle=olga), name="LEND")
    olga.set_price(app, "2000 USD per ETH", "100000 USD per BTC")

    def open_account(wallet: Any, token: Any, amount: int) -> int:
        sim.mint(token, amount, wallet)
        account: int = wallet.use(app.join()).opened[0].serial
        wallet.use(app.supply(account, token, amount))
        return account

    def open_loans() -> None:
        for number in range(size):
            wallet = sim.wallet(f"b{number}")
            wallet.use(app.borrow(open_account(wallet, eth, 10**9), usd, 10**9 + number))

    def read_health() -> list[float]:
        return [app.health_factor(account) for account in app.positions]

    kim.use(app.borrow(open_account(kim, usd, 10**14), usd, 1))
    read_health()
    lenders.play_calm(sim.copy(), 1).wallets.to_frame()

    yield Job("open a loan", open_loans, size, is_needed=True)
    yield scan("a field", sim, size, lambda: [account.borrowed for account in app.positions])
    yield scan("a metric", sim, size, read_health)
    market = lenders.play_calm(sim.copy(), 1)
    label = "wallets.to_frame, a position and sample"
    yield Job(label, partial(read_frame, market), size * 2, format_frame)


def iter_book_jobs(size: int) -> Jobs:
    """The gallery's order book, with so many asks."""
    from order_book import Book

    sim = lenders.start_exchange()
    kim = sim.wallet("kim")
    book = kim.deploy(Book(base="ETH", money="USD", lot=1_000), name="BOOK")

    def place_orders() -> None:
        rng = random.Random(0)  # noqa: S311 -- no secret
        for number in range(size):
            wallet = sim.wallet(f"m{number}")
            sim.mint("ETH", 10**6, wallet)
            wallet.use(book.place(is_bid=False, price=rng.randrange(2_000, 3_000), lots=10))

    def take_lot() -> object:
        return kim.use(book.take(selling=False, limit=3_000, lots=1)).returned

    kim.use(book.place(is_bid=False, price=2_000, lots=10))
    lenders.play_calm(sim.copy(), 1).wallets.to_frame()

    yield Job("place an order", place_orders, size, is_needed=True)
    yield repeat("take a lot", take_lot, 100)
    yield scan("a field", sim, size, lambda: [order.price for order in book.positions])
    market = lenders.play_calm(sim.copy(), 1)
    label = "wallets.to_frame, a position and sample"
    yield Job(label, partial(read_frame, market), size * 2, format_frame)


class Router(grail.PooledApp):
    """Sells ETH for its sender."""

    eth: Token
    usd: Token
    exchange: grail.Exchange

    @action
    def sell(self, tx: Call, amount: U64) -> None:
        """Sell on the exchange, and pay out the proceeds."""
        tx.pay_in(self.eth, amount)
        proceeds = tx.swap(self.exchange, self.eth, amount, get=self.usd, min_out=1)
        tx.pay_out(self.usd, proceeds)


def iter_call_jobs() -> Jobs:
    """Calls that involve more than one action, and their history."""
    from uniswap_v3 import PoolV3, price_to_root

    sim = lenders.start_exchange()
    kim = sim.wallet("kim")
    v2 = sim.app("V2")
    eth = sim.token("ETH")
    root = price_to_root(2_000, (9, 6))
    v3 = kim.deploy(PoolV3(token0=eth, token1=sim.token("USD"), root=root, fee=500, spacing=10))
    prices = "1_500 USD", "2_500 USD"
    kim.add_liquidity(kim.quote_add_liquidity(v3, "1_000 ETH", prices=prices))
    router = kim.deploy(Router(eth=eth, usd="USD", exchange=v2))

    def send_together(count: int, *, has_quotes: bool) -> Any:
        with kim.together() as block:
            for _ in range(count):
                if has_quotes:
                    block.swap(v2, eth, 10**6)
                else:
                    block.use(v2.sell(eth, 10**6))
        return block.receipt

    calls: dict[str, tuple[Callable[[], Any], int]] = {
        "an action with tx.swap": (lambda: kim.use(router.sell(10**6)), 100),
        "wallet.swap on v3": (lambda: kim.swap(v3, eth, "0.001 ETH"), 50),
        "add_liquidity on v2": (lambda: kim.add_liquidity(v2, "0.01 ETH"), 50),
        "add_liquidity on v3": (lambda: kim.add_liquidity(v3, "0.01 ETH", prices=prices), 20),
        "together, 3 x use": (partial(send_together, 3, has_quotes=False), 30),
        "together, 30 x use": (partial(send_together, 30, has_quotes=False), 3),
        "together, 3 x swap": (partial(send_together, 3, has_quotes=True), 15),
        "together, 30 x swap": (partial(send_together, 30, has_quotes=True), 2),
    }
    for label, (call, count) in calls.items():
        call()  # loads the modules
        yield repeat(label, lambda call=call: call().gets, count)
    v2.history(1).to_frame()
    yield Job("the history as a frame", lambda: v2.history().to_frame().shape)


def measure_last_price(_sim: Any, prices: Sequence[float], _rng: object) -> dict[str, float]:
    """The run of a study that does nothing."""
    return {"last": prices[-1]}


def iter_study_jobs(size: int) -> Jobs:
    """The overhead of a study that copies a simulation with so many loans."""
    import joblib

    sim = lenders.start_lender(lenders.Lender, size)

    def play(runs: int) -> object:
        prices = grail.random_walk(BLOCKS)
        with joblib.parallel_config(n_jobs=1):
            return grail.study(measure_last_price, prices, runs=runs, sim=sim, progress=False)

    play(2)
    yield Job("an empty run", partial(play, 100), 100, str)


def iter_edit_jobs() -> Jobs:
    """Deploys of the gallery's lending market, with an exchange, after edits of one action."""
    import lending_market

    source = Path(lending_market.__file__).read_text("utf-8")
    oracle = "    oracle: OracleKey\n"
    source = source.replace(oracle, f"{oracle}    exchange: grail.Exchange = grail.NOBODY\n")
    kim = grail.simulate().wallet("kim")
    tokens = [kim.issue(10**12, name).token for name in "ABC"]

    with TemporaryDirectory() as folder:
        sys.path.append(folder)
        for minimum in range(4):
            text = source.replace("scaled > 0", f"scaled > {minimum}", 1)
            # Python reuses bytecode if a file's size and time are unchanged.
            Path(folder, "edited.py").write_text(text + "\n" * minimum, "utf-8")
            importlib.invalidate_caches()
            sys.modules.pop("edited", None)
            rules = importlib.import_module("edited").Market(reserves=tokens, oracle=kim)
            label = f"a deploy after edit {minimum}" if minimum else "the first deploy"
            yield Job(label, partial(kim.deploy, rules), show=show_nothing, is_needed=True)


SIZED_CASES: dict[str, Callable[[int], Jobs]] = {
    "lender": partial(iter_lender_jobs, lenders.Lender),
    "selling": partial(iter_lender_jobs, lenders.SellingLender),
    "market": iter_market_jobs,
    "book": iter_book_jobs,
    "study": iter_study_jobs,
}
OTHER_CASES: dict[str, Callable[[], Jobs]] = {"calls": iter_call_jobs, "edits": iter_edit_jobs}


def serve(case: str, size: int, words: Sequence[str]) -> None:
    """Do a job for each line of the input. Print its label, seconds, peak in MB, and digest."""
    warnings.simplefilter("ignore")
    jobs = SIZED_CASES[case](size) if case in SIZED_CASES else OTHER_CASES[case]()
    chosen = (job for job in jobs if job.is_needed or any(word in job.label for word in words))
    for _, job in zip(sys.stdin, chosen, strict=False):
        gc.collect()
        start = time.process_time()
        result = job.work()
        seconds = (time.process_time() - start) / job.count

        digest = hashlib.sha256(job.show(result).encode()).hexdigest()
        peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
        megabytes = peak * (1 if sys.platform == "darwin" else 1_024) / 10**6
        print(json.dumps([job.label, seconds, megabytes, digest]), flush=True)


def print_case(arguments: Sequence[str], sides: Sequence[dict[str, str]]) -> None:
    """Print the rows of one case and size. A side is the environment of a process."""
    pipes: Any = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    command = [sys.executable, __file__, "--serve", *arguments]
    with ExitStack() as stack:
        processes = [
            stack.enter_context(subprocess.Popen(command, env=side, **pipes)) for side in sides
        ]
        while rows := take_turns(processes):
            label, seconds, megabytes, digest = rows[0]
            line = f"  {label:42}{1_000 * seconds:11,.4f} ms{megabytes:7,.0f} MB"
            for _, old_seconds, _, old_digest in rows[1:]:
                verdict = "equal" if digest == old_digest else "DIFFERENT"
                line += f"{1_000 * old_seconds:11,.4f} ms{old_seconds / seconds:8.2f}  {verdict}"
            print(line, flush=True)


def take_turns(processes: Sequence[Any]) -> list[Any]:
    """Let each process do its next job, and return their rows. There are none at the end."""
    rows = []
    for process in processes:
        print(file=process.stdin, flush=True)
        if line := process.stdout.readline():
            rows.append(json.loads(line))
        elif process.wait():
            sys.exit("a side has failed")
    return rows


def main() -> None:
    """Print the tables."""
    cases = [*SIZED_CASES, *OTHER_CASES]
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("cases", nargs="*", choices=cases)
    parser.add_argument("--sizes", nargs="+", type=int, default=[100, 1_000])
    parser.add_argument("--rows", nargs="+", default=[""])
    parser.add_argument("--checkout", type=Path, help="a folder with a release and its built crate")
    parser.add_argument("--serve", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.serve:
        serve(options.cases[0], options.sizes[0], options.rows)
        return

    trees = [ROOT, options.checkout.resolve()] if options.checkout else [ROOT]
    with TemporaryDirectory() as folder:
        sides = []
        for number, tree in enumerate(trees):
            paths = [tree / package for package in ("sdk", "enclave", "devnet")]
            # Both sides run the release's gallery, because today's may use newer features.
            paths.append(trees[-1] / "examples" / "apps")
            sides.append(environment(paths, Path(folder, str(number))))
        for case in options.cases or cases:
            for size in options.sizes if case in SIZED_CASES else [0]:
                print(f"{case}, {size:,} positions" if size else case)
                print_case([case, "--sizes", str(size), "--rows", *options.rows], sides)


if __name__ == "__main__":
    main()
