"""A call of several transactions is one pending call: however it is finished, it pays once."""

import json
import signal
import threading
import traceback
import warnings
from contextlib import contextmanager, nullcontext, suppress
from itertools import count
from unittest.mock import patch

import anyio
import pytest
from drivers import shell
from drivers.outside_wallet import OutsideWallet
from drivers.programs import another
from money_campaign import confirm_instead
from scenarios.keeper_world import killed_at
from scenarios.page_world import Served

import grail
from grail import SATS, U64, OwnToken, Token, action
from grail.apps.zkbtc import peg_out_parts
from grail.client.chain import merging
from grail.errors import (
    DecodeError,
    GrailError,
    InsufficientFunds,
    InvalidInput,
    QuorumNotReached,
    Refused,
    Unavailable,
)
from grail.payments import send
from grail.payments.outbox import Outbox
from grail.payments.pending_calls import list_pending_calls
from grail.payments.session import Session
from grail.storage.store import SENT

PART = 2 * 97_968
UNITS = 500_000
"""Three parts, if each takes two of the vault's coins. Alice has enough to pay it twice."""


class Ticket(grail.PooledApp):
    seat: Token = OwnToken()

    def start(self, tx, sats: U64):
        tx.pay_in(SATS, sats)

    @action
    def buy(self, tx, n: U64):
        tx.mint(n, token=self.seat)


class Jar(grail.PooledApp):
    total: U64 = 0

    @action
    def fill(self, tx, sats: U64):
        tx.pay_in(SATS, sats)
        self.total += sats


class SealedTicket(grail.PooledApp):
    seat: Token = OwnToken()

    def start(self, tx, code: grail.Private[U64]):
        tx.require(code > 0, "no code")

    @action
    def buy(self, tx, n: U64):
        tx.mint(n, token=self.seat)


@pytest.fixture(scope="module")
def _net():
    with grail.local(1, 1, proofs=False) as net:
        alice = net.wallet("alice")
        deposits = [alice.deposit(100_000) for _ in range(12)]
        net.mine(6)
        for deposit in deposits:
            alice.peg_in(deposit)
        net.wallet("bob")
        net.mine()
        yield net


@pytest.fixture
def net(_net, monkeypatch):
    monkeypatch.setattr(peg_out_parts, "MAX_VAULT_INPUTS", 2)
    with _net.undo():
        yield _net


@contextmanager
def failing_at(number, fail, method="sign"):
    """Call `fail` in place of the session's `method` for the transaction with this index."""
    real, numbers = getattr(Session, method), count()

    async def fail_once(*arguments):
        return await (fail() if next(numbers) == number else real(*arguments))

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Session, method, fail_once)
        yield


async def lose_quorum():
    raise QuorumNotReached("NoQuorum", "2 of 3 operators signed", replies={})


async def lose_node():
    raise Unavailable("the node is down")


def count_burned(net):
    return 6 * PART - net.wallet("alice").balance(net.zkbtc)


def list_pending(net):
    net.portal.call(net.session.refresh)
    return list_pending_calls(net.session)


def pay_first_part(net, once=None):
    with failing_at(1, lose_quorum), pytest.raises(QuorumNotReached) as caught:
        net.wallet("alice").peg_out(UNITS, "bob", once=once)
    assert count_burned(net) == PART
    return caught.value


def retry_in_python(net):
    another(net).existing("alice").retry()


def retry_in_the_api(net):
    with Served(net) as api:
        for call in api.get("wallets/alice/pending"):
            api.post("retry", wallet="alice", **call["retry"])


@pytest.mark.parametrize(
    ("once", "retry"),
    [(None, None), (None, retry_in_python), (None, retry_in_the_api), ("exit", retry_in_python)],
)
def test_a_peg_out_that_is_killed_at_any_step_burns_its_amount_once(net, once, retry):
    for step in count():
        with net.undo():
            with killed_at(step) as steps, suppress(Unavailable):
                net.wallet("alice").peg_out(UNITS, "bob", once=once)
                break
            if retry is not None:
                if step % 2:  # an interrupted retry must not lose the rest either
                    with failing_at(1, lose_node, "publish"), suppress(Unavailable):
                        net.wallet("alice").retry()
                retry(net)
                assert count_burned(net) in (0, UNITS), step
            if once or retry is None or count_burned(net) == 0:
                another(net).existing("alice").peg_out(UNITS, "bob", once=once)
            assert (count_burned(net), list_pending(net)) == (UNITS, []), step
    assert steps.count("publish") == 3


def test_the_error_of_a_partly_paid_peg_out_has_both_amounts(net):
    error = pay_first_part(net)
    assert error.details == {"paid_units": str(PART), "unsent_units": str(UNITS - PART)}
    assert f"{PART:,}" in str(error)
    assert not any(claim in error.hint for claim in ("no money moved", "pays nothing more"))


def test_a_part_counts_as_paid_if_the_disk_is_full_after_its_broadcast(net):
    full_disk = patch.object(Outbox, "save", side_effect=Unavailable("the disk is full"))
    with full_disk, pytest.raises(Unavailable) as caught:
        net.wallet("alice").peg_out(UNITS)
    assert caught.value.details == {"paid_units": str(PART), "unsent_units": str(UNITS - PART)}
    assert "pays nothing more" not in caught.value.hint


def test_the_hint_keeps_what_must_happen_before_a_retry(net, monkeypatch):
    monkeypatch.setattr(send, "RIVAL_SECONDS", 0)
    alice = net.wallet("alice")
    with failing_at(1, lose_node, "publish"), pytest.raises(Unavailable):
        alice.peg_out(UNITS, once="exit")
    alice.give_up()
    with pytest.raises(Refused) as caught:
        alice.peg_out(UNITS, once="exit")
    assert "Wait for a block" in caught.value.hint
    net.mine()
    alice.retry()
    assert count_burned(net) == UNITS


def test_a_peg_out_whose_cancelled_last_part_confirms_has_a_receipt(net, monkeypatch):
    monkeypatch.setattr(send, "BUSY_SECONDS", 0)
    alice = net.wallet("alice")
    with failing_at(2, lose_node, "publish"), pytest.raises(Unavailable):
        alice.peg_out(UNITS)
    lost_node = patch.object(Session, "publish", side_effect=Unavailable("the node is down"))
    with lost_node as publish, pytest.raises(Unavailable):
        alice.retry()
    net.mine()
    alice.give_up()
    net.mine()
    confirm_instead(net, publish.call_args.args[0], net.height)
    with Served(net) as api:
        [call] = api.get("wallets/alice/pending")
        receipt = api.post("retry", wallet="alice", **call["retry"])
        assert api.get("wallets/alice/pending") == []
    assert (len(receipt["parts"]), receipt["earlier"], count_burned(net)) == (3, True, UNITS)


def test_ctrl_c_does_not_call_a_partly_paid_peg_out_paid(net):
    async def press_ctrl_c():
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)
        await anyio.sleep(30)

    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with failing_at(1, press_ctrl_c), pytest.raises(KeyboardInterrupt) as caught:
            net.wallet("alice").peg_out(UNITS)
    finally:
        signal.signal(signal.SIGINT, previous)
    note = "".join(traceback.format_exception_only(caught.value))
    assert f"{UNITS - PART:,}" in note
    assert "pays nothing more" not in note


def test_after_a_retry_the_same_call_is_a_new_payment_and_the_result_says_so(net, monkeypatch):
    pay_first_part(net)
    with monkeypatch.context() as patches:
        patches.setattr(grail, "connect", lambda *_, **__: nullcontext(net))
        [receipt] = json.loads(shell.grail("retry", "--wallet", "alice", "--json").stdout)
    assert (receipt["units"], len(receipt["parts"]), count_burned(net)) == (UNITS, 3, UNITS)
    assert "new payment" in receipt["notice"]
    assert not net.wallet("alice").retry()
    net.wallet("alice").peg_out(UNITS, "bob")
    assert count_burned(net) == 2 * UNITS


def test_a_repeat_pays_only_the_rest_however_late(net):
    pay_first_part(net)
    alice = net.wallet("alice")
    [part] = alice.earlier("peg-out")  # this closes the first part's own record
    assert f"{UNITS - PART:,}" in part.notice
    net.travel(200)
    another(net).existing("alice").peg_out(UNITS, "bob")
    assert (count_burned(net), list_pending(net)) == (UNITS, [])


@pytest.mark.parametrize(
    ("first_key", "units", "once"),
    [
        (None, UNITS - PART, None),
        ("exit", UNITS - PART, "rest"),
        (None, UNITS, "exit"),
        ("exit", UNITS, None),
    ],
)
def test_a_new_peg_out_may_not_stand_in_for_a_retry(net, first_key, units, once):
    alice = net.wallet("alice")
    with failing_at(1, lose_node, "request"), pytest.raises(Unavailable):
        alice.peg_out(UNITS, "bob", once=first_key)
    with pytest.raises(InvalidInput) as caught:
        alice.peg_out(units, "bob", once=once)
    assert caught.value.error_code == "unfinished_peg_out"
    with net.undo():
        with pytest.raises(InvalidInput) as caught:
            alice.peg_out(units, alice)
        assert caught.value.error_code == "interrupted_call"
        alice.acknowledge(caught.value.details["txid"])
        with pytest.warns(UserWarning, match="cut short"):
            alice.peg_out(units, alice)
    with net.undo():
        [paid_part] = alice.give_up()
        alice.acknowledge(paid_part)
        alice.peg_out(units, "bob", once=once)
        assert count_burned(net) == PART + units
    alice.retry()
    assert count_burned(net) == UNITS


def test_another_call_warns_of_the_open_rest(net):
    pay_first_part(net)
    with pytest.warns(UserWarning, match=f"{UNITS - PART:,}"):
        net.wallet("alice").pay(10_000, "bob")


@pytest.mark.parametrize("once", [None, "exit"])
def test_giving_up_says_what_is_paid_and_sends_no_more(net, once):
    pay_first_part(net, once)
    alice = net.wallet("alice")
    paid, cancellation = alice.give_up()
    assert (f"{PART:,}" in paid.notice, cancellation.earlier) == (True, False)
    net.mine(6)
    [paid_part] = alice.retry()
    assert (paid_part.earlier, count_burned(net), list_pending(net)) == (True, PART, [])
    alice.peg_out(UNITS, "bob", once=once)
    assert count_burned(net) == (UNITS if once else PART + UNITS)


@pytest.mark.parametrize("has_transaction", [False, True])
def test_the_api_lists_and_cancels_a_partly_paid_peg_out_as_one_call(net, has_transaction):
    def get_outcome():
        outcome = api.get("outcome", wallet="alice", key="exit")
        return outcome["state"], int(outcome["paid_units"]), int(outcome["unsent_units"])

    failure = failing_at(1, lose_quorum) if has_transaction else failing_at(1, lose_node, "request")
    with Served(net) as api:
        with failure:
            error = api.post("peg-out", 503, key="exit", wallet="alice", amount=str(UNITS))
        assert "paid" not in error
        [call] = api.get("wallets/alice/pending")
        assert (call["state"], call["key"], call["paid_units"]) == ("pending", "exit", str(PART))
        assert get_outcome() == ("pending", PART, UNITS - PART)
        assert f"{UNITS - PART:,}" in api.http.get(api.url).text
        api.post("card/cancel", 200 if has_transaction else 409, wallet="alice", **call["cancel"])
        assert api.get("wallets/alice/pending") == [call]
        for is_first in (True, False):
            cancelled = api.post("cancel", wallet="alice", **call["cancel"])
            assert bool(cancelled["receipt"]) == (is_first and has_transaction)
            assert f"{PART:,}" in cancelled["already_paid"][0]
        api.post("retry", 409, wallet="alice", **call["retry"])
        net.mine(6)
        assert get_outcome() == ("partly_paid", PART, UNITS - PART)
        receipt = api.post("peg-out", key="exit", wallet="alice", amount=str(UNITS))
        assert get_outcome() == ("paid", UNITS, 0)
    assert (len(receipt["parts"]), f"{UNITS:,}" in receipt["summary"]) == (3, True)
    assert count_burned(net) == UNITS


def test_a_finished_peg_out_with_a_key_keeps_its_whole_amount(net):
    alice = net.wallet("alice")
    alice.peg_out(UNITS, once="exit")
    net.mine(7)
    alice.retry()  # this deletes the records that are no longer needed
    with Served(net) as api:
        assert api.get("outcome", wallet="alice", key="exit")["paid_units"] == str(UNITS)
    [part] = alice.earlier("peg-out", once="exit")
    assert f"{UNITS:,}" in part.notice


def test_an_old_list_does_not_make_a_given_up_peg_out_paid(net):
    with failing_at(1, lose_node, "request"), pytest.raises(Unavailable):
        net.wallet("alice").peg_out(UNITS)
    with Served(net) as api:
        [call] = api.get("wallets/alice/pending")
        api.post("cancel", wallet="alice", **call["cancel"])
        net.mine(7)
        net.wallet("alice").retry()
        api.post("retry", 409, wallet="alice", **call["retry"])
        assert api.post("cancel", wallet="alice", **call["cancel"])["already_paid"]


def test_a_part_that_lost_to_another_peg_out_is_built_again(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    net.mint(net.zkbtc, 60_000, bob)
    net.mine()
    held = alice.balance(net.zkbtc)
    with failing_at(1, lose_quorum), pytest.raises(QuorumNotReached):
        alice.peg_out(UNITS)
    bob.peg_out(60_000)
    net.mine(7)
    alice.retry()
    assert (held - alice.balance(net.zkbtc), list_pending(net)) == (UNITS, [])


def test_an_equal_call_during_a_peg_out_is_a_second_one_with_its_own_rest(net):
    alice = net.wallet("alice")

    async def start_second_call():
        await anyio.to_thread.run_sync(pay_a_part_of_the_second)
        await lose_node()

    def pay_a_part_of_the_second():
        with failing_at(1, lose_quorum), pytest.raises(QuorumNotReached):
            another(net).existing("alice").peg_out(UNITS)

    with failing_at(1, start_second_call, "request"), pytest.raises(Unavailable):
        alice.peg_out(UNITS)
    assert len(list_pending(net)) == 2
    alice.retry()
    assert (count_burned(net), list_pending(net)) == (2 * UNITS, [])


def test_a_keeper_finishes_its_handlers_peg_out(net):
    alice, calls = net.wallet("alice"), count()
    with alice.keep() as keeper:

        @keeper.on_block
        def leave():
            if next(calls) == 0:
                alice.peg_out(UNITS)

        with failing_at(1, lose_node, "publish"):
            net.mine()
        net.mine(2)
    assert (count_burned(net), list_pending(net)) == (UNITS, [])


def test_a_damaged_record_stops_the_repeat(net):
    pay_first_part(net)
    store = net.session.store
    [name] = (name for name in store.list_names(SENT) if name.endswith(".parts"))
    store.write(f"{SENT}/{name}", store.read(f"{SENT}/{name}")[:-9])
    with pytest.raises(DecodeError):
        net.wallet("alice").peg_out(UNITS, "bob")


def test_the_preview_checks_its_fee_limit(net):
    with Served(net) as api:
        body = {"wallet": "alice", "amount": str(UNITS)}
        fee = int(api.post("peg-out/preview", **body)["fee"])
        api.post("peg-out/preview", **body, fee_limit=fee)
        for limit in (fee - 1, -1):
            api.post("peg-out/preview", 400, **body, fee_limit=limit)


# ---- deploys with own tokens, and merges


def count_transactions(net):
    net.portal.call(net.session.refresh)
    return len(net.session.ledger.unconfirmed_txids)


@pytest.mark.parametrize("is_retried", [False, True])
def test_a_deploy_that_is_killed_at_any_step_sends_each_transaction_once(net, is_retried):
    for step in count():
        with net.undo():
            with killed_at(step) as steps, suppress(GrailError):
                net.wallet("alice").deploy(Ticket, sats=50_000, name="T")
                break
            other = another(net)
            alice = other.existing("alice")
            if not (is_retried and alice.retry()):
                alice.deploy(Ticket, sats=50_000, name="T")
            assert (count_transactions(net), list_pending(net)) == (3, []), step
            net.mine()
            assert alice.use(other.app("T").buy(2)).gets["T.seat"] == 2
    assert steps.count("publish") == 3


def test_a_signers_deploy_is_finished_by_a_retry(net):
    keys = OutsideWallet()
    carol = net.import_wallet("carol", keys.descriptor, signer=keys.sign)
    net.faucet(carol, 200_000)
    net.mine()
    with failing_at(1, lose_node, "publish"), pytest.raises(Unavailable):
        carol.deploy(Ticket, sats=50_000, name="T")
    carol.retry()
    assert (count_transactions(net), list_pending(net)) == (3, [])


def test_a_deploys_private_argument_is_not_stored_so_only_its_repeat_finishes_it(net):
    alice, code = net.wallet("alice"), 918_273_645
    with failing_at(1, lose_node, "publish"), pytest.raises(Unavailable):
        alice.deploy(SealedTicket, code=code)
    store = net.session.store
    assert all(str(code).encode() not in store.read(f"{SENT}/{n}") for n in store.list_names(SENT))
    with pytest.raises(InvalidInput):
        alice.retry()
    alice.deploy(SealedTicket, code=code)
    assert (count_transactions(net), list_pending(net)) == (3, [])


def test_a_deploy_starts_again_if_its_first_coin_is_spent(net):
    alice = net.wallet("alice")
    with failing_at(1, lose_node, "publish"), pytest.raises(Unavailable):
        alice.deploy(Ticket, sats=50_000, name="T")
    with warnings.catch_warnings(action="ignore"):
        alice.pay("max", alice)
    alice.retry()
    net.mine()
    assert alice.use(net.app("T").buy(2)).gets["T.seat"] == 2


@pytest.mark.parametrize(
    ("correction", "options"),
    [
        ((Ticket, {"sats": 1_000}), {}),
        ((Ticket, {"sats": 1_000}), {"once": "sale"}),
        ((Jar, {}), {"name": "T"}),
    ],
)
def test_a_retry_does_not_pay_a_deploy_that_was_corrected(net, correction, options):
    alice, (app, arguments) = net.wallet("alice"), correction
    with pytest.raises(InsufficientFunds):
        alice.deploy(Ticket, sats=alice.balance("sats"), **options)
    with pytest.warns(UserWarning, match="replaces"):
        alice.deploy(app, **arguments, **options)
    net.faucet(alice, 100_000)
    assert (alice.retry(), list_pending(net)) == ([], [])


def test_a_deploy_with_another_name_leaves_the_unfinished_one_pending(net):
    alice = net.wallet("alice")
    with failing_at(1, lose_node, "publish"), pytest.raises(Unavailable):
        alice.deploy(Ticket, sats=50_000, name="T")
    with pytest.warns(UserWarning, match="cut short"):
        alice.deploy(Ticket, sats=1_000, name="U")
    alice.retry()
    net.mine()
    assert alice.use(net.app("T").buy(2)).gets["T.seat"] == 2


def test_the_outcome_of_a_payment_ignores_an_unfinished_deploy_with_its_key(net):
    alice = net.wallet("alice")
    with failing_at(1, lose_node, "publish"), pytest.raises(Unavailable):
        alice.deploy(Ticket, sats=50_000, once="job")
    with pytest.warns(UserWarning, match="cut short"):
        receipt = alice.pay(5_000, "bob", once="job")
    with Served(net) as api:
        outcome = api.get("outcome", wallet="alice", key="job")
    assert (outcome["state"], outcome["txid"]) == ("paid", str(receipt.txid))


@pytest.mark.parametrize("once", [None, "tidy"])
@pytest.mark.parametrize("is_retried", [False, True])
def test_an_interrupted_merge_is_finished(net, monkeypatch, once, is_retried):
    monkeypatch.setattr(merging, "MOST_COINS", 4)
    alice = net.wallet("alice")
    with failing_at(1, lose_node, "publish"), pytest.raises(Unavailable) as caught:
        alice.merge(net.zkbtc, once=once)
    assert caught.value.details == {"paid_units": "1", "unsent_units": "2"}
    receipts = alice.retry() if is_retried else alice.merge(net.zkbtc, once=once)
    assert (len(receipts), count_transactions(net), list_pending(net)) == (3, 3, [])
