"""What a visitor of a public web UI can and cannot do."""

import contextlib
import re
import shutil
import socket
import threading
from concurrent.futures import ThreadPoolExecutor

import anyio
import httpx
import pytest
from browsers.wallet_stand_ins import VisitorKey
from scenarios.public_world import FAUCET_SATS, VisitorClient, deploy_apps
from typer.testing import CliRunner

import grail
from grail.client.chain.find_app import find_app
from grail.client.chain.metrics.chain_state import find_program
from grail.client.prices.records import make_file_name
from grail.client.prices.sharing import AppSharer
from grail.commands.join import verbs
from grail.errors import InvalidInput, Unavailable
from grail.page.api.routes import ROUTES
from grail.page.public import limits
from grail.page.public.routes import PUBLIC_ROUTES
from grail.page.public.server import PublicPage
from grail.page.public.session import VisitorSession
from grail.page.public.sign_in import Challenges
from grail.page.public.store import VisitorStore
from grail.page.public.visitors import Visitor, Visitors
from grail.payments import preparing, steps
from grail.storage.store import FAUCET, MemoryStore
from grail.wallet.account import WatchOnlyAccount
from grail.web.api import MOST_SENT

SWAP = {"give": "USD", "pools": ["POOL"], "amount": "100 USD"}
BORROW = {"arguments": {"collateral": "1 GOLD", "amount": "800 USD"}}


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        deploy_apps(net)
        yield net


@pytest.fixture
def open_page(net):
    with contextlib.ExitStack() as pages:
        yield lambda **options: pages.enter_context(
            contextlib.closing(PublicPage(lambda: net, **options))
        )


@pytest.fixture
def page(open_page):
    return open_page(faucet=FAUCET_SATS)


@pytest.fixture
def new_visitor(net, page):
    """Connects a new key that has sats and 1,000 USD."""

    def connect():
        visitor = VisitorClient(page).connect()
        visitor.post("faucet")
        net.wallet("alice").transfer("USD", "1000 USD", visitor.address)
        return visitor

    return connect


def make_account(net, key=None):
    descriptor = (key or VisitorKey()).descriptor
    return WatchOnlyAccount.from_descriptor("my-wallet", descriptor, net.session.network.chain)


# ---- the author


def test_V1_a_visitor_cannot_use_or_see_the_authors_wallets(new_visitor):
    visitor = new_visitor()
    for name in ("alice", "olga", "faucet", "../faucet"):
        visitor.post("pay", 404, wallet=name, to=visitor.address, amount="1000")
    visitor.get("wallets/alice", 404)
    txid = visitor.post("faucet")["txid"]
    for path in ("apps/POOL", "apps/LOANS", "apps/USD", "chain", f"transactions/{txid}"):
        response = visitor.http.get(path)
        assert response.status_code == 200
        assert not re.search("alice|olga|Mine a block|Skip days|steal|traces/", response.text), path


def test_V1_a_visitor_has_none_of_the_authors_controls(net, new_visitor):
    visitor = new_visitor()
    closed_paths = {route.path for route in ROUTES} - {route.path for route in PUBLIC_ROUTES}
    controls = {"mine", "wallets", "apps/{app}/price", "apps/{app}/steal", "zones/{zone}/stop"}
    assert closed_paths >= controls | {"operators/{operator}/stop"}
    height = net.height
    for path in closed_paths:
        visitor.post(
            path.format(app="LOANS", zone="a", operator="operator-01", wallet="alice"), 404
        )
    for path in ("backup", "restore", "class/mining", "operators", "class"):
        assert visitor.http.post(path).status_code == visitor.http.get(path).status_code == 404
    assert net.height == height


def test_V1_a_visitors_store_has_no_key_of_the_author_and_changes_no_file(net):
    author = net.session.store
    store = VisitorStore(author)
    for name in ("wallets/alice.json", FAUCET, make_file_name(net.app("LOANS").contract)):
        assert author.read(name) is not None
        assert store.read(name) is None
    labels = author.read("labels.json")
    store.write("labels.json", b"{}")
    assert store.read("labels.json") == author.read("labels.json") == labels


def test_V1_a_metric_does_not_name_owners_as_the_author_does(net):
    author = net.session.known_apps
    assert net.app("LOANS").metrics() is not None
    program = author.metric_programs[net.app("LOANS").contract]
    sharer = AppSharer(net.session.store, net.session.network)
    session = VisitorSession(net.session, VisitorStore(net.session.store), sharer)
    app = net.portal.call(find_app, session, net.app("LOANS").contract)
    assert find_program(app) not in (program, None)


def test_a_visitor_borrows_at_the_authors_present_price(net, new_visitor):
    visitor = new_visitor()
    net.wallet("alice").transfer("GOLD", "1 GOLD", visitor.address)
    net.wallet("olga").set_price(net.app("LOANS"), "1500 USD per GOLD")
    rejection = visitor.post("apps/LOANS/use/borrow", 409, wallet="my-wallet", **BORROW)
    assert "too little collateral" in rejection["message"]
    net.wallet("olga").set_price(net.app("LOANS"), "2000 USD per GOLD")
    visitor.submit(visitor.prepare("apps/LOANS/use/borrow", **BORROW))
    assert visitor.read_holdings()["USD"] == 180_000


def test_a_visitor_borrows_the_max_and_has_a_limit_of_searches(net, new_visitor, monkeypatch):
    monkeypatch.setattr(limits, "VISITOR_SEARCH_RATE", (0, 1))
    visitor = new_visitor()
    net.wallet("alice").transfer("GOLD", "1 GOLD", visitor.address)
    borrow = {"arguments": {**BORROW["arguments"], "amount": "max"}}
    preview = visitor.post("apps/LOANS/preview/borrow", wallet="my-wallet", **borrow)
    for route in ("max", "preview", "use"):
        visitor.post(f"apps/LOANS/{route}/borrow", 503, wallet="my-wallet", **borrow)
    too_much = {**BORROW["arguments"], "amount": "99_000 USD"}
    assert "max" not in visitor.post(
        "apps/LOANS/preview/borrow", 409, wallet="my-wallet", arguments=too_much
    )
    visitor.submit(visitor.prepare("apps/LOANS/use/borrow", preview=preview["id"], **borrow))
    assert visitor.read_holdings()["USD"] == 100_000 + int(preview["max"]["amount"])


def test_a_visitor_sees_a_token_that_the_author_issues_later(net, new_visitor):
    visitor = new_visitor()
    net.wallet("alice").issue("5 LATE", "LATE", decimals=3)
    net.wallet("alice").transfer("LATE", "1.125 LATE", visitor.address)
    assert "1.125 LATE" in [each["text"] for each in visitor.get("wallets/my-wallet")["tokens"]]


def test_a_visitor_pegs_in_and_out(net, new_visitor):
    visitor = new_visitor()
    txid = visitor.submit(visitor.prepare("deposit", sats="200000"))["txid"]
    net.mine(net.session.network.k)
    visitor.post("peg-in", wallet="my-wallet", deposit=f"{txid}:0")
    minted = visitor.read_holdings()["zkBTC"]
    net.mine()
    visitor.submit(visitor.prepare("peg-out", sats=str(minted), to=visitor.key.address))
    assert minted > 150_000
    assert "zkBTC" not in visitor.read_holdings()


# ---- connecting


def test_V2_a_public_key_or_descriptor_does_not_connect(page):
    victim, stranger = VisitorKey(), VisitorClient(page)
    for descriptor in (victim.descriptor, victim.public_key.hex()):
        issued = stranger.post("challenge", descriptor=descriptor)
        answers = (
            {},
            {"psbt": issued["psbt"]},
            {"signature": stranger.key.sign_message(issued["message"])},
            {"signature": victim.sign_message("another message")},
            {"signature": "AA=="},
            {"signature": "not base64 ü"},
            {"psbt": stranger.answer_challenge()["psbt"]},
        )
        for answer in answers:
            stranger.post(
                "connect", 400, descriptor=descriptor, challenge=issued["challenge"], **answer
            )
    assert not stranger.http.cookies
    assert stranger.get("wallets/my-wallet", 400)["error"] == "NotConnected"
    assert stranger.post("swap", 400, wallet="my-wallet", **SWAP)["error"] == "NotConnected"


def test_V2_an_answer_connects_once_and_only_to_its_server(page, open_page):
    visitor = VisitorClient(page)
    answer = visitor.answer_challenge()
    VisitorClient(open_page()).post("connect", 400, **answer)
    visitor.post("connect", **answer)
    VisitorClient(page).post("connect", 400, **answer)


def test_V2_a_challenge_names_its_site_expires_and_cannot_be_forged(net):
    now = [1_000.0]
    key = VisitorKey()
    account = make_account(net, key)
    challenges = Challenges("https://app.example.org", lambda: now[0])

    def answer(challenge, signed_for=challenges):
        signature = key.sign_message(signed_for.make_message(challenge, account).text)
        challenges.verify(challenge, account, signature=signature, psbt="")

    first, second = challenges.issue(), challenges.issue()
    with pytest.raises(InvalidInput):
        answer(first, signed_for=Challenges("https://other.example.org"))
    with pytest.raises(InvalidInput):
        answer(f"9{first}")
    answer(first)
    now[0] += limits.CHALLENGE_SECONDS
    with pytest.raises(InvalidInput):
        answer(second)


def test_a_wrong_descriptor_gets_an_example_of_a_right_one(page):
    assert "tr([" in VisitorClient(page).post("challenge", 400, descriptor="bcrt1qxyz")["hint"]


def test_V2_a_cookie_is_worthless_after_disconnecting(page):
    visitor = VisitorClient(page).connect()
    copy = VisitorClient(page, cookies=dict(visitor.http.cookies))
    assert copy.get("wallets/my-wallet")["address"] == visitor.address
    visitor.post("disconnect")
    copy.get("wallets/my-wallet", 400)


def test_V3_a_visitor_cannot_replace_submit_or_see_the_call_of_another(new_visitor):
    victim, stranger = new_visitor(), new_visitor()
    needed = victim.prepare("swap", "same-key", **SWAP)
    own = stranger.prepare("swap", "same-key", **{**SWAP, "amount": "7 USD"})
    assert own["psbt"] != needed["psbt"]
    stranger.post("submit", 400, wallet="my-wallet", psbt=victim.key.sign_psbt(needed["psbt"]))
    stranger.post("swap", 404, wallet=victim.address, **SWAP)
    victim.submit(needed)
    assert victim.get("outcome", wallet="my-wallet", key="same-key")["state"] == "paid"
    assert stranger.get("outcome", wallet="my-wallet", key="same-key")["state"] == "unpaid"
    assert (victim.read_holdings()["USD"], stranger.read_holdings()["USD"]) == (90_000, 100_000)


def test_V3_only_its_visitor_sees_and_finishes_a_pending_call(net, page, new_visitor):
    victim, stranger = new_visitor(), new_visitor()
    needed = victim.prepare("swap", "key", **SWAP)
    net.network.kill("operator-01/host")
    try:
        victim.submit(needed, 503)
    finally:
        net.network.restart("operator-01")
    [call] = victim.get("wallets/my-wallet/pending")
    assert stranger.get("wallets/my-wallet/pending") == []
    assert call["txid"] not in stranger.http.get("apps").text
    for path in ("retry", "cancel"):
        response = stranger.http.post(
            f"api/{path}", json={"wallet": "my-wallet", "txid": call["txid"]}
        )
        assert response.is_client_error
        assert "psbt" not in response.json()
    new_browser = VisitorClient(page, victim.key).connect()
    assert call["txid"] in new_browser.http.get("apps").text
    new_browser.post("retry", wallet="my-wallet", txid=call["txid"])
    assert victim.read_holdings()["USD"] == 90_000


def test_a_new_browser_finishes_the_call_that_the_old_one_prepared(page, new_visitor):
    old_browser = new_visitor()
    needed = old_browser.prepare("swap", "once", **SWAP)
    new_browser = VisitorClient(page, old_browser.key).connect()
    txid = new_browser.submit(needed)["txid"]
    assert old_browser.post("swap", key="once", wallet="my-wallet", **SWAP)["txid"] == txid
    assert new_browser.read_holdings()["USD"] == 90_000


def test_X4_a_reopened_page_knows_a_visitors_keys_and_psbts(page, open_page, new_visitor):
    visitor = new_visitor()
    payment = {"to": visitor.key.address, "amount": "5000"}
    txid = visitor.submit(visitor.prepare("pay", "paid", **payment))["txid"]
    needed = visitor.prepare("pay", "open", **payment)
    page.close()
    visitor = VisitorClient(open_page(), visitor.key).connect()
    assert visitor.post("pay", key="paid", wallet="my-wallet", **payment)["txid"] == txid
    assert visitor.submit(needed)["txid"] != txid


def test_a_descriptor_signs_for_a_key_that_a_browser_wallet_connected_first(page):
    visitor = VisitorClient(page)
    bare_key = visitor.key.public_key.hex()
    issued = visitor.post("challenge", descriptor=bare_key)
    signature = visitor.key.sign_message(issued["message"])
    visitor.post("connect", descriptor=bare_key, challenge=issued["challenge"], signature=signature)
    visitor.post("faucet")
    visitor.connect().submit(visitor.prepare("pay", to=visitor.key.address, amount="5000"))


def test_V7_the_rows_before_signing_are_what_the_visitor_pays_and_gets(new_visitor):
    visitor = new_visitor()
    before = visitor.read_holdings()
    needed = visitor.prepare("swap", **SWAP)
    assert visitor.read_holdings() == before
    receipt = visitor.submit(needed)
    after = visitor.read_holdings()
    rows = str(needed["rows"])
    assert before["USD"] - after["USD"] == 10_000
    assert "100.00 USD" in rows
    assert f"{after['GOLD'] / 10_000:.4f} GOLD" in rows
    assert needed["rows"][-1][1] == f"{int(receipt['fee']):,} sats"


# ---- hosts and origins


def test_V4_only_the_sites_own_host_and_origin_are_served(open_page):
    page = open_page(origin="https://App.example.org:443/")
    assert page.url == "https://app.example.org/"

    def get_status(**headers):
        url = f"http://127.0.0.1:{page.port}/api/disconnect"
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        return httpx.post(url, json={}, headers=headers, verify=False).status_code

    assert get_status(host="app.example.org", origin="https://app.example.org") == 200
    assert get_status(host="app.example.org") == 200
    assert get_status(x_forwarded_host="app.example.org") == 421
    assert get_status(host="other.example.org", origin="https://other.example.org") == 421
    for origin in ("https://other.example.org", "http://app.example.org", "null"):
        assert get_status(host="app.example.org", origin=origin) == 403


def test_the_numeric_address_leads_to_localhost(page):
    response = httpx.get(f"http://127.0.0.1:{page.port}/chain?page=2", verify=False)
    assert response.headers["location"] == f"{page.url}chain?page=2"


@pytest.mark.parametrize(("name", "status"), [("demo", 200), ("another", 421)])
def test_V4_only_a_codespaces_own_address_accepts_rewritten_headers(
    open_page, monkeypatch, name, status
):
    monkeypatch.setenv("CODESPACE_NAME", "demo")
    monkeypatch.setenv("GITHUB_CODESPACES_PORT_FORWARDING_DOMAIN", "example.org")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    open_page(port=port, origin=f"https://{name}-{port}.example.org")
    local = f"http://localhost:{port}"
    for origin, expected in ((local, status), ("http://localhost:1", max(status, 403))):
        headers = {"Origin": origin}
        response = httpx.post(f"{local}/api/disconnect", json={}, headers=headers, verify=False)
        assert response.status_code == expected


def test_V4_no_site_may_frame_the_page_or_send_it_a_form(page):
    visitor = VisitorClient(page).connect()
    assert "frame-ancestors 'none'" in visitor.http.get("apps").headers["content-security-policy"]
    assert visitor.http.post("api/disconnect", content="{}").status_code == 400
    assert visitor.http.post("api/faucet", content="{}").status_code == 415


def test_V4_a_public_origin_needs_tls(open_page):
    with pytest.raises(InvalidInput, match="https"):
        open_page(origin="http://app.example.org")


# ---- limits


def test_V5_a_large_request_is_rejected(page):
    visitor = VisitorClient(page)
    visitor.post("challenge", 413, descriptor="x" * MOST_SENT)
    chunks = iter([b" " * MOST_SENT, b'{"descriptor": "%s"}' % visitor.key.descriptor.encode()])
    headers = {"content-type": "application/json"}
    assert visitor.http.post("api/challenge", content=chunks, headers=headers).status_code == 400


def test_V5_further_proofs_are_rejected_at_once(net, open_page, monkeypatch):
    monkeypatch.setattr(limits, "PROOFS", limits.PROOFS._replace(total=2))
    page = open_page(faucet=FAUCET_SATS)
    visitors = [VisitorClient(page).connect() for _ in range(3)]
    for visitor in visitors:
        visitor.post("faucet")
    payment = {"to": net.wallet("alice").address, "amount": "5000"}
    started, may_finish = threading.Semaphore(0), threading.Event()
    prove = steps.prove_transaction

    async def prove_slowly(*args, **kwargs):
        started.release()
        await anyio.to_thread.run_sync(may_finish.wait, 60)
        return await prove(*args, **kwargs)

    monkeypatch.setattr(steps, "prove_transaction", prove_slowly)
    with ThreadPoolExecutor() as pool:
        running = []
        try:
            for visitor, rejected in ((visitors[0], visitors[0]), (visitors[1], visitors[2])):
                running.append(pool.submit(visitor.prepare, "pay", **payment))
                assert started.acquire(timeout=60)
                assert (
                    "limit" in rejected.post("pay", 503, wallet="my-wallet", **payment)["message"]
                )
            assert visitors[2].read_holdings()["sats"] == FAUCET_SATS
        finally:
            may_finish.set()
        assert all(call.result()["psbt"] for call in running)
    visitors[2].prepare("pay", **payment)


def test_V5_one_visitors_live_views_leave_room_for_others(open_page, monkeypatch):
    monkeypatch.setattr(limits, "LIVE_VIEWS", limits.LIVE_VIEWS._replace(per_visitor=1))
    page = open_page()
    first, second = VisitorClient(page).connect(), VisitorClient(page).connect()
    with contextlib.ExitStack() as streams:
        requests = (
            visitor.http.stream("GET", "apps", headers={"accept": "text/event-stream"})
            for visitor in (first, first, second)
        )
        assert [streams.enter_context(each).status_code for each in requests] == [200, 503, 200]


def test_V5_connecting_has_a_rate_limit(open_page, monkeypatch):
    monkeypatch.setattr(limits, "SIGN_IN_RATE", (0, 2))
    visitor = VisitorClient(open_page()).connect()
    visitor.post("challenge", 503, descriptor=visitor.key.descriptor)
    visitor.get("wallets/my-wallet")
    visitor.post("disconnect")
    visitor.get("wallets/my-wallet", 400)


def test_V5_a_visitor_with_too_many_psbts_revokes_them(new_visitor, monkeypatch):
    monkeypatch.setattr(preparing, "MAX_PREPARED", 1)
    visitor = new_visitor()
    payment = {"to": visitor.key.address, "amount": "5000"}
    declined = visitor.prepare("pay", "declined", **payment)
    assert "give-up" in visitor.post("pay", 400, "new", wallet="my-wallet", **payment)["hint"]
    visitor.submit(visitor.prepare("give-up"))
    assert visitor.post("give-up", wallet="my-wallet")["receipt"] is None
    visitor.submit(declined, 409)
    visitor.submit(visitor.prepare("pay", "new", **payment))


def test_V5_only_an_idle_visitor_makes_room_for_a_new_one(net, monkeypatch, tmp_path):
    monkeypatch.setattr(limits, "MAX_VISITORS", 2)
    now, busy = [0.0], set()

    def open_visitor(account):
        address = account.address
        return Visitor(address, VisitorStore(MemoryStore(), tmp_path / "all" / address), None)

    visitors = Visitors(open_visitor, busy.__contains__, lambda: now[0])
    accounts = [make_account(net) for _ in range(3)]
    cookies = [visitors.connect(account) for account in accounts[:2]]
    with pytest.raises(Unavailable):
        visitors.connect(accounts[2])
    now[0] += limits.IDLE_SECONDS
    busy.add(accounts[0].address)
    visitors.connect(accounts[2])
    assert [visitors.find(cookie) is not None for cookie in cookies] == [True, False]

    visitors.find(cookies[0]).store.write("unfinished/call", b"")
    visitors.close()
    assert [folder.name for folder in (tmp_path / "all").iterdir()] == [accounts[0].address]


def test_a_visitor_is_removed_after_the_devnet_was_deleted(tmp_path):
    devnet = tmp_path / "devnet"
    devnet.mkdir(0o700)
    store = VisitorStore(MemoryStore(), devnet / "visitors" / "address")
    shutil.rmtree(devnet)
    store.delete_if_unused()
    assert not devnet.exists()


def test_V5_a_visitors_cookies_are_few_and_expire(net):
    now = [0.0]
    store = VisitorStore(MemoryStore())
    visitors = Visitors(lambda owner: Visitor(owner.address, store, None), bool, lambda: now[0])
    account = make_account(net)
    oldest, *others = [visitors.connect(account) for _ in range(limits.MAX_BROWSERS + 1)]
    assert visitors.find(oldest) is None
    assert all(map(visitors.find, others))
    now[0] += limits.COOKIE_SECONDS
    assert not any(map(visitors.find, others))


# ---- the faucet


def test_V6_the_faucet_is_off_by_default(open_page):
    visitor = VisitorClient(open_page()).connect()
    visitor.post("faucet", 400)
    view = visitor.http.get("wallets/my-wallet").text
    assert "play money" not in view
    assert f'data-copy="{visitor.address}"' in view


def test_V6_the_faucet_pays_each_key_once_and_only_so_many(net, page, open_page, monkeypatch):
    monkeypatch.setattr(limits, "MAX_FAUCET_PAYMENTS", 2)
    first, second, third = (VisitorClient(page).connect() for _ in range(3))
    VisitorClient(page).post("faucet", 400)
    assert not first.post("faucet", to=third.address, sats="900000000")["earlier"]
    height = net.height
    assert first.post("faucet")["earlier"]
    assert net.height == height
    second.post("faucet")
    third.post("faucet", 503)
    after_restart = VisitorClient(open_page(faucet=FAUCET_SATS), first.key).connect()
    assert after_restart.post("faucet")["earlier"]
    assert [each.read_holdings()["sats"] for each in (first, third)] == [FAUCET_SATS, 0]


def test_V6_the_faucet_mines_no_block_and_its_sats_can_be_paid_at_once():
    with grail.local(1, 1, proofs=False) as net:
        height = net.height
        visitor = VisitorClient(net.public_page(faucet=FAUCET_SATS)).connect()
        visitor.post("faucet")
        visitor.submit(visitor.prepare("pay", to=visitor.key.address, amount="5000"))
        assert net.height == height


# ---- opening it


def test_a_repeated_cell_gets_the_open_page_unless_its_arguments_differ(net):
    page = net.public_page(faucet="0.01 BTC")
    assert net.public_page(faucet=1_000_000) is page
    assert page.url in page._repr_html_()
    with pytest.raises(InvalidInput):
        net.public_page(faucet=5_000)
    net.public_page().close()
    assert net.public_page(faucet=5_000).faucet == 5_000


@pytest.mark.parametrize(
    "options",
    [
        ["--faucet", "5000"],
        ["--play-wallets"],
        ["--faucet-wallet", "alice"],
        ["--origin", "https://a.test"],
        ["--public", "--allow-origin", "x"],
    ],
)
def test_the_command_rejects_an_option_that_it_would_ignore(options):
    error = CliRunner().invoke(verbs, ["page", *options]).exception
    assert isinstance(error, InvalidInput)
    assert "--public" in str(error)
