"""Histories, the mempool, blocks, apps, balances and events: in Python, the shell and the API."""

import pickle
from collections import Counter
from contextlib import nullcontext
from unittest.mock import patch

import pytest
from drivers import shell
from drivers.outside_wallet import OutsideWallet
from scenarios.page_world import Served

import grail
from grail import U64, Map, Owner, Token, action
from grail.client.chain.transactions import summaries
from grail.errors import InvalidInput, WrongArguments
from grail.wallet.ledger import Ledger


class Exchange(grail.PooledApp):
    gold: Token
    usd: Token
    last_sale: Map[Owner, U64] = Map(capacity=2)
    trades = grail.Trades("gold", "usd", "sell")

    def start(self, tx):
        tx.pay_in(self.gold, 10**6)
        tx.pay_in(self.usd, 10**6)
        tx.emit("Opened", amount=10**6)

    @action
    def sell(self, tx, token: Token, amount: U64):
        other = self.usd if token == self.gold else self.gold
        tx.pay_out(other, self.holds(other) * amount // (self.holds(token) + amount))
        tx.pay_in(token, amount)
        self.last_sale[tx.sender] = amount
        tx.emit("Sold", amount=amount)


def furnish(net):
    alice, _ = net.wallet("alice"), net.wallet("bob")
    alice.issue(10**9, "GOLD")
    alice.issue(10**9, "USD", decimals=2)
    for name in ("EX", "EX2"):
        net.mine()
        alice.deploy(Exchange(gold="GOLD", usd="USD"), name=name)
    net.mine()
    return net


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False) as net:
        yield furnish(net)


@pytest.fixture
def net(chain, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(chain))
    with chain.undo():
        yield chain


@pytest.fixture(params=["simulation", "chain"])
def any_net(request):
    return request.getfixturevalue("net") if request.param == "chain" else furnish(grail.simulate())


def list_txids(transactions):
    return [tx.txid for tx in transactions]


def test_a_history_adds_up_to_the_balance(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    deposit = alice.deposit(1_000_000)
    net.mine(6)
    sent = [deposit, alice.peg_in(deposit), alice.swap("EX", "USD", 700)]
    net.mine()
    sent.append(alice.transfer("GOLD", 5, bob))
    assert list_txids(alice.history(4)) == list_txids(sent)
    assert [tx.action for tx in alice.history(4)] == ["Deposit", "Peg-in", "EX.sell", "Transfer"]
    assert [tx.height for tx in alice.history(2)] == [net.height, None]
    assert len(bob.history()) == 2
    for wallet in (alice, bob):
        total = Counter()
        for tx in wallet.history():
            total.update(tx.balance_change)
        expected = wallet.balance().held()
        expected["sats"] += expected.pop("sats under charms")
        assert dict(total) == expected
        assert wallet.history().to_frame()["balance_change.GOLD"].sum() == expected["GOLD"]


def test_a_history_has_mining_rewards(net):
    bob = net.wallet("bob")
    net.portal.call(net.session.node.call, "generateblock", f"raw({bob.script.hex()})", [])
    [reward] = bob.history(1)
    assert reward.balance_change == {"sats": bob.balance().immature}


def test_a_payment_moves_between_the_mempool_and_a_block(net):
    assert len(net.mempool().to_frame()) == 0
    receipt = net.wallet("alice").pay(5_000, "bob")
    [tx] = net.mempool()
    assert (tx.txid, tx.fee, tx.summary) == (receipt.txid, receipt.fee, receipt.summary)
    assert (tx.confirmations, net.tx_status(tx).confirmed_at) == (0, None)
    height = net.mine(2) - 1
    block = net.block(height)
    assert [(tx.action, tx.confirmations) for tx in block] == [("Reward", 2), ("Payment", 2)]
    status = net.tx_status(block[1])
    assert (status.confirmations, status.confirmed_at) == (2, height)
    assert receipt.summary in block._repr_html_()
    assert str(pickle.loads(pickle.dumps(block))) == str(block)
    net.reorg(2, drop=receipt)
    assert list_txids(net.mempool()) == [receipt.txid]
    assert len(net.block(height)) == 1


def test_a_block_has_the_payments_that_a_selective_ledger_skips(net):
    stranger = net.wallet("bob")
    stranger.pay(5_000, stranger)
    net.mine()
    expected = list_txids(net.block())
    full = net.session.ledger
    selective = Ledger(
        full.node, full.network, net.session.zkbtc, full.bundles.values(), selective=True
    )
    with (
        patch.object(net.session, "ledger", selective),
        patch.object(selective, "watch_scripts", return_value=False),
    ):
        block = net.block()
    assert len(selective.get_block(block.height)[1]) == 1
    assert list_txids(block) == expected
    assert block[1].fee is None


def test_a_list_reads_all_coins_once_and_describes_only_its_own_transactions(net):
    bob = net.wallet("bob")
    for sats in range(5_000, 5_004):
        bob.pay(sats, "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080")
    ledger = net.session.ledger
    with (
        patch.object(
            ledger, "find_scripts_after_coins", wraps=ledger.find_scripts_after_coins
        ) as scan,
        patch.object(summaries, "build_flow", wraps=summaries.build_flow) as describe,
    ):
        assert len(bob.history()) == 5
    assert (scan.call_count, describe.call_count) == (1, 6)


def test_bad_heights_and_limits_are_rejected(net):
    for height in (-1, net.height + 1, 1.5, "latest"):
        with pytest.raises(InvalidInput):
            net.block(height)
    with pytest.raises(InvalidInput):
        net.wallet("bob").history(0)


def test_balances_of_one_token_and_of_lists(any_net):
    net = any_net
    alice, bob = net.wallets()
    assert alice.balance("GOLD") == alice.balance(net.token("GOLD")) == 998_000_000
    assert (bob.balance("GOLD"), bob.balance(grail.SATS)) == (0, 10**8)
    for owners in (net.wallets(), ("alice", bob), iter([alice, bob, bob])):
        assert net.balances(owners) == net.balances(alice, bob)
    assert net.balances([]) == []
    for wrong in (5, [[alice]], net.app("EX"), net.zkbtc):
        with pytest.raises(WrongArguments):
            net.balances(wrong)


def test_listed_apps_can_be_opened(any_net):
    apps = any_net.apps()
    assert [(app.name, app.actions) for app in apps] == [("EX", ["sell"]), ("EX2", ["sell"])]
    assert list(apps.to_frame()["name"]) == [any_net.app(app).name for app in apps]


def test_each_receipt_of_an_app_has_its_events(any_net):
    net = any_net
    alice = net.wallet("alice")
    round_trip = alice.swap(["EX", "EX2"], "USD", 600, min_out=590)
    assert [event.amount for event in round_trip.events] == [600, 599]
    assert [event.amount for event in alice.swap("EX", "USD", 700).events] == [700]
    assert alice.create_pool("GOLD", 10**6, "USD", 10**6).events == ()
    keys = OutsideWallet()
    carol = net.import_wallet("carol", keys.descriptor)
    for token in ("GOLD", "USD"):
        net.mine()
        alice.transfer(token, 10**7, carol)
    net.faucet(carol, 100_000)
    psbt = keys.sign(carol.prepare.swap("EX", "USD", 800).psbt)
    for _ in range(2):
        assert [event.amount for event in carol.submit(psbt).events] == [800]


def test_the_receipt_of_an_earlier_call_has_its_events(any_net):
    alice = any_net.wallet("alice")
    alice.deploy(Exchange(gold="GOLD", usd="USD"), once="key")
    [receipt] = alice.earlier("", once="key")
    assert [event.name for event in receipt.events] == ["Opened"]
    any_net.mine()
    alice.swap("EX", "USD", 700, once="swap")
    [receipt] = alice.earlier("swap", once="swap")
    assert [event.amount for event in receipt.events] == [700]


@pytest.mark.parametrize("path", [["EX", "EX2"], ["EX2", "EX"]])
def test_the_receipts_of_a_network_have_their_events(any_net, path):
    alice = any_net.wallet("alice")
    swap = alice.swap(path, "USD", 600, min_out=590)
    assert any_net.receipts[-1].events == swap.events
    alice.use(any_net.app("EX").sell("USD", 700))
    amounts = [event.amount for receipt in any_net.receipts for event in receipt.events]
    assert amounts == [10**6, 10**6, 600, 599, 700]
    assert "events" not in any_net.receipts.to_frame()


def test_the_receipts_of_a_fork_have_their_own_events(net):
    net.wallet("alice").swap("EX", "USD", 600)
    net.mine()
    fork = grail.simulate(fork=net)
    for amount in (700, 800):
        fork.wallet("alice").use(fork.app("EX", Exchange).sell("USD", amount))
    assert [event.amount for receipt in fork.receipts for event in receipt.events] == [700, 800]


def test_a_list_contains_a_receipt_and_its_txid(net):
    bob = net.wallet("bob")
    receipt = net.wallet("alice").pay(5_000, bob)
    forms = receipt, receipt.txid, str(receipt.txid), net.mempool()[0]
    for form in forms:
        assert form in net.mempool()
        assert form not in net.block()
    net.mine()
    for form in forms:
        assert form not in net.mempool()
        assert form in net.block()
        assert form in bob.history()
    with pytest.raises(InvalidInput):
        _ = bob in net.mempool()


def test_a_block_that_is_not_given_by_height_gets_a_call_that_works(net):
    for wrong in ("latest", net.block().hash, str(net.block().hash)):
        with pytest.raises(WrongArguments) as caught:
            net.block(wrong)
        assert "net.block()" in caught.value.hint


def test_the_shell_has_the_same_lists(net):
    bob = net.wallet("bob")
    txid = str(net.wallet("alice").transfer("USD", 150, bob).txid)
    assert [tx["txid"] for tx in shell.told("mempool")["transactions"]] == [txid]
    [tx] = shell.told("history", "-w", "bob", "--limit", "1")["transactions"]
    assert (tx["balance_change"], tx["decimals"]) == ({"sats": 1_000, "USD": 150}, {"USD": 2})
    coins = shell.told("coins", "-w", "bob")["coins"]
    assert {coin["sats"]: coin["tokens"] for coin in coins} == {1_000: {"USD": 150}, 10**8: {}}
    assert shell.told("balance", bob.address)["sats"] == 10**8
    assert shell.told("balance", "-w", bob.address, "--token", "USD")["units"] == 150
    assert shell.grail("balance", "--token", "USD").returncode == 2
    height = net.mine()
    assert shell.told("block", str(height)) == shell.told("block") == net.block().as_dict()
    assert txid in shell.grail("block").stdout


def test_the_exit_code_of_wait_tells_the_outcome(net):
    alice = net.wallet("alice")
    payment = alice.pay(5_000, "bob")
    assert shell.grail("wait", str(payment.txid), "--timeout", "0").returncode == 4
    winner = str(alice.spend_twice(payment).txid)
    net.mine(2)
    assert shell.grail("wait", str(payment.txid)).returncode == 1
    assert shell.told("wait", winner, "--confirmations", "2")["confirmations"] == 2
    assert shell.grail("wait", winner, "--confirmations", "3", "--timeout", "0").returncode == 4


def test_the_api_quotes_an_exact_output_and_reports_the_swap(net):
    pair = {"give": "USD", "get": "GOLD"}
    with Served(net) as api:
        api.get("quote", 400, **pair)
        api.get("quote", 400, **pair, amount="5", buy="5")
        assert "max_in" not in api.get("quote", **pair, amount="500")
        assert api.get("quote", **pair, buy="10000")["amount_in"] == "10102"
        quote = api.get("quote", **pair, buy="10000", pool="EX", slippage=100)
        assert (quote["min_out"], quote["max_in"]) == ("10000", "10203")
        swap = {
            "wallet": "alice",
            "give": "USD",
            "pools": ["EX"],
            "buy": "10000",
            "max_in": "10203",
        }
        assert api.http.post("swap", json=swap | {"deadline": net.height}).is_client_error
        assert not net.mempool()
        receipt = api.post("swap", **swap, deadline=net.height + 1)
        assert receipt["events"] == [{"name": "Sold", "values": {"amount": "10102"}}]
        assert receipt["wrote"] == {"last_sale[alice]": "10102"}
        [tx] = api.get("wallets/alice/history", limit=1)
        assert (tx["txid"], tx["fee"]) == (receipt["txid"], receipt["fee"])
        assert tx["balance_change"]["USD"] == "-10102"
        path = api.post(
            "swap", wallet="alice", give="USD", pools=["EX", "EX2"], amount="900", min_out="800"
        )
        assert list(path["wrote"]) == ["EX.last_sale[alice]", "EX2.last_sale[alice]"]
        assert len(path["events"]) == 2


def test_a_balance_has_the_name_that_another_program_gave_a_token():
    with grail.local(1, 1, proofs=False, automine=True) as net, net.connect() as other:
        bob = net.wallet("bob")
        alice = other.wallet("alice")
        alice.transfer(alice.issue(1_000, "LATE").token, 10, bob.address)
        assert bob.balance().held()["LATE"] == 10


def test_the_apps_and_tokens_of_a_simulation_get_hints_on_a_chain():
    sim = grail.simulate()
    furnish(sim)
    gold, usd = sim.token("GOLD"), sim.token("USD")
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        with pytest.raises(InvalidInput) as foreign_call:
            alice.use(sim.app("EX").sell(gold, 10))
        with pytest.raises(InvalidInput) as foreign_token:
            alice.deploy(Exchange(gold=gold, usd=usd))
    assert "sim.replay(net)" in foreign_call.value.hint
    assert "net.token(" in foreign_token.value.hint
