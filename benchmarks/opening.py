"""CPU time and peak memory of a second process that opens a large app, as ratios to Uniswap v2.

    python benchmarks/opening.py [APP ..]

Each app is deployed on its own devnet. A first process opens it with its class, which fills the
caches. Then a new process opens it in each way, reads its state, and quotes a trade or calls a view
method. The web UI shows its first view and the app's. Needs Linux or macOS.
"""

from __future__ import annotations

import importlib
import io
import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import redirect_stdout
from pathlib import Path
from typing import Any, NamedTuple

FOLDER = Path(__file__).resolve().parent
GALLERY = FOLDER.parent / "examples" / "apps"
GRAIL = [sys.executable, "-P", "-c", "from grail.cli import main; main()"]
NETWORK = "opening"


class Case(NamedTuple):
    """An app's class, and the view method with its arguments. An exchange is quoted instead."""

    class_name: str
    view: tuple[Any, ...] = ()


CASES = {
    "uniswap_v2": Case("Pair"),
    "uniswap_v3": Case("PoolV3"),
    "concentrated_liquidity": Case("RangePool"),
    "lending_market": Case("Market", ("utilisation", 0)),
    "order_book": Case("Book", ("spread",)),
    "governor": Case("Governor", ("state",)),
    "pool_fund": Case("Fund", ("state",)),
    "ticket_market": Case("TicketMarket", ("cheapest_of_row", 1)),
}


class Usage(NamedTuple):
    """What a process has used."""

    seconds: float
    megabytes: float


def load_class(name: str) -> Any:
    """Import the class of a case."""
    sys.path += [str(GALLERY), str(FOLDER)]
    return getattr(importlib.import_module(name), CASES[name].class_name)


def deploy(name: str) -> None:
    """Deploy a case as APP. An exchange gets liquidity."""
    import grail

    app = load_class(name)
    with grail.connect(NETWORK, progress=False) as net:
        alice = net.wallet("alice")
        net.faucet(alice, "5 BTC")
        gold, usd, eth = (alice.issue(10**13, token).token for token in ("GOLD", "USD", "ETH"))
        net.mine()

        def deploy_pair(pair_name: str) -> Any:
            pair = load_class("uniswap_v2")(token0=gold, token1=usd, keeper=alice)
            handle = alice.deploy(pair, amount0=10**9, amount1=10**9, name=pair_name)
            net.mine()
            return handle

        match name:
            case "uniswap_v2":
                deploy_pair("APP")
            case "uniswap_v3":
                pool = app(token0=gold, token1=usd, root=2**96, fee=3_000, spacing=60)
                handle = alice.deploy(pool, name="APP")
                net.mine()
                alice.use(handle.mint(-6_000, 6_000, 10**11))
            case "concentrated_liquidity":
                pool = app(token0=gold, token1=usd, root=2**96)
                handle = alice.deploy(pool, name="APP")
                net.mine()
                alice.use(handle.add(-6_000, 6_000, 10**9))
            case "lending_market":
                alice.deploy(app(reserves=[usd, eth, gold], oracle=grail.Oracle()), name="APP")
            case "order_book":
                alice.deploy(app(base=gold, money=usd, lot=1_000), name="APP")
            case "governor":
                governor = app(token=gold, period=16, delay=6, quorum=10, threshold=5)
                alice.deploy(governor, name="APP")
            case "pool_fund":
                fund = app(gold=gold, usd=usd, pair=deploy_pair("PAIR"), manager=alice)
                alice.deploy(fund, name="APP")
            case "ticket_market":
                alice.deploy(app(venue=alice), name="APP")
        net.mine()


def serve(name: str) -> None:
    """Start a devnet with a case, print a line, and stop at the end of the input."""
    from grail_devnet import Devnet

    with Devnet(NETWORK, operators=1, quorum=1, progress=str):
        with redirect_stdout(io.StringIO()):
            deploy(name)
        print("deployed", flush=True)
        sys.stdin.read()


def open_in_python(name: str, *, with_class: bool) -> None:
    """Open the app, read its state, and quote or call its view method."""
    import grail

    with grail.connect(NETWORK, progress=False) as net:
        app = net.app("APP", load_class(name)) if with_class else net.app("APP")
        print(app.state)
        match CASES[name].view:
            case ():
                print(app.quote("GOLD", 10**6))
            case [method, *arguments] if method != "state":
                print(getattr(app, method)(*arguments))


def run(command: list[str], visit: Callable[[subprocess.Popen[str]], None] | None = None) -> Usage:
    """Run a process to its end. `visit` uses a server, and stops it."""
    process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True, encoding="utf-8")
    with process.stdout:
        if visit is not None:
            visit(process)
        process.stdout.read()
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode and visit is None:
        sys.exit(f"failed: {' '.join(command)}")
    unit = 1 if sys.platform == "darwin" else 1_024
    return Usage(usage.ru_utime + usage.ru_stime, usage.ru_maxrss * unit / 1e6)


def visit_web_ui(server: subprocess.Popen[str]) -> None:
    """Load the first view and the app's view."""
    import httpx

    try:
        text = ""
        for line in server.stdout:
            text += line
            if line.rstrip().endswith("}"):
                break
        url = json.loads(text)["url"]
        with httpx.Client(timeout=600, trust_env=False, follow_redirects=True) as client:
            for path in ("", "apps/APP"):
                client.get(url + path).raise_for_status()
    finally:
        os.kill(server.pid, signal.SIGKILL)


def measure(name: str) -> Iterator[tuple[str, Usage]]:
    """Deploy a case, and yield what each way of opening it has used."""
    case = CASES[name]
    script = [sys.executable, __file__]
    file = (GALLERY if (GALLERY / f"{name}.py").exists() else FOLDER) / f"{name}.py"
    with_class = ["--class", f"{file}:{case.class_name}"]
    page = [*GRAIL, "page", "--no-browser", "--json"]
    match case.view:
        case ():
            command = ["pool", "quote", "APP", "GOLD", "1000000"]
        case ("state",):
            command = ["app", "show", "APP"]
        case view:
            command = ["app", "call", "APP", *map(str, view)]
    # A process starts with the peak memory of its parent, so the devnet runs in another one.
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([*script, "--serve", name], **pipes) as devnet:
        if not devnet.stdout.readline():
            sys.exit(f"the deploy of {name} has failed")
        yield "first opening, with the class", run([*script, "--with-class", name])
        yield "Python", run([*script, "--by-name", name])
        yield "Python, with the class", run([*script, "--with-class", name])
        yield "shell", run([*GRAIL, *command])
        if not case.view:
            liquidity = ["pool", "liquidity", "APP", "--wallet", "alice"]
            yield "shell, with the class", run([*GRAIL, *liquidity, *with_class])
        yield "web UI", run(page, visit_web_ui)
        yield "web UI, with the class", run([*page, *with_class], visit_web_ui)


def main(names: list[str]) -> None:
    """Print the table, each row as soon as it is measured."""
    if unknown := sorted(set(names) - set(CASES)):
        sys.exit(f"no such app: {', '.join(unknown)}; choose among {', '.join(CASES)}")
    print(f"{'app':24}{'opened through':31}{'CPU s':>7}{'ratio':>7}{'peak MB':>9}{'ratio':>7}")
    baselines = dict[str, Usage]()
    for name in dict.fromkeys(["uniswap_v2", *(names or CASES)]):
        with tempfile.TemporaryDirectory() as folder:
            os.environ["XDG_STATE_HOME"] = folder
            for way, usage in measure(name):
                baseline = baselines.setdefault(way, usage)
                print(
                    f"{name:24}{way:31}{usage.seconds:7.1f}{usage.seconds / baseline.seconds:7.1f}"
                    f"{usage.megabytes:9,.0f}{usage.megabytes / baseline.megabytes:7.1f}",
                    flush=True,
                )


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["--serve", name]:
            serve(name)
        case ["--with-class" | "--by-name" as way, name]:
            open_in_python(name, with_class=way == "--with-class")
        case names:
            main(names)
