"""Wallets whose key is in another program, with signers that are slow, wrong or broadcast."""

import asyncio
import base64
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, nullcontext
from dataclasses import replace

import pytest
from btclib_wallet import descriptors
from drivers import shell
from drivers.outside_wallet import OutsideWallet, broadcast, finalize
from hypothesis import given, settings
from hypothesis import strategies as st
from scenarios.page_world import Served
from scenarios.risks import rejected

import grail
from grail import U64, Call, Guarded, Map, Owner, OwnToken, PooledApp, Token, action
from grail.apps.batch.rules import Exchange
from grail.bitcoin import psbt_file, taproot
from grail.errors import (
    DecodeError,
    InsufficientFunds,
    InvalidInput,
    LimitMissed,
    NodeError,
    QuorumNotReached,
    Refused,
    TooNew,
    Unavailable,
)
from grail.payments import owner_psbt, preparing, submitting
from grail.payments.prepared_call import NothingToSign, SignatureNeeded
from grail.types import TxOut
from grail.wallet.account import Account
from grail.wallet.descriptors import KNOWN_ADDRESSES, parse_descriptor
from grail_enclave.rules import final_rules

pytestmark = pytest.mark.devnet

SIGHASH_ALL = 1


class Club(PooledApp):
    admin: Owner
    dues: U64 = 0
    changed_at: U64 = 0

    @action
    def set_dues(self, tx: Call, dues: U64):
        tx.require(tx.sender == self.admin, "only the admin sets the dues")
        self.dues = dues

    @action
    def stamp(self, tx: Call):
        self.changed_at = tx.height


class Mint(PooledApp):
    gold: Token = OwnToken()

    @action
    def dig(self, tx: Call, units: U64):
        tx.mint(units, token=self.gold)


class Vault(PooledApp):
    usd: Token
    price: U64 = 1
    credits: Map[Owner, U64]

    @action
    def raise_price(self, tx: Call):
        tx.require(self.price < 100, "the price is at its maximum")
        self.price += 1

    @action
    def buy(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, amount)
        self.credits[tx.sender] = amount // self.price


class Savings(PooledApp):
    usd: Token

    class Book(Guarded):
        owner: Owner

    @action
    def save(self, tx: Call, amount: U64):
        tx.open(self.Book(owner=tx.sender), {self.usd: amount})

    @action
    def take(self, tx: Call, book: Book):
        tx.require(tx.sender == book.owner, "not your book")
        tx.close(book)


class Declined(Exception):
    pass


@pytest.fixture(scope="module")
def world():
    with grail.local(1, 1, proofs=False) as net:
        alice = net.wallet("alice")
        net.wallet("bob")
        carol = net.import_wallet("carol", OutsideWallet().descriptor)
        for name in ("GOLD", "USD"):
            alice.issue(10**8, name)
        net.mine()
        alice.create_pool("GOLD", 10**6, "USD", 10**6, name="POOL")
        alice.deploy(Club(admin=carol), name="CLUB")
        alice.transfer("USD", 100_000, carol)
        for sats in (1_000_000, 900_000):
            net.faucet(carol, sats)
        yield net


@pytest.fixture
def net(world):
    with world.undo():
        yield world


@pytest.fixture
def keys():
    return OutsideWallet()


@pytest.fixture
def carol(net, keys):
    return net.import_wallet("carol", keys.descriptor, signer=keys.sign)


@pytest.fixture
def alice(net):
    return net.wallet("alice")


@pytest.fixture
def paid(net):
    """The sats that bob has got during the test."""
    before = net.wallet("bob").balance().sats
    return lambda: net.wallet("bob").balance().sats - before


def inputs_of(prepared):
    return {txin.outpoint for txin in psbt_file.read(prepared.psbt).tx.inputs}


def bump_fee(prepared, **changes):
    asked = psbt_file.read(prepared.psbt)
    payment, change = asked.tx.outputs
    outputs = (payment, replace(change, sats=change.sats - 500))
    return replace(asked, tx=replace(asked.tx, outputs=outputs, **changes)).to_base64()


def assert_nothing_pending(net, wallet):
    assert not net.session.outbox.find_pending(wallet.script)
    assert not net.session.outbox.locks.read_locked_coins()


# ---- what a watch-only wallet can do


def test_a_signer_signs_the_way_into_zkbtc_and_out_and_a_peg_in_needs_none(net, carol, keys):
    deposit, unused = carol.deposit(200_000), carol.deposit(50_000, delay=144)
    net.mine(6)
    carol.peg_in(deposit)
    assert len(keys.asked) == 2
    net.mine()
    carol.peg_out(100_000)
    net.mine(144)
    before = carol.balance().sats
    receipt = carol.recover(unused)
    assert carol.balance().sats - before == 50_000 - receipt.fee
    assert not receipt.earlier
    assert not net.session.outbox.prepared.has_files(carol.script)


def test_a_prepared_call_shows_tokens_and_sends_nothing_until_it_is_submitted(net, carol, keys):
    prepared = carol.prepare.swap("POOL", "USD", 1_000)
    assert prepared.gets == {"USD": -1_000, "GOLD": 996}
    assert [text for _, text in prepared.rows[:2]] == ["1,000 USD", "996 GOLD"]
    assert keys.asked == []
    assert carol.prepare.swap("POOL", "USD", 1_000) == prepared, "a repeated cell proves nothing"
    signed = keys.sign(prepared.psbt)
    first, again = carol.submit(signed), carol.submit(signed)
    net.mine(7)
    late = carol.submit(signed)
    assert [str(each.txid) for each in (first, again, late)] == [prepared.txid] * 3
    assert [(each.earlier, each.fee) for each in (first, again, late)] == [
        (is_earlier, prepared.fee) for is_earlier in (False, True, True)
    ]
    assert carol.balance().units("GOLD") == 996


def test_the_rows_add_up_to_the_sats_that_the_other_program_shows(carol, keys):
    prepared, before = carol.prepare.transfer("USD", 5, "bob"), carol.balance().sats
    carol.submit(keys.sign(prepared.psbt))
    assert before - carol.balance().sats == 1_000 + prepared.fee
    assert "you pay 1,000 sats" in dict(prepared.rows).values()


def read_sats(prepared, label):
    return int(re.search(r"([\d,]+) sats", dict(prepared.rows)[label])[1].replace(",", ""))


def test_a_swaps_rows_name_the_sats_that_it_ties_to_new_tokens(carol, keys):
    prepared, before = carol.prepare.swap("POOL", "USD", 1_000), carol.balance().sats
    carol.submit(keys.sign(prepared.psbt))
    tied = read_sats(prepared, "newly tied to your tokens")
    assert before - carol.balance().sats == tied + prepared.fee


def test_a_peg_outs_rows_agree_with_its_receipt_and_its_output(net, carol, keys):
    for units in (30_000, 20_000):
        net.mint(net.zkbtc, units, carol)
    prepared = carol.prepare.peg_out(50_000)
    receipt = carol.submit(keys.sign(prepared.psbt))
    assert read_sats(prepared, "you get") == 50_000 - prepared.fee
    assert dict(prepared.rows)["you get"] in str(receipt)
    outputs = psbt_file.read(prepared.psbt).tx.outputs
    [payout] = (output.sats for output in outputs if output.script == carol.script)
    assert payout == read_sats(prepared, "you get") + read_sats(prepared, "freed from your tokens")


def test_the_wallet_view_and_the_command_name_deposits_positions_and_orders(
    net, alice, carol, monkeypatch
):
    savings = alice.deploy(Savings(usd="USD"), name="SAVINGS")
    exchange = Exchange(asset_a="GOLD", asset_b="USD", fee=30)
    market = alice.deploy(exchange, a=20_000, b=20_000, name="MARKET")
    net.mine()
    alice.use(savings.save(5_555))
    carol.use(savings.save(4_321))
    carol.place(market, {"USD": 987}, least=700)
    carol.deposit(123_456)
    with Served(net) as served:
        html = served.http.get(served.url + "wallets/carol").text
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
    notes = shell.grail("balance", "--wallet", "carol").stderr
    for text in (re.search('id="elsewhere".*?</div>', html)[0], notes):
        assert re.search("123,456 sats.*987 USD.*MARKET.*4,321 USD.*SAVINGS", text, re.DOTALL)
        assert "CLUB" not in text  # she is only its admin
    assert "carol has 123,456" in shell.grail("balance").stderr
    assert not shell.grail("balance", "--json").stderr


def test_a_wallet_without_sats_is_told_to_fund_itself_and_not_to_wait(net, alice):
    erin = net.import_wallet("erin", OutsideWallet("erin").descriptor)
    alice.transfer("USD", 500, erin)
    net.mine()
    with pytest.raises(InsufficientFunds) as caught:
        erin.prepare.swap("POOL", "USD", 100)
    assert "fund" in caught.value.hint
    assert "block" not in caught.value.hint


def test_a_revoked_psbt_is_not_called_overtaken(carol, keys):
    signed = keys.sign(carol.prepare.pay(5_000, "bob").psbt)
    assert "purpose" in dict(carol.prepare.give_up().rows)
    carol.give_up()
    with pytest.raises(Refused, match="revoked"):
        carol.submit(signed)


def test_a_name_is_imported_with_another_key_after_an_undo(net):
    addresses = set()
    for seed in ("dave", "erin"):
        with net.undo():
            addresses.add(net.import_wallet("guest", OutsideWallet(seed).descriptor).address)
    assert len(addresses) == 2


@pytest.mark.parametrize(
    "imports",
    [
        ("bare", "whole"),
        ("no origin", "whole"),
        ("whole", "bare"),
        ("whole", "no origin"),
        ("whole", "one key"),
    ],
    ids=" then ".join,
)
def test_a_second_import_adds_what_the_first_one_lacked_and_loses_nothing(net, paid, imports):
    keys = OutsideWallet("dave")
    owner = parse_descriptor(keys.descriptor, net.session.network.chain)
    texts = {
        "whole": keys.descriptor,
        "bare": f"02{owner.key.hex()}",
        "no origin": f"tr({keys.xpub}/0/*)",
        "one key": f"tr([{keys.fingerprint}/86h/1h/0h/0/0]{owner.key.hex()})",
    }
    dave = net.import_wallet("dave", texts[imports[0]])
    blinding = dave.inner.account.blinding_secret("test")
    net.faucet(dave, 50_000)
    dave.prepare.pay(5_000, "bob")

    net.import_wallet("dave", texts[imports[1]])

    stored = Account.find(*net._locate_wallet_file("dave"))
    assert (stored.owner, stored.blinding_secret("test")) == (owner, blinding)
    dave.submit(keys.sign(dave.prepare.pay(5_000, "bob").psbt))
    assert paid() == 5_000


def test_a_call_without_a_signer_raises_its_psbt(net, keys, paid):
    carol = net.import_wallet("carol", keys.descriptor)
    with pytest.raises(SignatureNeeded) as caught:
        carol.pay(5_000, "bob")
    assert ("bob gets", "5,000 sats") in caught.value.prepared.rows
    carol.submit(keys.sign(caught.value.prepared.psbt))
    assert paid() == 5_000


def test_together_is_signed_at_once_or_prepared(net, carol, keys):
    pool, club = net.app("POOL"), net.app("CLUB")
    with carol.together() as t:
        t.use(pool.swap(1_000, a_to_b=False))
        t.use(club.set_dues(3))
    assert (club.state.dues, t.receipt.earlier) == (3, False)
    with carol.prepare.together() as t:
        t.use(pool.swap(1_000, a_to_b=False))
        t.use(club.set_dues(4))
    assert club.state.dues == 3
    carol.submit(keys.sign(t.prepared.psbt))
    assert (club.state.dues, carol.balance().units("USD")) == (4, 98_000)


def test_a_prepared_order_survives_trades_and_is_taken_back(net, alice, carol, keys):
    market = alice.deploy(Exchange(asset_a="GOLD", asset_b="USD", fee=30), a=20_000, b=20_000)
    net.mine()
    prepared = carol.prepare.place(market, {"USD": 900}, least=700, delay=144)
    alice.add_liquidity("POOL", 1_000, 1_000)
    carol.submit(keys.sign(prepared.psbt))
    assert carol.balance().units("USD") == 99_100
    net.mine(145)
    carol.take_back(market, market.positions[0])
    assert carol.balance().units("USD") == 100_000


def test_submit_names_what_it_creates_and_other_users_can_open_it(net, carol, keys):
    carol.submit(keys.sign(carol.prepare.issue("5000 EUR", "EUR", decimals=2).psbt))
    assert carol.balance().units("EUR") == 500_000
    net.mine()
    carol.submit(
        keys.sign(carol.prepare.create_pool("EUR", 400_000, "USD", 90_000, name="FX").psbt)
    )
    assert net.pool("FX")

    class Jar(PooledApp):
        tips: U64 = 0

        @action
        def tip(self, tx: Call):
            self.tips += tx.height

    signed = keys.sign(carol.prepare.deploy(Jar, name="JAR").psbt)
    broadcast(net, signed)
    net.mine()
    carol.submit(signed)
    with net.connect() as other:
        assert other.app(net.contract("JAR")).state.tips == 0


def test_a_deploy_with_own_tokens_is_prepared_step_by_step(net, carol, keys):
    with pytest.raises(InvalidInput) as caught:
        carol.prepare.deploy(Mint, name="MINT")
    assert not isinstance(caught.value, SignatureNeeded)
    for _ in range(3):
        carol.submit(keys.sign(carol.prepare.deploy(Mint, name="MINT", once="mint").psbt))
    with pytest.raises(NothingToSign):
        carol.prepare.deploy(Mint, name="MINT", once="mint")
    net.mine()
    carol.use(net.app("MINT").dig(5))
    assert carol.balance().units("MINT.gold") == 5


def test_what_needs_the_secret_key_is_rejected_and_a_child_raises_a_fee(net, alice, carol, keys):
    club, receipt = net.app("CLUB"), carol.pay(5_000, "bob")
    for call in (
        carol.mnemonic,
        carol.backup,
        lambda: carol.note(club, 0),
        lambda: carol.public_key(club),
        lambda: carol.raise_fee(receipt, 20, by="replacement"),
    ):
        with pytest.raises(InvalidInput, match="secret key"):
            call()
    for call in (lambda: alice.prepare.pay(5_000, "bob"), lambda: alice.submit(keys.asked[0])):
        with pytest.raises(InvalidInput):
            call()
    assert carol.raise_fee(receipt, 20).fee > receipt.fee


def test_an_asynchronous_program_awaits_its_signer_and_its_prepared_calls(net, keys, paid):
    async def sign(psbt):
        return keys.sign(psbt)

    async def run(carol):
        await carol.pay(5_000, "bob")
        await carol.submit(await sign((await carol.prepare.pay(6_000, "bob")).psbt))
        await grail.aio(net).mine()
        async with carol.prepare.together() as t:
            await t.use(net.app("CLUB").set_dues(4))
        return t.prepared

    prepared = asyncio.run(run(grail.aio(net.import_wallet("carol", keys.descriptor, signer=sign))))
    assert (paid(), len(prepared.inputs)) == (11_000, 1)


@pytest.mark.parametrize("sighash", [None, SIGHASH_ALL])
@pytest.mark.parametrize("rate", [1, 995, 1_000])
def test_both_sighash_types_work_at_the_lowest_and_the_highest_fee_rate(net, keys, sighash, rate):
    carol = net.import_wallet("carol", keys.descriptor, signer=lambda p: keys.sign(p, sighash))
    fees = {"fee_rate": rate, "fee_limit": 900_000}
    for receipt in (
        carol.swap("POOL", "USD", 1_000, **fees),
        carol.use(net.app("CLUB").set_dues(1), **fees),
        carol.pay(5_000, "bob", **fees),
    ):
        assert min(rate, 990) * receipt.vsize <= receipt.fee <= 1_000 * receipt.vsize


def wrap_lines(text):
    return "\r\n".join(text[start : start + 64] for start in range(0, len(text), 64))


SAVED_FORMS = [
    bytes,
    bytearray,
    bytes.hex,
    lambda raw: raw.hex().upper().encode("utf-16"),
    lambda raw: wrap_lines(base64.b64encode(raw).decode()).encode("utf-8-sig"),
    lambda raw: f'"{base64.b64encode(raw).decode()}"\n',
    lambda raw: {"psbt": base64.b64encode(raw).decode(), "complete": False},
    lambda raw: json.dumps({"psbt": base64.b64encode(raw).decode()}, indent=2),
    lambda raw: json.dumps({"psbt": base64.b64encode(raw).decode()}).encode("utf-16"),
]


def test_X1_a_saved_psbt_gives_its_signatures_and_a_damaged_one_gives_no_others(carol, keys):
    asked = psbt_file.read(carol.prepare.swap("POOL", "USD", 1_000).psbt)
    raw = base64.b64decode(keys.sign(asked.to_base64()))
    expected = owner_psbt.extract_witnesses(asked, psbt_file.read(raw))

    def read(saved):
        return owner_psbt.extract_witnesses(asked, owner_psbt.read_signed_psbt(saved))

    assert [read(save(raw)) for save in SAVED_FORMS] == [expected] * len(SAVED_FORMS)

    @settings(max_examples=150, derandomize=True, deadline=None)
    @given(st.integers(0, len(raw)), st.binary(max_size=2), st.sampled_from(SAVED_FORMS))
    def check(position, damage, save):
        try:
            witnesses = read(save(raw[:position] + damage + raw[position + 1 :]))
        except InvalidInput:
            return
        assert witnesses == expected

    check()


# ---- a signer that is wrong


def test_X1_a_changed_unsigned_or_foreign_psbt_is_not_sent(net, alice, carol, keys, paid):
    prepared = carol.prepare.pay(5_000, "bob")
    asked = psbt_file.read(prepared.psbt)
    outputs = (TxOut(5_000, alice.script), *asked.tx.outputs[1:])
    changed = keys.sign(replace(asked, tx=replace(asked.tx, outputs=outputs)).to_base64())
    [signed_for_alice] = psbt_file.read(changed).inputs
    wrong = asked.with_input(0, tap_key_sig=signed_for_alice.tap_key_sig).to_base64()
    for psbt in (changed, wrong, prepared.psbt, "hello", None):
        with pytest.raises(InvalidInput):
            carol.submit(psbt)
        with pytest.raises(InvalidInput):
            net.import_wallet("carol", keys.descriptor, signer=lambda _: psbt).pay(5_000, "bob")  # noqa: B023
    dave = net.import_wallet("dave", OutsideWallet("dave").descriptor)
    with pytest.raises(InvalidInput):
        dave.submit(keys.sign(prepared.psbt))
    assert paid() == 0
    assert_nothing_pending(net, carol)


@pytest.mark.parametrize("sighash", [0x02, 0x03, 0x81])
def test_X2_a_signature_over_a_part_of_the_transaction_is_not_sent(carol, keys, paid, sighash):
    signed = keys.sign(carol.prepare.pay(5_000, "bob").psbt, sighash)
    assert finalize(signed).inputs[0].witness[0][64] == sighash
    with pytest.raises(InvalidInput):
        carol.submit(signed)
    assert paid() == 0


# ---- a signer that is slow


def test_X3_an_overtaken_call_is_not_sent_and_its_repeat_conflicts_with_it(net, alice, carol, keys):
    old = carol.prepare.swap("POOL", "USD", 1_000)
    alice.swap("POOL", "USD", 10)
    with pytest.raises(Refused) as caught:
        carol.submit(keys.sign(old.psbt))
    assert caught.value.rule == "InputSpent"
    assert_nothing_pending(net, carol)
    new = carol.prepare.swap("POOL", "USD", 1_000)
    assert inputs_of(old) & inputs_of(new)
    receipt = carol.submit(keys.sign(new.psbt))
    assert receipt.retry_of == ()
    assert carol.submit(keys.sign(old.psbt)).txid == receipt.txid
    net.mine(7)
    assert carol.submit(keys.sign(old.psbt)).txid == receipt.txid
    assert carol.balance().units("USD") == 99_000
    assert not net.session.outbox.prepared.has_files(carol.script)


def test_X3_an_expired_call_is_not_sent(net, carol, keys):
    assert preparing.HEIGHT_WINDOW == final_rules.HEIGHT_WINDOW
    calls = [
        lambda: carol.prepare.use(net.app("CLUB").stamp()),
        lambda: carol.prepare.swap("POOL", "USD", 1_000, deadline=net.height + 3),
    ]
    for call in calls:
        prepared = call()
        net.mine(prepared.deadline - 1 - net.height)
        with net.undo():
            carol.submit(keys.sign(prepared.psbt))
        net.mine()
        with pytest.raises(LimitMissed):
            carol.submit(keys.sign(prepared.psbt))
        assert_nothing_pending(net, carol)
        carol.submit(keys.sign(call().psbt))
        net.mine()


def test_X3_a_call_that_expires_during_an_outage_is_not_sent(net, carol, keys, monkeypatch):
    async def fail(*_):
        raise QuorumNotReached("QuorumNotReached", "no answer", replies={})

    signed = keys.sign(carol.prepare.swap("POOL", "USD", 1_000, deadline=net.height + 2).psbt)
    with monkeypatch.context() as patch:
        patch.setattr(net.session, "sign", fail)
        with pytest.raises(QuorumNotReached):
            carol.submit(signed)
    net.mine(3)
    for finish in (
        carol.retry,
        lambda: carol.swap("POOL", "USD", 1_000),
        lambda: carol.submit(signed),
    ):
        with pytest.raises(LimitMissed):
            finish()
    assert carol.balance().units("GOLD") == 0
    carol.swap("POOL", "USD", 1_000)  # after the error, a repeat accepts the present terms
    assert carol.balance().units("USD") == 99_000


def test_X9_the_first_limits_cover_a_maps_entry_and_do_not_lapse(net, alice, carol):
    vault = alice.deploy(Vault, usd="USD", credits={}, name="VAULT")
    net.mine()

    def prepare_together():
        with carol.prepare.together() as t:
            t.use(vault.buy(1_000))
            t.use(net.app("CLUB").set_dues(1))
        return t.prepared

    calls = (lambda: carol.prepare.use(vault.buy(1_000), once="buy"), prepare_together)
    for call in calls:
        assert call().gets == call().gets
    alice.use(vault.raise_price())
    net.mine(150)
    for call in calls:
        with pytest.raises(LimitMissed) as caught:
            call()
        assert (caught.value.got, caught.value.expected) == ("500", "1000")
        assert call().gets == {"USD": -1_000}


def test_X9_too_many_first_limits_are_an_error_until_give_up(carol, monkeypatch):
    monkeypatch.setattr(preparing, "MAX_LIMITS", 1)
    carol.prepare.swap("POOL", "USD", 1_000)
    with pytest.raises(InvalidInput):
        carol.prepare.swap("POOL", "USD", 2_000)
    carol.give_up()
    assert carol.prepare.pay(5_000, "bob")


def test_X9_a_new_psbt_keeps_the_limits_of_the_first(net, alice, carol):
    def move_price_and_prepare():
        alice.swap("POOL", "USD", 2_000)  # 0.4 %, which one slippage allows
        net.mine(7)
        return carol.prepare.swap("POOL", "USD", 1_000)

    first = carol.prepare.swap("POOL", "USD", 1_000, deadline=net.height + 50)
    assert move_price_and_prepare().deadline == first.deadline
    with pytest.raises(LimitMissed):
        move_price_and_prepare()
    accepted = carol.prepare.swap("POOL", "USD", 1_000)
    assert (accepted.gets["GOLD"], accepted.deadline) == (988, None)


def test_X9_a_signer_is_asked_again_only_within_the_limits(net, alice, keys):
    def sign_slowly(psbt):
        alice.swap("POOL", "USD", 2_000)
        net.mine()
        return keys.sign(psbt)

    carol = net.import_wallet("carol", keys.descriptor, signer=sign_slowly)
    with pytest.raises(LimitMissed):
        carol.swap("POOL", "USD", 1_000)
    assert len(keys.asked) == 2
    assert carol.balance().units("USD") == 100_000


def test_X10_a_waiting_signer_holds_no_turn_and_no_coin(net, alice, keys, paid, monkeypatch):
    is_asked, may_sign, turns = threading.Event(), threading.Event(), []
    take_turn = net.session.turn

    @asynccontextmanager
    async def record_turn(app):
        async with take_turn(app) as turn:
            turns.append("taken")
            try:
                yield turn
            finally:
                turns.append("released")

    monkeypatch.setattr(net.session, "turn", record_turn)

    def sign(psbt):
        if not is_asked.is_set():
            is_asked.set()
            assert may_sign.wait(60)
        return keys.sign(psbt)

    carol = net.import_wallet("carol", keys.descriptor, signer=sign)
    with ThreadPoolExecutor(1) as threads:
        swap = threads.submit(carol.swap, "POOL", "USD", 1_000)
        try:
            assert is_asked.wait(60)
            assert turns == ["taken", "released"]
            assert_nothing_pending(net, carol)
            alice.swap("POOL", "USD", 10)
            carol.pay(1_500_000, "bob")  # this needs both of her coins
            net.mine()
        finally:
            may_sign.set()
        assert (swap.result().amount_in, swap.result().earlier) == (1_000, False)
    assert (paid(), carol.balance().units("USD"), len(keys.asked)) == (1_500_000, 99_000, 3)


def test_two_prepared_calls_take_different_coins_and_both_are_sent(carol, keys, paid):
    calls = [carol.prepare.pay(sats, "bob") for sats in (5_000, 7_000)]
    for prepared in reversed(calls):
        carol.submit(keys.sign(prepared.psbt))
    assert paid() == 12_000


def test_X5_a_declined_prompt_locks_no_coins(net, keys, paid):
    def decline(_):
        raise Declined

    carol = net.import_wallet("carol", keys.descriptor, signer=decline)
    with pytest.raises(Declined):
        carol.swap("POOL", "USD", 1_000)
    assert_nothing_pending(net, carol)
    assert carol.retry() == []
    net.import_wallet("carol", keys.descriptor, signer=keys.sign).pay(1_890_000, "bob")
    assert paid() == 1_890_000


# ---- a signer that broadcasts


@pytest.mark.parametrize("once", [None, "rent"])
def test_X4_a_repeat_finds_the_older_psbt_that_its_signer_has_broadcast(
    net, carol, keys, paid, once
):
    old = carol.prepare.pay(5_000, "bob", once=once)
    net.faucet(carol, 6_000)  # a coin that suits the payment better
    new = carol.prepare.pay(5_000, "bob", once=once, fee_rate=3)
    assert old.txid != new.txid
    assert inputs_of(old) & inputs_of(new)
    txid = broadcast(net, keys.sign(old.psbt))
    net.mine(10)
    with pytest.raises(Refused):
        carol.submit(keys.sign(new.psbt))
    receipt = carol.pay(5_000, "bob", once=once)
    assert (receipt.txid, receipt.earlier, paid()) == (txid, True, 5_000)
    carol.pay(5_000, "bob", once=once)
    assert paid() == (5_000 if once else 10_000)


@pytest.mark.parametrize("once", [None, "rent"])
def test_X4_an_older_psbt_that_replaces_the_submitted_one_is_the_same_payment(
    net, carol, keys, paid, once
):
    old = carol.prepare.pay(899_000, "bob", once=once, fee_rate=50)
    net.faucet(carol, 5_000)
    new = carol.prepare.pay(899_000, "bob", once=once)
    receipt = carol.submit(keys.sign(new.psbt))
    txid = broadcast(net, keys.sign(old.psbt))
    net.mine(10)
    status = net.tx_status(receipt)
    assert (status.state, status.by) == ("replaced", txid)
    repeat = carol.pay(899_000, "bob", once=once)
    assert (repeat.earlier, paid()) == ((True, 899_000) if once else (False, 2 * 899_000))


def test_X4_a_signer_that_broadcasts_and_then_answers_or_fails_pays_once(net, keys, paid):
    def send_and_answer(psbt):
        broadcast(net, signed := keys.sign(psbt))
        return signed

    def send_and_fail(psbt):
        send_and_answer(psbt)
        raise Declined

    carol = net.import_wallet("carol", keys.descriptor, signer=send_and_answer)
    assert not carol.pay(5_000, "bob").earlier
    net.import_wallet("carol", keys.descriptor, signer=send_and_fail)
    with pytest.raises(Declined):
        carol.pay(5_000, "bob")
    assert carol.pay(5_000, "bob").earlier
    assert (paid(), len(keys.asked)) == (10_000, 2)


def test_X4_a_fee_bump_by_the_signer_is_the_same_payment(net, carol, keys, paid):
    txid = broadcast(net, keys.sign(bump_fee(carol.prepare.pay(5_000, "bob", once="rent"))))
    net.mine(10)
    assert (carol.pay(5_000, "bob", once="rent").txid, paid()) == (txid, 5_000)


@pytest.mark.parametrize("signed_key", "ab")
@pytest.mark.parametrize(
    ("kind", "by_signer"),
    [("payment", False), ("payment", True), ("payment with another fee", False), ("action", False)],
)
def test_X4_of_equal_calls_with_two_keys_only_the_signed_one_has_paid(
    net, carol, kind, signed_key, by_signer
):
    carol.merge()
    net.mine()

    def call(wallet, key):
        if kind == "action":
            return wallet.use(net.app("CLUB").set_dues(1), once=key)
        rate = 3 if kind != "payment" and key == "b" else None
        return wallet.pay(5_000, "bob", once=key, fee_rate=rate)

    prepared = {key: call(carol.prepare, key) for key in "ab"}
    assert inputs_of(prepared["a"]) == inputs_of(prepared["b"])
    assert call(carol.prepare, signed_key) == prepared[signed_key]
    signed = OutsideWallet().sign(prepared[signed_key].psbt)
    txid = broadcast(net, signed) if by_signer else carol.submit(signed).txid
    assert call(carol, signed_key).txid == txid
    net.mine(7)
    assert not call(carol, "b" if signed_key == "a" else "a").earlier


def test_X4_a_fee_bump_with_the_height_as_locktime_is_the_same_payment(net, carol, keys, paid):
    prepared = carol.prepare.pay(5_000, "bob", once="rent")
    txid = broadcast(net, keys.sign(bump_fee(prepared, locktime=net.height)))
    assert (carol.pay(5_000, "bob", once="rent").txid, paid()) == (txid, 5_000)


@pytest.mark.parametrize("case", [(None, "a", "b"), ("b", "b", "a"), ("a", "b", "a")])
def test_X4_a_replacement_by_the_signer_pays_only_for_its_own_key(net, carol, keys, paid, case):
    submitted, winner, loser = case

    def pay(wallet, key, **options):
        return wallet.pay(1_500_000, "bob", once=key, **options)  # this needs both of her coins

    prepared = {key: pay(carol.prepare, key, fee_rate=rate) for key, rate in (("a", 2), ("b", 3))}
    if submitted:
        carol.submit(keys.sign(prepared[submitted].psbt))
    txid = broadcast(net, keys.sign(bump_fee(prepared[winner])))
    net.faucet(carol, 2_000_000)
    assert (pay(carol, winner).txid, paid()) == (txid, 1_500_000)
    assert (pay(carol, loser).earlier, paid()) == (False, 3_000_000)


def test_X5_a_declined_peg_out_does_not_block_an_equal_one(net, carol):
    deposit = carol.deposit(200_000)
    net.mine(6)
    carol.peg_in(deposit)
    net.mine(6)
    carol.prepare.peg_out(50_000, once="declined")
    receipt = carol.peg_out(50_000, once="again")
    net.mine(7)
    assert carol.peg_out(50_000, once="again").txid == receipt.txid
    assert not carol.peg_out(50_000, once="declined").earlier


def test_X4_a_forgotten_psbt_is_not_said_to_be_safe_to_repeat(net, alice, carol, keys):
    old = carol.prepare.swap("POOL", "USD", 1_000)
    alice.swap("POOL", "USD", 10)
    net.mine(7)
    carol.swap("POOL", "USD", 1_000)
    with pytest.raises(Refused) as caught:
        carol.submit(keys.sign(old.psbt))
    assert caught.value.hint == submitting.CHECK_FIRST_HINT


def test_X4_give_up_outbids_a_psbt(net, carol, keys, paid):
    signed = keys.sign(carol.prepare.pay(500_000, "bob", fee_rate=20).psbt)
    assert carol.prepare.give_up() == carol.prepare.give_up()
    assert (len(carol.give_up()), len(carol.give_up())) == (1, 0)
    with pytest.raises(NodeError):
        broadcast(net, signed)
    net.mine()
    assert paid() == 0


def test_X4_give_up_outbids_a_psbt_that_spends_unconfirmed_change(net, carol, keys, paid):
    carol.pay(1_200_000, "alice")
    signed = keys.sign(carol.prepare.pay(500_000, "bob", fee_rate=20).psbt)
    assert (len(carol.give_up()), len(carol.give_up())) == (1, 0)
    with pytest.raises(NodeError):
        broadcast(net, signed)
    net.mine()
    assert paid() == 0


def test_X4_give_up_waits_for_a_block_if_the_psbts_whole_fee_is_above_the_limit(net, carol):
    carol.pay(1_200_000, "alice")
    carol.prepare.pay(500_000, "bob", fee_rate=80)
    with pytest.raises(Unavailable):
        carol.give_up()
    net.mine()
    assert len(carol.give_up()) == 1


def test_X4_give_up_waits_for_a_block_if_a_psbt_could_replace_a_cheaper_call(net, carol):
    carol.prepare.pay(1_500_000, "bob", fee_rate=20)
    carol.pay(1_400_000, "alice")
    with pytest.raises(Unavailable):
        carol.give_up()
    net.mine()
    assert carol.give_up() == []


def test_X4_a_key_with_an_open_psbt_stands_for_no_other_call(carol):
    carol.prepare.pay(5_000, "bob", once="rent")
    with pytest.raises(InvalidInput):
        carol.prepare.pay(6_000, "bob", once="rent")


def test_X4_give_up_revokes_the_psbts_of_a_wallet_that_has_too_many(net, carol, monkeypatch):
    monkeypatch.setattr(preparing, "MAX_PREPARED", 2)
    calls = [carol.prepare.pay(sats, "bob") for sats in (5_000, 6_000)]
    with pytest.raises(InvalidInput):
        carol.prepare.pay(7_000, "bob")
    [cancellation] = carol.give_up()
    spent = {txin.outpoint for txin in net.session.outbox.get(cancellation.txid).tx.inputs}
    assert all(inputs_of(prepared) & spent for prepared in calls)
    assert carol.prepare.pay(7_000, "bob")


@pytest.mark.parametrize(("content", "error"), [(b"\x82\x02\x40", TooNew), (b"?", DecodeError)])
def test_X4_a_psbts_file_that_cannot_be_read_is_never_ignored(net, carol, content, error):
    carol.prepare.pay(5_000, "bob")
    store = net.session.store
    [name] = (f"unfinished/{n}" for n in store.list_names("unfinished") if n.endswith(".psbt"))
    store.write(name, content)
    try:
        with pytest.raises(error):
            carol.pay(5_000, "bob")
    finally:
        store.remove(name)


# ---- coins and tokens


def test_X7_an_unconfirmed_coin_from_a_watch_only_wallet_is_not_trusted(net, carol):
    bob = net.wallet("bob")
    carol.pay(500_000, bob)
    with pytest.raises(InsufficientFunds):
        bob.pay(bob.balance().sats - 100_000, "alice")


def test_X8_tokens_are_at_an_address_that_the_other_program_does_not_have(net, carol, keys):
    programs_script = taproot.output(carol.inner.account.internal_key).script_pubkey
    outputs = psbt_file.read(carol.prepare.swap("POOL", "USD", 1_000).psbt).tx.outputs
    assert programs_script not in {carol.script, *(output.script for output in outputs)}
    with pytest.warns(UserWarning, match="burn"):
        shared = net.import_wallet("shared", keys.descriptor, signer=keys.sign, shared=True)
    assert shared.script == programs_script
    net.faucet(shared, 50_000)
    assert shared.pay(5_000, "bob").txid


def test_X8_tokens_for_the_other_programs_own_address_are_rejected(carol, keys):
    address = descriptors.parse(keys.descriptor, "regtest").address(2)
    assert carol.prepare.pay(5_000, address).psbt
    for wallet in (carol, carol.prepare):
        with rejected("funds_at_risk"):
            wallet.transfer("USD", 5, address)


@pytest.mark.parametrize("index", [1, KNOWN_ADDRESSES - 1, KNOWN_ADDRESSES])
def test_X8_the_check_covers_the_descriptors_further_addresses(carol, keys, index):
    address = descriptors.parse(keys.descriptor, "regtest").address(index)
    with rejected("funds_at_risk") if index < KNOWN_ADDRESSES else nullcontext():
        assert carol.prepare.transfer("USD", 5, address).psbt


def test_the_json_api_answers_with_a_psbt_and_takes_the_signed_one(net, keys):
    body = {"wallet": "carol", "pools": ["POOL"], "give": "USD", "amount": "1000"}
    with Served(net) as served:
        needed = served.post("swap", key="k", status=400, **body)
        assert (needed["error"], needed["rows"][0][1]) == ("SignatureNeeded", "1,000 USD")
        signed = psbt_file.read(keys.sign(needed["psbt"]))
        assert needed["inputs"] == [i for i, each in enumerate(signed.inputs) if each.tap_key_sig]
        sent = served.post("submit", wallet="carol", psbt=keys.sign(needed["psbt"]))
        again = served.post("swap", key="k", **body)
    assert (sent["earlier"], again["earlier"], again["txid"]) == (False, True, sent["txid"])
    assert sent["gets"] == {"USD": "-1000", "GOLD": "996"}


def test_a_command_prints_a_psbt_and_submit_reads_the_signed_file(net, paid, tmp_path, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
    monkeypatch.chdir(tmp_path)
    keys, dave = OutsideWallet("dave"), ("--wallet", "dave")
    (tmp_path / "export.txt").write_text(f"# Receive:\n{keys.descriptor}\n", encoding="utf-16")
    imported = shell.told("wallet", "import", "export.txt", *dave)
    assert shell.told("wallet", "import", keys.descriptor, *dave) == imported
    notes = shell.grail("wallet", "import", "export.txt", *dave).stderr
    assert all(word in notes for word in ("Pay sats", "Sparrow", "--shared"))
    net.faucet(imported["address"], 50_000)
    printed = shell.grail("pay", "5000", "bob", *dave)
    assert (printed.returncode, paid()) == (0, 0)
    assert "5,000 sats" in printed.stderr
    as_json = json.loads(shell.grail("pay", "5000", "bob", *dave, "--json").stdout)
    assert (as_json["complete"], as_json["psbt"]) == (False, printed.stdout.strip())
    (tmp_path / "signed.psbt").write_bytes(base64.b64decode(keys.sign(as_json["psbt"])))
    assert shell.told("submit", "signed.psbt", *dave)["txid"] == as_json["txid"]
    assert paid() == 5_000
