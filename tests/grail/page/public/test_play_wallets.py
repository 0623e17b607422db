"""Play wallets, their turns, and the faucet's tokens."""

import contextlib
import html
import logging
import threading
import time
from concurrent.futures import ThreadPoolExecutor, wait
from types import SimpleNamespace
from unittest.mock import AsyncMock

import anyio
import play_crowd
import pytest
from harness.waiting import until
from scenarios.public_world import FAUCET_SATS, VisitorClient, deploy_apps

import grail
from grail.bitcoin.network import SIGNET
from grail.errors import ChainFull, InvalidInput, QuorumNotReached, Refused
from grail.node.cluster_limits import MAX_CLUSTER_COUNT
from grail.page.public import limits
from grail.page.public.faucet import VisitorFaucet
from grail.page.public.play_wallets import derive_play_account
from grail.page.public.server import PublicPage
from grail.page.public.session import VisitorSession
from grail.page.public.waiting import TurnQueue, Wait
from grail.payments import steps
from grail.payments.session import Session
from grail.storage.store import WALLETS
from grail.wallet import seed_words
from grail.web.error_texts import ONLY_AUTHOR_MINES

SWAP = {"give": "USD", "pools": ["POOL"], "amount": "100 USD"}
BORROW = {"arguments": {"collateral": "1 GOLD", "amount": "800 USD"}}
OPTIONS = {
    "play_wallets": True,
    "faucet": FAUCET_SATS,
    "faucet_tokens": ["1000 USD", "1 GOLD"],
    "faucet_wallet": "alice",
}
FUNDS = {"sats": FAUCET_SATS, "USD": 100_000, "GOLD": 10_000}


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False) as net:
        deploy_apps(net, confirm=net.mine)
        yield net


@pytest.fixture
def threads():
    with ThreadPoolExecutor(40) as threads:
        yield threads


@pytest.fixture
def open_page(net, threads):  # noqa: ARG001 -- closing the pages first ends the threads' calls
    net.mine()
    with contextlib.ExitStack() as pages:
        yield lambda **options: pages.enter_context(
            contextlib.closing(PublicPage(lambda: net, **OPTIONS | options))
        )


@pytest.fixture
def page(open_page):
    return open_page()


def arrive(page):
    """Return a visitor with the faucet's coins, which are unconfirmed."""
    visitor = VisitorClient(page).play()
    visitor.post("faucet")
    return visitor


def is_waiting(visitor, text=ONLY_AUTHOR_MINES):
    return any(text in notice for notice in visitor.get("waiting"))


def wait_until_stalled(visitors, calls):
    """Return when each call has ended or waits for a block."""
    for visitor, call in zip(visitors, calls, strict=True):
        while wait([call], 0.2).not_done and not is_waiting(visitor):
            pass


def delay_next_proof(monkeypatch):
    """Return the event that the proof sets, and the one for which it then waits."""
    started, may_finish = threading.Event(), threading.Event()
    prove = steps.prove_transaction

    async def prove_first_slowly(*args, **kwargs):
        if not started.is_set():
            started.set()
            await anyio.to_thread.run_sync(may_finish.wait, 120)
        return await prove(*args, **kwargs)

    monkeypatch.setattr(steps, "prove_transaction", prove_first_slowly)
    return started, may_finish


def refuse_until_next_block(net, monkeypatch):
    """Let the node refuse transactions, as if others had filled the cluster during the proof."""
    height = net.height
    publish = Session.publish

    async def publish_after_block(session, tx):
        if await session.node.getblockcount() == height:
            raise ChainFull("full")
        await publish(session, tx)

    monkeypatch.setattr(Session, "publish", publish_after_block)


# ---- the key


def test_V8_play_wallets_are_off_by_default(net):
    with contextlib.closing(PublicPage(lambda: net)) as page:
        visitor = VisitorClient(page)
        visitor.post("play", 404, secret="0" * 64)
        assert "play wallet" not in visitor.http.get("apps").text


def test_V8_play_wallets_need_regtest():
    author = SimpleNamespace(session=SimpleNamespace(network=SimpleNamespace(chain=SIGNET)))
    with pytest.raises(InvalidInput, match="regtest"):
        PublicPage(lambda: author, play_wallets=True)


def test_V8_the_route_takes_no_seed_words_and_quotes_no_secret(page, caplog):
    caplog.set_level(logging.DEBUG)
    visitor = VisitorClient(page)
    words = seed_words.generate_mnemonic()
    for name, text in (("secret", words), ("words", words), ("secret", "ab" * 31)):
        assert text not in str(visitor.post("play", 400, **{name: text}))
    assert not visitor.http.cookies
    answer = visitor.post("play")
    assert visitor.play(answer["secret"]).address == answer["address"]
    assert visitor.secret not in caplog.text + visitor.http.get("wallets/my-wallet").text


def test_a_secret_keeps_its_address_in_later_versions():
    assert (
        derive_play_account("01" * 32).address
        == "bcrt1pl6pn8t76uqy6qfk0j8ssnuwkjflkag8uuu8570y335rgjd8ukmqqkuu4c5"
    )


def test_V8_a_wallet_and_its_payments_survive_a_restart_without_a_stored_key(net, page, open_page):
    visitor = arrive(page)
    net.mine()
    txid = visitor.send("swap", "key", **SWAP)["txid"]
    holdings = visitor.read_holdings()
    assert not any(store.list_names(WALLETS) for store in net.session.visitor_stores.values())
    page.close()
    returned = VisitorClient(open_page(faucet=2 * FAUCET_SATS, faucet_tokens=["7 USD"])).play(
        visitor.secret
    )
    assert returned.post("faucet")["earlier"]
    assert returned.send("swap", "key", **SWAP)["txid"] == txid
    assert returned.read_holdings() == holdings


# ---- turns and blocks


def test_V9_thirty_swaps_within_one_block_all_pay(net, page, threads):
    visitors = [VisitorClient(page, timeout=600).play() for _ in range(33)]
    height = net.height
    payments = [threads.submit(visitor.post, "faucet") for visitor in visitors]
    until(lambda: sum(payment.done() for payment in payments) >= 31, seconds=600)
    until(lambda: any(map(is_waiting, visitors)))  # the faucet's cluster is full
    assert net.height == height
    net.mine()
    assert not any(payment.result()["warnings"] for payment in payments)
    net.mine()

    traders = visitors[:30]
    swaps = [threads.submit(trader.send, "swap", "key", **SWAP) for trader in traders]
    wait_until_stalled(traders, swaps)
    assert not all(swap.done() for swap in swaps)
    visitors[-1].send("apps/LOANS/use/borrow", **BORROW)
    net.mine()
    for trader, swap in zip(traders, swaps, strict=True):
        gold = FUNDS["GOLD"] + int(swap.result()["gets"]["GOLD"])
        holdings = trader.read_holdings()
        assert (holdings["USD"], holdings["GOLD"]) == (90_000, gold)


def test_V9_a_waiting_call_pays_once_however_it_is_repeated(net, page, threads):
    visitor = arrive(page)
    first = threads.submit(visitor.send, "swap", "key", **SWAP)
    wait_until_stalled([visitor], [first])
    new_tab = VisitorClient(page).play(visitor.secret)
    assert new_tab.get("wallets/my-wallet/progress", key="key")["step"] == "wait for a block"
    new_tab.send("swap", "another key", 503, **SWAP)
    repeat = threads.submit(new_tab.send, "swap", "key", **SWAP)
    until(lambda: is_waiting(visitor, "repeat"))
    net.mine()
    assert first.result()["txid"] == repeat.result()["txid"]
    assert visitor.read_holdings()["USD"] == 90_000


def test_V9_a_call_keeps_its_first_limit_while_its_coins_are_unconfirmed(net, page, threads):
    bob = net.wallet("bob")
    net.wallet("alice").transfer("USD", "15000 USD", bob)
    net.mine()
    visitor = arrive(page)
    swap = threads.submit(visitor.send, "swap", "key", 409, **SWAP)
    wait_until_stalled([visitor], [swap])
    bob.swap("POOL", "USD", "15000 USD")
    net.mine()
    assert swap.result()["error"] == "LimitMissed"
    assert visitor.read_holdings() == FUNDS


def test_V9_a_queued_repeat_shares_the_missed_limit_of_its_first_request(net, page, threads):
    bob = net.wallet("bob")
    net.wallet("alice").transfer("USD", "15000 USD", bob)
    net.mine()
    visitor = arrive(page)
    first = threads.submit(visitor.send, "swap", "key", 409, **SWAP)
    wait_until_stalled([visitor], [first])
    repeat = threads.submit(visitor.send, "swap", "key", 409, **SWAP)
    until(lambda: is_waiting(visitor, "repeat"))
    bob.swap("POOL", "USD", "15000 USD")
    net.mine()
    assert first.result()["error"] == "LimitMissed"
    assert repeat.result() == first.result()
    assert visitor.read_holdings() == FUNDS
    assert not visitor.send("swap", "key", **SWAP)["earlier"]  # the visitor has been told


def test_a_preview_and_max_count_the_coins_that_the_call_waits_for(net, page, threads):
    visitor = arrive(page)
    arguments = {"collateral": "max", "amount": "800 USD"}
    preview = visitor.send("apps/LOANS/preview/borrow", arguments=arguments)
    loan = threads.submit(
        visitor.send, "apps/LOANS/use/borrow", arguments=arguments, preview=preview["id"]
    )
    wait_until_stalled([visitor], [loan])
    net.mine(10)  # the preview's signed price is too old by then
    assert loan.result()["gets"]["GOLD"] == "-10000"


def test_max_waits_for_unconfirmed_tokens_and_takes_no_later_ones(net, page, threads):
    visitor = arrive(page)
    swap = threads.submit(visitor.send, "swap", **{**SWAP, "amount": "max"})
    wait_until_stalled([visitor], [swap])
    net.wallet("alice").transfer("USD", "5 USD", visitor.address)
    net.mine()
    assert swap.result()["gets"]["USD"] == "-100000"


def test_a_call_that_no_block_can_fund_fails_at_once(page):
    answer = arrive(page).send("swap", status=400, **{**SWAP, "amount": "1001 USD"})
    assert answer["error"] == "InsufficientFunds"


def test_V9_a_wait_ends_with_its_server(net, page, open_page, threads):
    visitor = arrive(page)
    swap = threads.submit(visitor.send, "swap", "key", 503, **SWAP)
    wait_until_stalled([visitor], [swap])
    page.close()
    net.mine()
    returned = VisitorClient(open_page()).play(visitor.secret)
    assert not returned.send("swap", "key", **SWAP)["earlier"]
    assert returned.read_holdings()["USD"] == 90_000


def test_V9_a_slow_call_holds_up_only_its_app_until_a_timeout(net, page, threads, monkeypatch):
    slow, queued = arrive(page), arrive(page)
    net.mine()
    started, may_finish = delay_next_proof(monkeypatch)
    first = threads.submit(slow.send, "swap", **SWAP)
    try:
        assert started.wait(60)
        second = threads.submit(queued.send, "swap", status=503, **SWAP)
        until(lambda: is_waiting(queued, "its turn"))
        queued.send("apps/LOANS/use/borrow", **BORROW)
        monkeypatch.setattr(limits, "WAIT_SECONDS", 0)
        assert second.result()["error"] == "Unavailable"
    finally:
        may_finish.set()
    assert first.result()["txid"]
    assert queued.read_holdings()["USD"] == 180_000


def test_V9_a_call_of_two_apps_holds_neither_while_it_waits():
    queue = TurnQueue()
    order = []

    async def take_turn(apps, started):
        async with queue.hold(apps, Wait("", threading.Event(), time.monotonic() + started)):
            order.append(apps)

    async def run():
        async with anyio.create_task_group() as tasks, queue.hold("a", Wait("", threading.Event())):
            for apps, started in (("a", 200), ("ab", 100), ("b", 300)):
                tasks.start_soon(take_turn, apps, started)
            await anyio.wait_all_tasks_blocked()

    anyio.run(run)
    assert order == ["b", "ab", "a"]


def test_V9_a_first_call_that_outlives_its_server_pays_once(
    net, page, open_page, threads, monkeypatch
):
    visitor = arrive(page)
    net.mine()
    started, may_finish = delay_next_proof(monkeypatch)
    threads.submit(visitor.send, "swap", "key", **SWAP)
    try:
        assert started.wait(60)
        page.close()
        returned = VisitorClient(open_page()).play(visitor.secret)
        assert returned.get("outcome", key="key", wallet="my-wallet")["state"] == "running"
    finally:
        may_finish.set()
    assert returned.send("swap", "key", **SWAP)["earlier"]
    assert returned.read_holdings()["USD"] == 90_000


def test_V9_a_call_of_two_apps_gets_a_turn_though_one_is_always_busy():
    queue = TurnQueue()
    order = []

    async def take_turn(apps, started, may_finish):
        async with queue.hold(apps, Wait("", threading.Event(), time.monotonic() + started)):
            order.append(apps)
            await may_finish.wait()

    async def run():
        events = [anyio.Event() for _ in range(5)]
        async with anyio.create_task_group() as tasks:
            for index, apps in enumerate(("a", "ab", "b", "a", "b")):
                tasks.start_soon(take_turn, apps, 100 * index, events[index])
            for event in events:
                await anyio.wait_all_tasks_blocked()
                event.set()

    anyio.run(run)
    assert order[:3] == ["a", "b", "ab"]


def test_a_payment_that_waited_for_room_in_the_mempool_is_no_repeat(
    net, page, threads, monkeypatch
):
    visitor = arrive(page)
    with monkeypatch.context() as patches:
        patches.setattr(steps, "broadcast_transaction", AsyncMock(side_effect=ChainFull("full")))
        payment = threads.submit(visitor.send, "pay", "key", amount="5000", to=visitor.address)
        wait_until_stalled([visitor], [payment])
    net.mine()
    assert not payment.result()["earlier"]


def test_V9_swaps_wait_unsigned_while_payments_fill_the_pools_cluster(net, page, threads):
    filler, *traders = (arrive(page) for _ in range(3))
    net.mine()
    filler.send("swap", **SWAP)
    for _ in range(MAX_CLUSTER_COUNT - 2):  # the last place is for a fee bump
        filler.send("pay", amount="900000", to=filler.address)
    swaps = [threads.submit(trader.send, "swap", "key", **SWAP) for trader in traders]
    until(
        lambda: (
            all(is_waiting(trader, "swap” waits") for trader in traders)
            or any(swap.done() for swap in swaps)
        )
    )
    assert not any(trader.get("wallets/my-wallet/pending") for trader in traders)
    wait_until_stalled(traders, swaps)
    net.mine()
    assert [swap.result()["gets"]["USD"] for swap in swaps] == ["-10000"] * 2


def test_V9_a_signed_swap_keeps_its_turn_until_the_node_has_it(net, page, threads, monkeypatch):
    first, second = arrive(page), arrive(page)
    net.mine()
    refuse_until_next_block(net, monkeypatch)
    signed = threads.submit(first.send, "swap", **SWAP)
    wait_until_stalled([first], [signed])
    queued = threads.submit(second.send, "swap", **SWAP)
    until(lambda: is_waiting(second, "its turn"))
    net.mine()
    assert signed.result()["gets"]["USD"] == queued.result()["gets"]["USD"] == "-10000"


def test_V9_a_call_waits_for_a_rival_that_only_operators_have(net, page, threads, monkeypatch):
    visitor = arrive(page)
    net.mine()
    with monkeypatch.context() as patches:
        patches.setattr(Session, "sign", AsyncMock(side_effect=Refused("OutpointTaken", "taken")))
        swap = threads.submit(visitor.send, "swap", **SWAP)
        wait_until_stalled([visitor], [swap])
    net.wallet("alice").swap("POOL", "USD", "1 USD")
    net.mine()
    assert not swap.result()["earlier"]
    assert visitor.read_holdings()["USD"] == 90_000


def test_V9_no_other_call_cancels_a_payment_that_waits_for_room(net, page, threads, monkeypatch):
    visitor, shop = arrive(page), VisitorClient(page).play()
    net.mine()
    refuse_until_next_block(net, monkeypatch)
    payment = threads.submit(visitor.send, "pay", "a", amount="100000", to=shop.address)
    wait_until_stalled([visitor], [payment])
    deposit = threads.submit(visitor.send, "deposit", "b", sats="50000")
    until(lambda: deposit.done() or is_waiting(visitor, "“deposit” waits for a block"))
    pending = visitor.get("wallets/my-wallet/pending")
    net.mine()
    assert not payment.result()["warnings"] + deposit.result()["warnings"]
    assert [(call["key"], call["state"]) for call in pending] == [("a", "running")]
    assert shop.read_holdings()["sats"] == 100_000


def test_V9_a_waiting_call_that_was_cancelled_does_not_pay(net, page, threads, monkeypatch):
    visitor = arrive(page)
    net.mine()
    with monkeypatch.context() as patches:  # operators find the cluster full
        patches.setattr(steps, "sign_transaction", AsyncMock(side_effect=ChainFull("full")))
        swap = threads.submit(visitor.send, "swap", "key", 409, **SWAP)
        wait_until_stalled([visitor], [swap])
    visitor.send("give-up")
    net.mine()
    assert swap.result()["error"] == "Superseded"
    assert visitor.read_holdings()["USD"] == FUNDS["USD"]


def test_an_error_page_names_no_python_call(page, monkeypatch):
    error = InvalidInput("no app", hint="ask its author; or upload it by net.app(id, Class)")
    monkeypatch.setattr(VisitorSession, "refresh", AsyncMock(side_effect=error))
    text = VisitorClient(page).http.get("apps").text
    assert "ask its author" in text
    assert "net.app" not in text


def test_a_visitor_is_told_that_only_the_author_mines(page, monkeypatch):
    monkeypatch.setattr(limits, "WAIT_SECONDS", 0)
    visitor = arrive(page)
    assert ONLY_AUTHOR_MINES in visitor.send("swap", status=503, **SWAP)["hint"]
    visitor.send("deposit", sats="200000")
    assert ONLY_AUTHOR_MINES in html.unescape(visitor.http.get("wallets/my-wallet").text)
    outsider = VisitorClient(page).connect()
    outsider.post("faucet")
    assert ONLY_AUTHOR_MINES in outsider.send("swap", status=400, **SWAP)["hint"]


def test_a_small_crowd_swaps_and_borrows():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        play_crowd.deploy_apps(net)
        page = net.public_page(**OPTIONS | {"faucet_tokens": play_crowd.FAUCET_TOKENS})
        crowd = play_crowd.run_crowd(net, page, size=4, borrowers=2, has_live_views=False)
    assert [len(member.receipts) for member in crowd] == [5, 5, 2, 2]


# ---- the faucet


def test_V6_with_automine_the_faucet_mines_one_block_for_a_visitor():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        net.mint(net.zkbtc, "0.02 BTC", alice)
        alice.issue(150, "USD")
        tokens = {"faucet_tokens": ["100 USD", "0.01 BTC"], "faucet_wallet": alice}
        page = net.public_page(**OPTIONS | tokens)
        assert net.public_page(**OPTIONS | tokens) is page
        height = net.height
        first = arrive(page)
        assert first.read_holdings() == {"sats": FAUCET_SATS, "USD": 100, "zkBTC": 1_000_000}
        assert (net.height, len(net.session.ledger.unconfirmed_txids)) == (height + 1, 0)

        second = arrive(page)
        [warning] = second.post("faucet")["warnings"]
        assert "USD" in warning
        assert net.height == height + 2
        first.send("pay", token="USD", amount="50", to=alice.address)
        refill = second.post("faucet")
        assert (refill["warnings"], refill["earlier"], refill["gets"]) == (
            [],
            False,
            {"USD": "100"},
        )
        assert second.post("faucet")["earlier"]
        assert second.read_holdings() == {"sats": FAUCET_SATS, "USD": 100, "zkBTC": 1_000_000}


def test_V6_the_faucet_cancels_no_pending_call_of_the_author(net, open_page):
    carol = net.wallet("carol")
    net.wallet("alice").transfer("USD", "5000 USD", carol)
    net.mine()
    visitor = VisitorClient(open_page(faucet_wallet="carol", faucet_tokens=["10 USD"])).play()
    net.network.kill("operator-01/host")
    try:
        with pytest.raises(QuorumNotReached):
            carol.swap("POOL", "USD", "100 USD")
    finally:
        net.network.restart("operator-01")
    assert visitor.post("faucet")["warnings"]
    assert len(carol.retry()) == 1
    visitor.post("faucet")
    assert visitor.read_holdings() == {"sats": FAUCET_SATS, "USD": 1_000}


@pytest.mark.parametrize(
    ("offer", "has_newcomer", "tokens"),
    [
        ("500 USD", False, {"USD": 100_000}),
        ("500 USD", True, {"USD": 50_000}),
        ("2 GOLD", False, {"GOLD": 20_000}),
    ],
)
@pytest.mark.filterwarnings("ignore:a call was cut short")
def test_V6_an_unsent_transfer_locks_nobody_out_after_a_restart_with_another_offer(
    net, open_page, monkeypatch, *, offer, has_newcomer, tokens
):
    donor = net.wallet(f"donor-{tokens.get('USD', 0)}")
    net.wallet("alice").transfer("USD", "5000 USD", donor)
    net.wallet("alice").transfer("GOLD", "5 GOLD", donor)
    net.mine()
    page = open_page(faucet_wallet=donor.name)
    visitor = VisitorClient(page).play()
    with monkeypatch.context() as patches:
        patches.setattr(limits, "WAIT_SECONDS", 0)
        patches.setattr(Session, "publish", AsyncMock(side_effect=ChainFull("full")))
        visitor.post("faucet", 503)
    page.close()
    page = open_page(faucet_wallet=donor.name, faucet_tokens=[offer])
    if has_newcomer:  # whose transfer takes the coins of the unsent one
        arrive(page)
    returned = VisitorClient(page).play(visitor.secret)
    assert not returned.post("faucet")["warnings"]
    net.mine()
    assert returned.read_holdings() == {"sats": FAUCET_SATS, **tokens}


def test_a_token_that_cannot_be_paid_does_not_withhold_the_sats(page, monkeypatch):
    monkeypatch.setattr(
        VisitorFaucet, "_transfer", AsyncMock(side_effect=InvalidInput("fee too high"))
    )
    visitor = VisitorClient(page).play()
    assert len(visitor.post("faucet")["warnings"]) == len(OPTIONS["faucet_tokens"])
    assert visitor.read_holdings() == {"sats": FAUCET_SATS}


def test_a_revert_undoes_visitors_calls_and_the_faucets_payments(net, page):
    early = arrive(page)
    net.mine()
    early.send("swap", "kept", **SWAP)
    with net.undo():
        early.send("swap", "undone", **SWAP)
        late_visitors = arrive(page), VisitorClient(page).connect()
    assert early.send("swap", "kept", **SWAP)["earlier"]
    assert early.read_holdings()["USD"] == 90_000
    for visitor in late_visitors:
        visitor.post("faucet")
        assert visitor.read_holdings() == FUNDS


def test_the_faucets_receipt_lists_the_tokens_too(page):
    texts = [text for _, text in VisitorClient(page).play().post("faucet")["rows"]]
    assert any("1,000.00 USD" in text and "1.00 GOLD" in text for text in texts)


def test_a_second_request_to_the_faucet_says_why_it_pays_nothing(page):
    visitor = VisitorClient(page).play()
    assert dict(visitor.post("faucet")["sats_rows"])["sats balance"] == f"+{FAUCET_SATS:,} sats"
    repeat = visitor.post("faucet")
    assert repeat["sats_rows"] == [["sats balance", "unchanged"]]
    assert "only once" in dict(repeat["rows"])["paid now"]


def test_the_faucets_receipt_does_not_add_the_fee_to_the_sats(page):
    assert VisitorClient(page).play().post("faucet")["gets"] == {"sats": str(FAUCET_SATS)}


@pytest.mark.parametrize(
    "options",
    [
        {"faucet": 0},
        {"faucet_wallet": None},
        {"faucet_wallet": "nobody"},
        {"faucet_wallet": 5},
        {"faucet_wallet": "olga"},
        {"faucet_tokens": []},
        {"faucet_tokens": 100},
        {"faucet_tokens": {"USD": 100}},
        {"faucet_tokens": "0 USD"},
        {"faucet_tokens": ["100 units"]},
        {"faucet_tokens": ["1 EUR"]},
        {"faucet_tokens": ["1 USD", "2 USD"]},
    ],
    ids=str,
)
def test_a_faucet_that_cannot_work_is_rejected_at_the_start(net, options):
    with pytest.raises(InvalidInput):
        net.public_page(**OPTIONS | options)
