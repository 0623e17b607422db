"""Peg-outs of a crowd take turns, and a large one takes several transactions."""

import json
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import anyio
import pytest
from drivers import shell
from drivers.outside_wallet import OutsideWallet
from drivers.programs import another
from scenarios.page_world import Served

import grail
from grail.client.chain import peg_outs
from grail.errors import ChainFull, InsufficientFunds, InvalidInput, Unavailable
from grail.storage.store import UNFINISHED

DEPOSITS = 45


def peg_in_many(net, wallet):
    deposits = []
    for _ in range(DEPOSITS):
        deposits.append(wallet.deposit(100_000))
        net.mine()
    net.mine(6)
    for deposit in deposits:
        wallet.peg_in(deposit)
    net.mine()


@pytest.fixture(scope="module")
def _net():
    with grail.local(1, 1, proofs=False) as net:
        peg_in_many(net, net.wallet("alice"))
        net.wallet("bob")
        yield net


@pytest.fixture
def net(_net):
    with _net.undo():
        yield _net


@pytest.mark.parametrize("to", ["alice", "bob"])
def test_the_card_of_several_transactions_has_their_sums(net, to):
    with Served(net) as served:
        card = served.post("card/peg-out", wallet="alice", to=to, amount="max")
        assert ["transactions", "3"] in card["rows"]
        served.post("peg-out", 400, **card["terms"], fee_rate=9)
        assert served.units("alice", "zkBTC") == -int(card["balance_changes"]["zkBTC"])
        receipt = served.post("peg-out", **card["terms"])
    assert receipt["balance_changes"] == card["balance_changes"]
    assert card["rows"][-1] == ["miners' fee", f"{int(receipt['fee']):,} sats"]


def test_the_card_of_several_transactions_keeps_the_default_fee_limit(net):
    preview = net.wallet("alice").preview_peg_out("max", fee_rate=1)
    fee_rate = preview.units * 6 // 10 // preview.fee
    with Served(net) as served:
        error = served.post("card/peg-out", 400, wallet="alice", amount="max", fee_rate=fee_rate)
    assert error["error"] == "InvalidInput"


def test_the_card_binds_a_fee_that_comes_out_of_another_wallets_payout(net):
    net.wallet("payee")
    with Served(net) as served:
        card = served.post("card/peg-out", wallet="alice", amount="50000", to="payee", fee_rate=2)
        error = served.post("peg-out", 400, **card["terms"] | {"fee_rate": 3})
    assert error["error"] == "InvalidInput"


def test_the_card_of_several_transactions_keeps_the_users_fee_limit(net):
    fee = net.wallet("alice").preview_peg_out("max").fee
    with Served(net) as served:
        card = served.post("card/peg-out", wallet="alice", amount="max", fee_limit=fee)
        assert card["terms"]["fee_limit"] == fee
        served.post("card/peg-out", 400, wallet="alice", amount="max", fee_limit=fee - 1)


def test_max_leaves_no_zkbtc_and_costs_what_its_preview_says(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    before, preview = bob.balance("sats"), alice.preview_peg_out("max", bob)
    receipt = alice.peg_out("max", bob)
    net.mine()
    assert (len(receipt.parts), receipt.fee) == (preview.transactions, preview.fee)
    assert preview.transactions == 3
    assert bob.balance("sats") - before == preview.sats
    assert (alice.balance(net.zkbtc), net.session.list_vault_coins()) == (0, [])
    assert net.session.store.list_names(UNFINISHED) == []
    assert all(
        str(each) and each._repr_html_() and json.dumps(each.as_dict())
        for each in (preview, receipt)
    )


@pytest.mark.parametrize("once", [None, "key"])
@pytest.mark.parametrize("units", ["max", 4_100_000])
def test_a_repeat_pays_each_part_once(net, monkeypatch, units, once):
    alice, send = net.wallet("alice"), peg_outs.send
    held = alice.balance(net.zkbtc)

    async def fail_in_the_last_part(wallet, operation, **options):
        if operation.identity[2:] == [2]:
            raise Unavailable("the node is down")
        return await send(wallet, operation, **options)

    with monkeypatch.context() as patches:
        patches.setattr(peg_outs, "send", fail_in_the_last_part)
        with pytest.raises(Unavailable) as caught:
            alice.peg_out(units, once=once)
    net.mine()
    left = 0 if units == "max" else held - units
    assert int(caught.value.details["unsent_units"]) == alice.balance(net.zkbtc) - left
    receipt = another(net).existing("alice").peg_out(units, once=once)
    assert [part.earlier for part in receipt.parts] == [True, True, False]
    net.mint(net.zkbtc, 50_000, alice)
    if once:
        repeat = alice.peg_out(units, once=once)
        assert (repeat.earlier, repeat.txid, repeat.fee) == (True, receipt.txid, receipt.fee)
    assert alice.balance(net.zkbtc) == left + 50_000


def test_nothing_is_paid_if_a_later_part_would_fail(net):
    alice = net.wallet("alice")
    fee = alice.preview_peg_out("max").fee
    with pytest.raises(InvalidInput, match=f"{fee:,}"):
        alice.peg_out("max", fee_limit=fee - 1)
    alice.transfer(net.zkbtc, 50_000, "bob")
    net.mine()
    held = alice.balance(net.zkbtc)
    with pytest.raises(InsufficientFunds):
        alice.peg_out(held + 1_000)
    assert len(net.session.list_vault_coins()) == DEPOSITS


def test_parts_beyond_a_blocks_limit_wait_for_the_next(net, monkeypatch):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    alice.transfer(net.zkbtc, "max", bob)  # in one coin, so the parts form a chain
    net.mine()
    monkeypatch.setattr(type(net.session.configuration), "places", lambda _, own: 0 if own else 24)
    with pytest.raises(ChainFull):
        bob.peg_out("max")
    waits = []

    async def mine(*_):
        waits.append(await anyio.to_thread.run_sync(net.mine))
        return True

    monkeypatch.setattr("grail.payments.send._wait_for_new_block", mine)
    assert len(bob.peg_out("max", patience=600).parts) == 3
    assert (len(waits), bob.balance(net.zkbtc)) == (2, 0)


def test_a_watch_only_wallet_is_told_the_maximum_of_one_psbt(net):
    simulation = grail.simulate()
    peg_in_many(simulation, simulation.wallet("alice"))
    for network in (simulation, net):
        keys = OutsideWallet()
        carol = network.import_wallet("carol", keys.descriptor, signer=keys.sign)
        network.wallet("alice").transfer(network.zkbtc, 3_000_000, carol)
        network.mine()
        with pytest.raises(InvalidInput) as caught:
            carol.peg_out("max")
        maximum = int(caught.value.details["maximum"])
        with pytest.raises(InvalidInput):
            carol.peg_out(maximum + 1)
        carol.peg_out(maximum)
        carol.peg_out("max")
        assert network.wallet("alice").preview_peg_out("max").transactions == 1
        assert carol.balance(network.zkbtc) == 0


def test_a_simulation_pegs_out_any_amount():
    simulation = grail.simulate()
    alice = simulation.wallet("alice")
    peg_in_many(simulation, alice)
    before, preview = alice.balance("sats"), alice.preview_peg_out("max")
    alice.peg_out("max")
    assert (preview.transactions, alice.balance("sats") - before) == (3, preview.sats)


def test_the_shell_and_the_api_show_all_parts(net, monkeypatch):
    expected = net.wallet("alice").preview_peg_out("max")
    with monkeypatch.context() as patches:
        patches.setattr(grail, "connect", lambda *_, **__: nullcontext(net))
        printed = shell.grail("peg-out", "max", "--wallet", "alice", "--preview", "--json")
    assert json.loads(printed.stdout) == expected.as_dict()
    with Served(net) as api:
        preview = api.post("peg-out/preview", wallet="alice", amount="max")
        receipt = api.post("peg-out", wallet="alice", amount="max")
    assert (preview["transactions"], preview["fee"]) == (3, receipt["fee"])
    assert int(receipt["gets"]["zkBTC"]) == -expected.units


def test_thirty_peg_outs_from_one_vault_coin_succeed_at_once():
    with grail.local(1, 1, proofs=False, funds=0) as net, ThreadPoolExecutor(30) as threads:
        alice = net.wallet("alice")
        net.faucet(alice, 1_000_000)
        net.mint(net.zkbtc, 10_000_000, alice)
        wallets = [net.wallet(f"user-{number}") for number in range(30)]
        for wallet in wallets:
            alice.transfer(net.zkbtc, 200_000, wallet)
            net.mine()
        [vault_coin] = net.session.list_vault_coins()
        receipts = [*threads.map(lambda wallet: wallet.peg_out(100_000), wallets)]
        net.mine()
        assert {net.tx_status(receipt).state for receipt in receipts} == {"confirmed"}
        assert (
            sum(coin.sats for coin in net.session.list_vault_coins()) == vault_coin.sats - 3_000_000
        )
