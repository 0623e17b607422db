"""The web UI's views say what happened: in a theft, in a pool's activity, and to a deposit."""

import html
import re

import httpx
import play_provider
import pytest
from scenarios.page_world import Served

import grail
from grail.draft.escrow import SERVICE_MARGIN


class Jar(grail.PooledApp):
    tips: grail.U64 = 0

    @grail.action
    def tip(self, tx: grail.Call, sats: grail.U64):
        tx.pay_in(grail.SATS, sats)
        self.tips += 1

    @grail.action
    def take(self, tx: grail.Call, sats: grail.U64):
        tx.require(self.tips > 100, "too early")
        tx.pay_out(grail.SATS, sats)


@pytest.fixture(scope="module")
def world():
    with grail.local(4, 3, proofs=False, automine=True) as net, Served(net) as served:
        play_provider.deploy_pool(net, "v3")
        alice = net.wallet("alice")
        alice.use(alice.deploy(Jar, name="JAR").tip(50_000))
        net.wallet("mallory")
        yield served


@pytest.fixture
def served(world):
    with world.net.undo():
        yield world


def read_html(served, path):
    response = httpx.get(served.page.url + path, timeout=60)
    assert response.status_code == 200, response.text
    return response.text


def read_text(served, path):
    return " ".join(html.unescape(re.sub("<.*?>", " ", read_html(served, path))).split())


def read_theft_request(served):
    log = served.net.session.request_log
    name = next(name for name in log.names() if log.get(name).theft)
    return read_text(served, f"requests/{name}")


def test_each_theft_of_the_lesson_has_a_control_and_its_own_failed_check(served):
    deposit = served.net.wallet("alice").deposit(1_000_000)
    served.net.mine(6)
    outpoint = str(deposit.coin.outpoint)
    thefts = {
        "proof holds": ("POOL", {}),
        "proof there": ("POOL", {"how": "no proof"}),
        "right people": ("zkBTC", {"deposit": outpoint}),
        "vault adds up": ("zkBTC", {}),
        "paid in full": ("zkBTC", {"deposit": outpoint, "how": "half"}),
    }
    for gate, (app, fields) in thefts.items():
        view = read_html(served, f"apps/{app}")
        assert all(f'<option value="{value}"' in view for value in fields.values())
        checks = served.post(f"apps/{app}/steal", wallet="mallory", **fields)["checks"]
        assert [check["name"] for check in checks if not check["passed"]] == [gate]
    assert "✓ zkBTC fully backed ✗ depositors paid in full" in read_theft_request(served)
    assert 'id="steal"' in read_html(served, "apps/JAR")
    assert served.post("apps/JAR/steal", wallet="mallory")["rule"] == "ProofInvalid"
    served.post("apps/POOL/steal", 400, wallet="mallory", deposit=outpoint)
    served.post("apps/zkBTC/steal", 404, wallet="mallory", deposit="nonsense")


def test_a_thefts_form_proposes_no_exercise_that_needs_python(served):
    for app in "JAR", "zkBTC":
        view = read_text(served, f"apps/{app}?wallet=mallory")
        assert "Simulate a theft" in view
        assert not re.search("Python|lesson", view)


def test_a_theft_that_worked_is_not_called_refused(served):
    served.net.corrupt(3)
    txid = str(served.net.wallet("mallory").steal("POOL").receipt.txid)
    request = read_theft_request(served)
    assert "invalid proof: it worked" in request
    assert "refused: " not in request
    assert txid in request
    assert served.net.session.request_log.about(txid).signatures
    pool = read_text(served, "apps/POOL")
    assert re.search(rf"lost [\d,.]+ USD.* destroyed by {txid[:12]}", pool)
    assert "Theft" in pool
    assert re.search(f'mark operators"></i><a href="transactions/{txid}"', read_html(served, ""))
    for path in ("apps", f"transactions/{txid}", "wallets/tom", "operators"):
        read_html(served, path)


def test_a_theft_is_not_named_after_the_action_that_it_claims(served):
    assert "Theft" not in read_text(served, "apps/POOL")
    with served.net.without("ProofInvalid"):
        served.net.wallet("mallory").steal("POOL")
        assert "Theft" in read_text(served, "apps/POOL")
        assert "Theft" in read_text(served, "wallets/mallory")
        assert served.get("wallets/mallory/history", limit=1)[0]["action"] == "Theft"


def test_only_a_final_deposit_of_another_wallet_is_offered_for_a_theft(served):
    outpoint = str(served.net.wallet("alice").deposit(70_000).coin.outpoint)
    assert "Mine 5 more blocks" in read_text(served, "apps/zkBTC?wallet=mallory")
    served.net.mine(5)
    option = f'<option value="{outpoint}"'
    assert option in read_html(served, "apps/zkBTC?wallet=mallory")
    assert option not in read_html(served, "apps/zkBTC?wallet=alice")
    assert "alice's own" in read_text(served, "apps/zkBTC?wallet=alice")
    assert "Try to steal as mallory" in read_text(served, "apps/JAR?wallet=mallory")


def test_the_vaults_view_says_what_thefts_have_taken(served):
    mallory = served.net.wallet("mallory")
    deposit = served.net.wallet("alice").deposit(70_000)
    served.net.mine(6)
    assert "theft worked" not in read_text(served, "apps/zkBTC")
    served.net.corrupt(3)
    mallory.steal(deposit)
    backing = served.net.books().vault
    mallory.steal(served.net.zkbtc)
    view = read_text(served, "apps/zkBTC")
    assert re.search("a deposit of 70,000 sats .* got no zkBTC", view)
    assert f"the vault lost {backing - served.net.books().vault:,} sats" in view
    assert "not fully backed" in view


@pytest.mark.parametrize("cause", ["corrupt operators", "a missing rule"])
def test_a_stolen_deposit_is_in_its_owners_history_and_in_no_bystanders(served, cause):
    net = served.net
    alice = net.wallet("alice")
    deposit = alice.deposit(70_000)
    net.mine(6)
    net.corrupt(3 if cause == "corrupt operators" else 0)
    with net.without(*(["RowPayee"] if cause == "a missing rule" else [])):
        txid = net.wallet("mallory").steal(deposit).receipt.txid
        [entry] = alice.history(1)
        assert (entry.txid, entry.action, entry.balance_change) == (txid, "Theft", {})
        assert "70,000 sats" in entry.summary
        assert str(txid) in read_html(served, "wallets/alice")
        assert str(txid) not in read_html(served, "wallets/tom")
        if cause == "corrupt operators":
            assert deposit.spent.now.why == "void"
            assert "became zkBTC" not in str(deposit)


def test_a_check_that_was_switched_off_is_not_shown_as_passed(served):
    with served.net.without("TurnstileBroken"):
        checks = served.post("apps/zkBTC/steal", wallet="mallory")["checks"]
    assert "vault adds up" not in [check["name"] for check in checks]
    request = read_theft_request(served)
    assert "✓ zkBTC fully backed" not in request
    assert "not checked zkBTC fully backed" in request


def test_a_theft_without_answers_is_not_called_refused(served):
    names = [f"operator-0{number}" for number in range(1, 5)]
    for name in names:
        served.post(f"operators/{name}/stop")
    try:
        theft = served.post("apps/POOL/steal", wallet="mallory")
        request = read_theft_request(served)
    finally:
        for name in names:
            served.post(f"operators/{name}/start")
    for text in (theft["summary"], request):
        assert "nobody answered" in text
        assert "refused" not in text
    assert theft["checks"] == []


def test_activity_names_each_call_by_its_declared_action(served):
    alice, tom = served.net.wallet("alice"), served.net.wallet("tom")
    path = "apps/POOL/liquidity"
    wish = {"amounts": {"USD": "1000 USD"}, "prices": ["59000 USD", "60300 USD"]}
    served.post(f"{path}/add", wallet="tom", **wish)
    [position] = served.get(path, wallet="tom")["positions"]
    alice.swap("POOL", "zkBTC", "0.01 BTC")
    alice.swap("POOL", "USD", "20000 USD")
    more = {"amounts": {"USD": "500 USD"}, "position": position["id"]}
    gets = served.post(f"{path}/add", wallet="tom", **more)["gets"]
    assert int(gets["zkBTC"]) > 0 > int(gets["USD"])  # the signs of a purchase
    served.post(f"{path}/remove", wallet="tom", part="50%")
    alice.swap("POOL", "zkBTC", "0.35 BTC")
    tom.collect_fees("POOL")
    view = read_html(served, "apps/POOL")
    actions = re.findall(r'class="action">.*?<a [^>]*>(.*?)</a>', view)
    assert actions == [
        *("Collect fees", "Sell BTC", "Remove liquidity"),
        *("Add liquidity", "Buy BTC", "Sell BTC"),
    ]
    assert 'id="tab-map-ticks"' not in view


def test_a_pool_has_one_price_after_a_sale_through_its_only_range(served):
    served.net.wallet("alice").swap("POOL", "zkBTC", "13 BTC", min_out=1)
    price = f"{served.get('apps/POOL/liquidity')['price']:,.2f}"
    view = read_text(served, "apps/POOL")
    assert f"Price of 1 BTC {price} USD" in view
    assert f"1 BTC = {price} USD" in view
    assert f'class="number optional">{price}<' in read_html(served, "apps/POOL")


def test_a_peg_in_is_offered_only_while_operators_would_sign_it(served):
    alice = served.net.wallet("alice")
    alice.deposit(1_000_000)
    [deposit] = alice.deposits()

    def list_buttons(next_height):
        served.net.mine(next_height - 1 - served.net.height)
        return re.findall(r'data-post="(peg-in|recover)"', read_html(served, "wallets/alice"))

    assert list_buttons(deposit.recoverable_at - SERVICE_MARGIN) == ["peg-in"]
    assert list_buttons(deposit.recoverable_at - SERVICE_MARGIN + 1) == []
    assert f"in block {deposit.recoverable_at:,}" in read_text(served, "wallets/alice")
    assert list_buttons(deposit.recoverable_at) == ["recover"]


def test_a_call_from_the_page_has_the_lines_of_the_class_that_was_deployed(served):
    receipt = served.post("apps/JAR/use/tip", wallet="alice", arguments={"sats": "5000"})
    assert "self.tips += 1" in read_text(served, f"traces/{receipt['txid']}")


def test_a_wallet_named_faucet_cannot_pose_as_the_faucet(served):
    served.net.wallet("faucet").pay(5_000, "mallory")
    text = read_text(served, "")
    assert "the devnet's faucet paid faucet" in text
    assert "faucet paid mallory" in text
