"""Each public call of wallets and networks shows typed parameters, and an example that runs."""

import inspect
import linecache
import pydoc
import re
from textwrap import dedent, indent
from typing import NamedTuple

import pytest
from drivers.outside_wallet import OutsideWallet
from sample_apps.liquidity_apps import open_range_with_fees
from sample_apps.pawnshop import Pawnshop

import grail
from grail import U64, action
from grail.apps.lending.bank import Bank
from grail.connection.blocking_wallet import HIDDEN
from grail.connection.connection import INTERNAL
from grail.simulation.wallet import SimulatedWallet
from grail_devnet.connection import DevnetConnection
from grail_devnet.local.connection import LocalConnection


class Coupon(NamedTuple):
    percent: U64


class Shop(grail.PooledApp):
    signer: grail.PublicKey

    @action
    def redeem(self, tx, coupon: grail.Signed[Coupon]):
        coupon.require_signed(self.signer)
        tx.mint(coupon.percent)


class Orders(grail.PooledApp):
    goods: grail.Token

    class Order(grail.Escrow):
        least: U64

    @action
    def fill(self, tx, order: Order):
        tx.leave(self.goods, order.least, order)


def calls(cls):
    functions = inspect.getmembers(cls, inspect.isfunction)
    internal = {*HIDDEN, *INTERNAL}
    return {n: each for n, each in functions if n[0] != "_" and n not in internal}


def example(documented):
    block = re.search(
        r"^Example:\n((?:(?:    .*)?\n)+)", f"{inspect.getdoc(documented)}\n", re.MULTILINE
    )
    assert block, f"{documented} has no example"
    return dedent(block[1])


def run(code, names):
    file = f"<example {hash(code)}>"
    linecache.cache[file] = 0, None, code.splitlines(keepends=True), file
    exec(compile(code, file, "exec"), names)


@pytest.mark.parametrize(
    "cls", [grail.Wallet, SimulatedWallet, grail.Simulation, LocalConnection, DevnetConnection]
)
def test_each_call_has_an_example_and_typed_parameters(cls):
    for name, call in calls(cls).items():
        assert f".{name}" in example(call)
        _, *parameters = inspect.signature(call).parameters.values()
        named = [each for each in parameters if each.kind is not each.VAR_KEYWORD]
        assert not {"Any", inspect.Parameter.empty} & {each.annotation for each in named}, name


def test_a_simulated_call_shows_the_text_of_a_chain_and_then_its_difference():
    alice = grail.simulate().wallet("alice")
    assert alice.swap.__doc__ == inspect.getdoc(grail.Wallet.swap)
    assert alice.deploy.__doc__.startswith(inspect.getdoc(grail.Wallet.deploy))
    assert "DeployWarning" in alice.deploy.__doc__
    assert [*inspect.signature(alice.pay).parameters][:3] == ["sats", "to", "fee_rate"]
    assert "options" in inspect.signature(alice.pay).parameters


@pytest.mark.parametrize("name", ["U64", "U128", "I64"])
def test_help_and_signatures_show_a_type_as_users_write_it(name):
    assert inspect.formatannotation(getattr(grail, name)).endswith(f".{name}")
    assert pydoc.describe(getattr(grail, name)) == f"class {name}"


STAGE = """
alice, bob = net.wallet("alice"), net.wallet("bob")
first, deposit = alice.deposit(5_000_000), alice.deposit(100_000, delay=300)
net.mine(6)
alice.peg_in(first)
"""
TOKEN = 'alice.issue(10**8, "TOK"); net.mine()\n'
POOL = """
pool = grail.Pool(asset_a="zkBTC", asset_b="TOK", fee=30)
market = alice.deploy(pool, a=10**6, b=10**6, name="POOL"); net.mine()
"""
ORDERS = 'market = alice.deploy(Orders(goods="TOK")); net.mine()\n'
SHOP = 'shop = alice.deploy(Shop(signer=alice.public_key(Shop)), name="SHOP"); net.mine()'
SWAP = 'receipt = alice.swap("POOL", "TOK", 5_000); net.mine()'

KEYS = "keys = OutsideWallet(); descriptor, sign_psbt = keys.descriptor, keys.sign\n"

BEFORE = {
    "import_wallet": KEYS,
    "submit": KEYS + 'carol = net.import_wallet("carol", descriptor); net.faucet(carol, 50_000)\n'
    "signed_psbt = sign_psbt(carol.prepare.pay(5_000, bob).psbt)",
    **dict.fromkeys(["note", "sign", "app", "verify_app"], SHOP),
    **dict.fromkeys(["reorg", "spell", "raw", "shares", "proof", "tx_status", "wait"], SWAP),
    **dict.fromkeys(["check", "replay"], "sim = grail.simulate(); sim.wallet('a').issue(5)"),
    **dict.fromkeys(["collect_fees", "liquidity_chart"], "v3 = open_range_with_fees(net, alice)"),
    "raise_fee": "receipt = alice.pay(5_000, bob)",
    "acknowledge": "txid = alice.pay(5_000, bob)",  # a simulated receipt has no txid
    "recover": "net.travel(300)",
    "place": ORDERS,
    "set_price": 'olga = bob; alice.issue(10**9, "USD"); alice.issue(10**9, "GOLD"); '
    'lender = alice.deploy(Pawnshop(gold="GOLD", usd="USD", oracle=olga))',
    "take_back": ORDERS + 'alice.place(market, {"TOK": 9}, least=7, delay=300); net.travel(301)',
    "together": "cheap = alice.deploy(pool, a=10**5, b=10**6); net.mine()",
    "loans": 'alice.deploy(Bank, asset="TOK", collateral="zkBTC", oracle=grail.OracleGroup(), '
    'price=10**8, least=10**5, name="BANK")',
}
"""What an example takes for granted, beyond the stage."""

OPEN_A_BROWSER = {"backup", "page"}


def run_examples(net, skipped=()):
    names = {**globals(), "net": net, "sim": net, "Bank": Bank, "Pawnshop": Pawnshop}
    names |= {"OutsideWallet": OutsideWallet, "open_range_with_fees": open_range_with_fees}
    run(STAGE, names)
    examples = calls(type(names["alice"])) | calls(type(net))
    # These two choose names that the stage then takes.
    for name, stage in ("issue", TOKEN), ("create_pool", POOL):
        with net.undo():
            run(example(examples.pop(name)), {**names})
        run(stage, names)
    for name in sorted(examples.keys() - {"close", *OPEN_A_BROWSER, *skipped}):
        with net.undo():
            run(f"{BEFORE.get(name, '')}\n{example(examples[name])}", own := {**names})
            if "keeper" in own:
                own["keeper"].stop()
            if "second" in own:
                own["second"].close()
            if name == "corrupt":
                net.corrupt(0)
    run(example(examples["close"]), names)


def test_the_examples_run_in_a_simulation():
    run_examples(grail.simulate())


def test_the_examples_that_a_simulation_lacks_run_on_a_chain():
    with grail.local(1, 1, attested=True) as net:
        run_examples(net, skipped=calls(SimulatedWallet) | calls(grail.Simulation))


APP = """
class App(grail.PooledApp):
    gold: grail.Token
    usd: grail.Token
    keeper: grail.Owner
    pool: grail.Pool
    exchange: grail.Exchange

    class Locker(grail.Guarded):
        owner: grail.Owner

    def start(self, tx, owner: grail.Owner):
        tx.pay_in(self.gold, 10_000)
        tx.mint(10_000)
        tx.open(self.Locker(owner=owner))

"""


def test_the_examples_of_an_app_an_action_and_tx_run():
    run(example(grail.PooledApp), names := {"grail": grail})
    assert names["jar"].state.tips == 1
    head = "@grail.action\ndef do_{}(self, tx, amount: grail.U64, locker: Locker):\n"
    actions = [head.format(n) + indent(example(f), "    ") for n, f in calls(grail.Call).items()]
    run(APP + indent("".join([example(action), *actions]), "    "), names)
    alice = (sim := grail.simulate()).wallet("alice")
    gold, usd = (alice.issue(10**9).token for _ in range(2))
    pool = alice.deploy(grail.Pool(asset_a=gold, asset_b=usd, fee=30), a=10**6, b=10**6)
    first = names["App"](gold=gold, usd=usd, keeper=alice, pool=pool, exchange=pool)
    app = alice.deploy(first, owner=alice)
    assert alice.use(app.tip(5_000)).gets == {"sats": -5_000}
    for name in calls(grail.Call):
        with sim.undo():
            alice.use(app.action(f"do_{name}")(500, app.positions[0]))
