"""Each operation on each surface: a simulation, a chain, the shell and the JSON API.

A cell names a member, a command or a route, and optionally one of its parameters. A `Hole` says why
a surface lacks the operation. `python -P tests/test_surfaces.py` counts the cells that exist.
"""

import inspect
from contextlib import contextmanager
from functools import cache
from typing import NamedTuple

import pytest
from typer.main import get_command

import grail
from grail.cli import build
from grail.errors import NotOnThisNetwork
from grail.page.api.routes import ROUTES
from grail.web.openapi import build_openapi_document
from grail_devnet.connection import DevnetConnection


class Hole(NamedTuple):
    reason: str


class Row(NamedTuple):
    operation: str
    python: str
    command: str | Hole
    route: str | Hole
    simulation: Hole | None = None
    chain: Hole | None = None


NEEDS_CHAIN = Hole("a simulation has no transactions, keys, operators or servers")
SIMULATION_ONLY = Hole("on a chain, a deploy compiles its app, and only transactions change it")
SETUP = Hole("the author sets the network up before a front end runs")
RUNS_CODE = Hole("it needs the author's Python, and no request may make the server run code")
REWRITES_CHAIN = Hole("no website may take back blocks that other programs rely on")
EXPLORER = Hole("the web UI shows it; the API serves front ends of apps, and is no block explorer")
UPKEEP = Hole("not built: the wallet's owner manages its coins and fees in Python or a shell")
KEYS = Hole("no route exports or imports keys, or signs anything but a transaction")
IN_PROCESS = Hole("it acts on objects of the calling Python process")
AMOUNTS = Hole("each command and route reads and formats its own amounts")
LESSON = Hole("a picture or an experiment for notebooks")

EVERYDAY = [
    Row("pay sats", "wallet.pay", "pay", "POST pay"),
    Row("send tokens", "wallet.transfer", "transfer", "POST pay token="),
    Row("faucet", "net.faucet", "devnet faucet", "POST faucet"),
    Row("mint zkBTC", "net.mint", "devnet faucet --zkbtc", SETUP),
    Row("issue", "wallet.issue", "issue", SETUP),
    Row("deposit", "wallet.deposit", "deposit", "POST deposit"),
    Row("peg in", "wallet.peg_in", "peg-in", "POST peg-in"),
    Row("peg out", "wallet.peg_out", "peg-out", "POST peg-out"),
    Row("preview a peg-out", "wallet.preview_peg_out", "peg-out --preview", "POST peg-out/preview"),
    Row("deploy", "wallet.deploy", "app deploy", RUNS_CODE),
    Row("call an action", "wallet.use", "app use", "POST apps/{app}/use/{action}"),
    Row("swap", "wallet.swap", "swap", "POST swap"),
    Row("swap with a deadline", "wallet.swap deadline=", "swap --deadline", "POST swap deadline="),
    Row("add liquidity", "wallet.add_liquidity", "pool add", "POST apps/{app}/liquidity/add"),
    Row("raise a fee", "wallet.raise_fee", "raise-fee", UPKEEP, NEEDS_CHAIN),
    Row("new wallet", "net.wallet", "address", "POST wallets"),
    Row("mine", "net.mine", "devnet mine", "POST mine"),
    Row("pass days", "net.travel days=", "devnet mine --days", "POST mine days="),
    Row(
        "mine to a height",
        "net.mine_to",
        "devnet mine --to",
        Hole("GET network has the height, and POST mine takes the difference"),
    ),
    Row("reorg", "net.reorg", "devnet reorg --drop", REWRITES_CHAIN, NEEDS_CHAIN),
    Row("save", "net.save", "devnet save", SETUP),
    Row("go back", "net.revert", "devnet load", REWRITES_CHAIN),
    Row("height", "net.height", "devnet status", "GET network"),
    Row("balance", "wallet.balance token=", "balance --token", "GET wallets/{wallet}"),
    Row("coins", "wallet.coins", "coins", EXPLORER, NEEDS_CHAIN),
    Row(
        "a wallet's history",
        "wallet.history limit=",
        "history --limit",
        "GET wallets/{wallet}/history limit=",
        NEEDS_CHAIN,
    ),
    Row("mempool", "net.mempool", "mempool", EXPLORER, NEEDS_CHAIN),
    Row("a block", "net.block height=", "block", EXPLORER, NEEDS_CHAIN),
    Row("status", "net.tx_status", "tx-status", "GET transactions/{txid}", NEEDS_CHAIN),
    Row("wait", "net.wait timeout=", "wait --timeout", "GET stream"),
    Row("list apps", "net.apps", "app list", "GET apps"),
    Row("state", "app.state", "app show", "GET apps/{app}/state"),
    Row("view method", "app.depth", "app call", "POST apps/{app}/ask/{question}"),
    Row("preview", "app.preview", "app use --preview", "POST apps/{app}/preview/{action}"),
    Row("history", "app.history", "app history", "GET apps/{app}/history"),
    Row("events", "app.events", "app events", "GET apps/{app}/events"),
    Row("quote", "app.quote", "pool quote", "GET quote"),
    Row("quote an exact output", "app.quote buy=", "pool quote --buy", "GET quote buy="),
    Row("route", "net.route", "pool route", "GET quote"),
    Row(
        "past prices",
        "net.prices",
        "pool prices",
        Hole("GET apps/{app}/history has the holdings after each action"),
    ),
    Row("trace", "net.trace", IN_PROCESS, IN_PROCESS),
]
"""The tasks of a user's first week."""

TABLE = [
    *EVERYDAY,
    Row("price", "app.price_of", "pool show", Hole("GET quote has the price of a trade")),
    Row("reserves", "app.reserves", "pool show", "GET apps/{app}/state"),
    Row("snapshot of a pool", "net.pool", "pool show", "GET apps/{app}/state"),
    Row("adapt an exchange", "wallet.adapt", "app adapt", RUNS_CODE),
    Row("create a pool", "wallet.create_pool", "pool create", SETUP),
    Row(
        "remove liquidity",
        "wallet.remove_liquidity",
        "pool remove",
        "POST apps/{app}/liquidity/remove",
    ),
    Row("list liquidity", "wallet.liquidity", "pool liquidity", "GET apps/{app}/liquidity wallet="),
    Row(
        "quote a deposit",
        "wallet.quote_add_liquidity",
        "pool add --quote",
        "POST apps/{app}/liquidity/quote-add",
    ),
    Row(
        "quote a removal",
        "wallet.quote_remove_liquidity",
        "pool remove --quote",
        "POST apps/{app}/liquidity/quote-remove",
    ),
    Row("collect fees", "wallet.collect_fees", "pool collect", "POST apps/{app}/liquidity/collect"),
    Row("liquidity by price", "net.liquidity_chart", LESSON, "POST apps/{app}/liquidity/chart"),
    Row(
        "several apps at once",
        "wallet.together",
        "app together",
        "POST together",
    ),
    Row("place an escrow", "wallet.place", "app place", "POST apps/{app}/place"),
    Row("take it back", "wallet.take_back", "app take-back", "POST apps/{app}/take-back"),
    Row(
        "place an order",
        "desk.sell price=",
        "order place --price",
        "POST apps/{app}/orders/place price=",
    ),
    Row("open orders", "desk.orders owner=", "order list --wallet", "GET apps/{app}/orders owner="),
    Row("finished orders", "desk.history", "order list --all", "GET apps/{app}/orders finished="),
    Row("cancel an order", "desk.cancel", "order cancel", "POST apps/{app}/orders/cancel"),
    Row("deploy a desk", "desk.deploy", "order deploy --class", RUNS_CODE),
    Row("trust a desk", "desk.remember", "order remember", SETUP),
    Row("fill orders", "desk.serve min_tip=", "order keep --min-tip", SETUP),
    Row("set a price", "wallet.set_price", "app set-price", "POST apps/{app}/price"),
    Row("keeper", "wallet.keep", "keep", RUNS_CODE),
    Row("sign a message", "wallet.sign", "app sign", KEYS),
    Row("key for messages", "wallet.public_key", "app public-key", KEYS),
    Row("secret note", "wallet.note", "app use", "POST apps/{app}/use/{action}"),
    Row("open an app", "net.app", "app show", "GET apps/{app}"),
    Row("an app's id", "net.contract", "app list", "GET apps"),
    Row("verify an app", "net.verify_app", "app verify", RUNS_CODE, NEEDS_CHAIN),
    Row("add verifying keys", "net.learn", IN_PROCESS, IN_PROCESS, NEEDS_CHAIN),
    Row("loans", "net.loans", "app show", "GET apps/{app}/state"),
    Row("list wallets", "net.wallets", "balance", "GET wallets"),
    Row("open a wallet", "net.existing", "balance --wallet", "GET wallets/{wallet}"),
    Row("balance of any address", "net.balances", "balance", EXPLORER),
    Row("watch-only wallet", "net.import_wallet", "wallet import", KEYS),
    Row("submit a PSBT", "wallet.submit", "submit", "POST submit"),
    Row("mnemonic", "wallet.mnemonic", "wallet mnemonic", KEYS, NEEDS_CHAIN),
    Row("back up", "wallet.backup", "wallet backup", KEYS, NEEDS_CHAIN),
    Row("restore", "net.restore", "wallet restore", KEYS, NEEDS_CHAIN),
    Row("merge coins", "wallet.merge", "merge", UPKEEP),
    Row(
        "deposit address",
        "wallet.deposit_address",
        "address --deposit",
        Hole("POST deposit pays it"),
        NEEDS_CHAIN,
    ),
    Row("list deposits", "wallet.deposits", "balance", "GET wallets/{wallet}"),
    Row("recover a deposit", "wallet.recover", "recover", "POST recover"),
    Row("retry", "wallet.retry", "retry", "POST retry"),
    Row("acknowledge", "wallet.acknowledge", "acknowledge", "POST acknowledge"),
    Row("give up", "wallet.give_up", "give-up", "POST give-up"),
    Row("an earlier call", "wallet.earlier", "pay --once", "GET outcome"),
    Row("lost transactions", "net.lost", "lost", "GET wallets/{wallet}/pending"),
    Row("a token's id", "net.token", "balance", "GET apps"),
    Row("decimals", "net.decimals", "balance --token", "GET apps"),
    Row("parse an amount", "net.parse_units", AMOUNTS, AMOUNTS),
    Row("format an amount", "net.format_units", AMOUNTS, AMOUNTS),
    Row("the vault's books", "net.books", LESSON, EXPLORER),
    Row("spell", "net.spell", "spell show", EXPLORER, NEEDS_CHAIN),
    Row("bytes", "net.raw", LESSON, EXPLORER, NEEDS_CHAIN),
    Row("proof", "net.proof", LESSON, EXPLORER, NEEDS_CHAIN),
    Row("signature shares", "net.shares", LESSON, LESSON, NEEDS_CHAIN),
    Row("operators", "net.operators", "devnet status", "GET operators", NEEDS_CHAIN),
    Row("their links", "net.graph", LESSON, EXPLORER, NEEDS_CHAIN),
    Row(
        "attestation",
        "net.attestation",
        "attest fetch",
        Hole("a client asks the operator itself, with its own nonce"),
        NEEDS_CHAIN,
    ),
    Row("try a theft", "wallet.steal", LESSON, "POST apps/{app}/steal", NEEDS_CHAIN),
    Row("double spend", "wallet.spend_twice", LESSON, LESSON, NEEDS_CHAIN),
    Row("corrupt operators", "net.corrupt", IN_PROCESS, IN_PROCESS, NEEDS_CHAIN),
    Row("switch a rule off", "net.without", IN_PROCESS, IN_PROCESS, NEEDS_CHAIN),
    Row("web UI", "net.page", "devnet page", SETUP, NEEDS_CHAIN),
    Row("public web UI", "net.public_page", "page", SETUP, NEEDS_CHAIN),
    Row("Esplora server", "net.esplora", "esplora", SETUP, NEEDS_CHAIN),
    Row("snapshot", "net.snapshot", "devnet save", SETUP),
    Row("undo", "net.undo", "devnet load", REWRITES_CHAIN),
    Row("connect again", "net.connect", IN_PROCESS, IN_PROCESS),
    Row("close", "net.close", IN_PROCESS, IN_PROCESS),
    Row("set any state", "net.set", IN_PROCESS, IN_PROCESS, chain=SIMULATION_ONLY),
    Row("copy", "net.copy", IN_PROCESS, IN_PROCESS, chain=SIMULATION_ONLY),
    Row("compile all apps", "net.check", IN_PROCESS, IN_PROCESS, chain=SIMULATION_ONLY),
    Row("replay", "net.replay", IN_PROCESS, IN_PROCESS, chain=SIMULATION_ONLY),
]


class Exchange(grail.PooledApp):
    gold: grail.Token
    usd: grail.Token
    trades = grail.Trades("gold", "usd", "sell")

    @grail.action
    def sell(self, tx, token: grail.Token, amount: grail.U64):
        tx.pay_in(token, amount)
        tx.pay_out(self.usd if token == self.gold else self.gold, amount)

    def depth(self):
        return self.holds(self.gold)


def make_objects(net):
    wallet = net.wallet("alice")
    app = wallet.deploy(Exchange(gold=net.zkbtc, usd=wallet.issue(1_000).token))
    return {"net": net, "wallet": wallet, "app": app, "desk": grail.OrderDesk}


@contextmanager
def open_networks():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield {"simulation": make_objects(grail.simulate()), "chain": make_objects(net)}


@pytest.fixture(scope="module")
def networks():
    with open_networks() as objects:
        yield objects


def get_member(objects, cell):
    owner, name = cell.split()[0].split(".")
    return getattr(objects[owner], name)


def has_member(objects, cell):
    try:
        member = get_member(objects, cell)
    except (AttributeError, NotOnThisNetwork):
        return False
    return all(word[:-1] in inspect.signature(member).parameters for word in cell.split()[1:])


@cache
def list_command_options():
    def walk(group, prefix):
        for name, command in group.commands.items():
            yield prefix + name, {option for each in command.params for option in each.opts}
            if hasattr(command, "commands"):
                yield from walk(command, f"{prefix}{name} ")

    return dict(walk(get_command(build()), ""))


def has_command(cell):
    name, _, option = cell.partition(" --")
    options = list_command_options().get(name, set())
    return "--json" in options and (not option or f"--{option}" in options)


@cache
def describe_api():
    return build_openapi_document(ROUTES)


def has_route(cell):
    method, path, *fields = cell.split()
    route = describe_api()["paths"].get(f"/{path}", {}).get(method.lower())
    if route is None:
        return False
    names = {parameter["name"] for parameter in route.get("parameters", ())}
    if body := route.get("requestBody"):
        schema = body["content"]["application/json"]["schema"]["$ref"].rpartition("/")[2]
        names.update(describe_api()["components"]["schemas"][schema]["properties"])
    return all(field[:-1] in names for field in fields)


def check_cells(networks, row):
    """Return whether each surface has the operation, or else the cell's `Hole`."""
    return {
        "simulation": row.simulation or has_member(networks["simulation"], row.python),
        "chain": row.chain or has_member(networks["chain"], row.python),
        "command": row.command if isinstance(row.command, Hole) else has_command(row.command),
        "route": row.route if isinstance(row.route, Hole) else has_route(row.route),
    }


@pytest.mark.parametrize("row", TABLE, ids=lambda row: row.operation)
def test_each_surface_has_the_operation_or_a_reason(networks, row):
    assert [surface for surface, cell in check_cells(networks, row).items() if not cell] == []
    if row.simulation:
        with pytest.raises(NotOnThisNetwork):
            get_member(networks["simulation"], row.python)


def test_each_public_method_of_a_wallet_or_a_network_has_a_row(networks):
    methods = {
        f"{owner}.{name}"
        for objects in networks.values()
        for owner in ("wallet", "net")
        for name in dir(objects[owner])
        if inspect.isfunction(getattr(type(objects[owner]), name, None))
    }
    methods |= {f"net.{name}" for name in {*dir(DevnetConnection)} - {*dir(grail.Connection)}}
    public_methods = {name for name in methods if "._" not in name}
    assert public_methods - {row.python.split()[0] for row in TABLE} == set(), "add a row to TABLE"


def test_each_command_that_names_a_devnet_takes_network():
    for name, options in list_command_options().items():
        if name.startswith("devnet ") and "--name" in options:
            assert "--network" in options, name


def print_counts():
    with open_networks() as networks:
        for rows in (EVERYDAY, TABLE):
            counts = [[*check_cells(networks, row).values()].count(True) for row in rows]
            print(f"{len(rows)} operations: {counts.count(4)} on all surfaces, {sum(counts)} cells")


if __name__ == "__main__":
    print_counts()
