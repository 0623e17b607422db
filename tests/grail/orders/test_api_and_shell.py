"""Orders through the JSON API, for the author and for visitors, and through `grail order`."""

import json
from contextlib import closing, nullcontext

import pytest
from drivers.outside_wallet import OutsideWallet
from drivers.shell import grail as shell
from drivers.shell import told
from scenarios.public_world import VisitorClient

import grail
from grail.errors import Refused
from grail.keeper.keeper import Keeper
from grail.payments.desk_choice import make_choice_path

POOL = "A-LONG-POOL-NAME"
ORDERS = f"apps/{POOL}/orders"


@pytest.fixture
def api(chain):
    with closing(chain.net.page()) as page:
        yield VisitorClient(page)


@pytest.fixture(autouse=True)
def _connect_shell(chain, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(chain.net))
    yield
    chain.desk.remember()


def forget_desk(chain):
    chain.net.session.store.remove(make_choice_path(chain.pool.contract))


def fund(chain, address):
    chain.net.faucet(address, 100_000)
    chain.alice.transfer(chain.x, 10**6, address)
    chain.net.mine()


def test_a_visitors_first_view_has_their_orders(chain):
    with closing(chain.net.public_page(play_wallets=True)) as page:
        visitor = VisitorClient(page)
        assert "Your orders" in visitor.http.get(f"apps/{POOL}").text
        fund(chain, visitor.play().address)
        visitor.send(f"{ORDERS}/place", give="X", amount="100000")
        assert "Your orders (1)" in visitor.http.get(f"apps/{POOL}").text


def test_the_api_places_once_lists_and_cancels(chain, api):
    wish = {"wallet": "bob", "give": "X", "amount": "100000"}
    limit = api.post(f"{ORDERS}/place", **wish, price="1.5 Y")["escrow"]
    chain.net.mine()
    quote = chain.quote()
    market = api.post(f"{ORDERS}/place", key="market", **wish)
    chain.net.mine()
    chain.serve()
    chain.alice.swap(chain.pool, chain.x, 10**8)
    chain.net.mine()
    repeat = api.post(f"{ORDERS}/place", key="market", **wish)
    assert (repeat["escrow"], repeat["summary"]) == (market["escrow"], market["summary"])

    resting, filled = api.get(ORDERS, owner="bob")
    assert (resting["id"], resting["state"], resting["min_out"]) == (limit, "open", "150000")
    assert (filled["state"], filled["amount_out"]) == ("filled", str(quote))
    assert api.get(ORDERS, finished=0) == [resting]
    assert api.get(ORDERS, owner="alice") == []

    api.post(f"{ORDERS}/cancel", 400, wallet="bob", order="no id")
    assert api.post(f"{ORDERS}/cancel", wallet="bob", order=limit)["gets"]["X"] == "100000"
    assert chain.states(limit) == ["cancelled"]


def test_a_repeat_names_its_order_also_when_the_transaction_is_final(chain, api):
    wish = {"wallet": "bob", "give": "X", "amount": "100000", "price": "1.5 Y"}
    first = api.post(f"{ORDERS}/place", key="limit", **wish)
    chain.net.mine(12)
    repeat = api.post(f"{ORDERS}/place", key="limit", **wish)
    assert (repeat["earlier"], repeat.get("escrow")) == (True, first["escrow"])


def test_a_preview_states_a_large_loss_and_rejects_bad_input(chain, api):
    wish = {"give": "X", "amount": "100000"}
    preview = api.post(f"{ORDERS}/preview", **wish, price="0.99 Y per X")
    assert (preview["min_out"], preview["amount_out"]) == ("99000", str(chain.quote()))
    assert not preview.get("warnings")
    large = api.post(f"{ORDERS}/preview", give="X", amount=str(10**10), price="0.49 Y per X")
    assert "49.93 %" in large["warnings"][0]
    crossed = api.post(f"{ORDERS}/preview", 409, **wish, price="0.1 Y per X")
    assert crossed["error_code"] == "crossed_limit"
    slippage = int(crossed["hint"].rpartition('"slippage": ')[2])
    assert 9_990 < int(api.post(f"{ORDERS}/preview", **wish, slippage=slippage)["min_out"]) <= 10**4
    for mistake in ({"price": ""}, {"price": "0 Y"}, {"blocks": 0}, {"give": "zkBTC"}):
        api.post(f"{ORDERS}/preview", 400, **wish | mistake)


def test_the_api_and_the_shell_sell_max_once(chain, api):
    fund(chain, chain.dora)
    wish = {"give": "X", "amount": "max", "price": "2 Y"}
    api.post(f"{ORDERS}/preview", 400, **wish)
    preview = api.post(f"{ORDERS}/preview", **wish | {"price": "1.5 Y"}, wallet="dora")
    assert (preview["amount_in"], preview["min_out"]) == ("1000000", "1500000")
    first, repeat = (api.post(f"{ORDERS}/place", key="all", wallet="dora", **wish) for _ in "12")
    assert first["escrow"] == repeat["escrow"]
    fund(chain, chain.dora)
    place = "order", "place", POOL, "X", "max", "-w", "dora", "--once", "shell"
    assert told(*place)["id"] == told(*place)["id"]
    orders = api.get(ORDERS, owner="dora")
    assert [order["amount_in"] for order in orders] == ["1000000", "1000000"]
    assert orders[1]["quote"] == str(chain.quote(10**6))
    assert "better price" in orders[1]["reason"]


def test_the_page_and_the_shell_keep_the_orders_of_an_earlier_desk(chain, api):
    first, second = (str(chain.place(price="1.5 Y").handle) for _ in "12")
    with pytest.warns(UserWarning, match="open orders"):
        desk = grail.OrderDesk.deploy(chain.net, chain.alice, POOL)
    chain.net.mine()
    assert [order["id"] for order in told("order", "list", POOL)] == [first, second]
    view = api.http.get(f"apps/{POOL}", params={"wallet": "bob"}).text
    assert "Your orders (2)" in view
    assert "better price" in view
    told("order", "cancel", POOL, first, "-w", "bob")
    api.post(f"{ORDERS}/cancel", wallet="bob", order=second)
    assert [order["state"] for order in api.get(ORDERS)] == ["cancelled", "cancelled"]

    assert "Fills market and limit orders" not in api.http.get("apps").text
    for each in desk, chain.desk:
        path = f"apps/{str(each.contract).replace('/', ':')}"
        assert 'id="limit"' in api.http.get(path, follow_redirects=True).text
    forget_desk(chain)
    assert "Fills market and limit orders" in api.http.get("apps").text


def test_visitors_use_the_authors_desk_with_both_kinds_of_wallet(chain):
    with closing(chain.net.public_page(play_wallets=True)) as page:
        signer = VisitorClient(page).connect()
        player = VisitorClient(page).play()
        fund(chain, signer.address)
        fund(chain, player.address)
        needed = signer.prepare(f"{ORDERS}/place", give="X", amount="100000")
        assert {"minimum out", "order expires", "tip"} <= dict(needed["rows"]).keys()
        resting = player.send(f"{ORDERS}/place", give="X", amount="100000", price="2 Y")["escrow"]
        chain.alice.swap(chain.pool, chain.x, 10_000)
        chain.net.mine(30)
        slow = signer.submit(needed)["escrow"]
        chain.net.mine()
        chain.serve()
        assert [order["id"] for order in player.get(ORDERS, owner="my-wallet")] == [resting]
        player.send(f"{ORDERS}/cancel", order=resting)
        assert chain.states(slow, resting) == ["filled", "cancelled"]


def test_a_swap_is_offered_as_an_order_only_if_a_desk_takes_its_minimum(api):
    wish = {"give": "X", "amount": "100000"}
    near, far = (api.get("quote", get="Y", slippage=each, **wish) for each in (1_000, 1_100))
    assert ("order_blocks" in near, "order_blocks" in far) == (True, False)
    api.post(f"{ORDERS}/place", wallet="bob", min_out=f"{near['min_out']} units", **wish)


def test_L17_the_page_uses_only_a_desk_that_the_user_has_chosen(chain, api):
    def list_offers():
        quote = api.get("quote", give="X", get="Y", amount="100000")
        has_form = 'id="limit"' in api.http.get(f"apps/{POOL}").text
        return [has_form, "order_blocks" in quote, api.http.get(f"api/{ORDERS}").is_success]

    forget_desk(chain)
    assert not any(list_offers())
    desk = str(chain.desk.contract)
    path = f"apps/{desk.replace('/', ':')}/orders/place"
    api.post(path, 404, wallet="bob", give="X", amount="100000")
    told("order", "remember", desk)
    assert all(list_offers())


@pytest.mark.parametrize("has_desk", [True, False])
def test_a_slow_signer_is_advised_an_order_only_if_there_is_a_desk(chain, has_desk):
    keys = OutsideWallet()

    def sign_slowly(psbt):
        chain.alice.swap(chain.pool, chain.x, 10_000)
        chain.net.mine()
        return keys.sign(psbt)

    erin = chain.net.import_wallet(f"erin{has_desk:d}", keys.descriptor, signer=sign_slowly)
    fund(chain, erin)
    if not has_desk:
        forget_desk(chain)
    with pytest.raises(Refused) as rejection:
        erin.swap(chain.pool, chain.x, 100_000)
    assert ("order" in rejection.value.hint) == has_desk


def test_the_shell_deploys_places_fills_lists_and_cancels(chain, monkeypatch):
    desk = told("order", "deploy", POOL, "-w", "alice")
    assert desk["contract"] == str(grail.OrderDesk(chain.net, POOL).contract)
    assert desk["contract"] != str(chain.desk.contract)
    place = "order", "place", POOL, "X", "100000", "-w", "bob"
    market = told(*place)["id"]
    chain.net.mine()
    limit = told(*place, "--min-out", "150000 Y", "--tip", "2000")["id"]
    chain.net.mine()

    monkeypatch.setattr(Keeper, "run", lambda keeper, _log: keeper.step())
    log = shell("order", "keep", POOL, "-w", "dora", "--json").stdout
    assert json.loads(log.splitlines()[-1])["text"] == "stopped"
    [resting] = told("order", "list", POOL)
    assert (resting["id"], resting["min_out"], resting["tip"]) == (limit, 150_000, 2_000)
    assert limit in shell("order", "list", POOL).stdout
    told("order", "cancel", POOL, limit, "-w", "bob")
    states = {order["id"]: order["state"] for order in told("order", "list", POOL, "--all")}
    assert states == {market: "filled", limit: "cancelled"}
