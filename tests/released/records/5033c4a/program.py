"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import httpx

import apps
import grail


def same(got, expected) -> None:
    assert (type(got), got) == (type(expected), expected), f"got {got!r}, expected {expected!r}"


def place_limit_order(net):
    desk = grail.OrderDesk(net, net.app("EXCHANGE"))
    return net.existing("bob").place(desk.sell("USD", "100 USD", price="60_000 USD"), once="limit")


def begin(net) -> None:
    """Deploy an exchange and its desk. Leave one order filled, and one open."""
    alice, bob, dora = map(net.wallet, ("alice", "bob", "dora"))
    usd = alice.issue("1,000,000 USD", "USD", decimals=2).token
    deposit = alice.deposit(30_000_000)
    net.mine(6)
    alice.peg_in(deposit)
    net.mine()
    exchange = alice.deploy(apps.Exchange(btc=net.zkbtc, usd=usd), coins="0.2 BTC", dollars="13_000 USD", name="EXCHANGE")
    net.mine()
    alice.deploy(apps.Board(), name="BOARD")
    net.mine()
    alice.transfer(usd, "300 USD", bob)
    net.mine()
    desk = grail.OrderDesk.deploy(net, alice, exchange)
    net.mine()
    keeper = desk.serve(dora.keep())
    market = bob.place(desk.sell(usd, "65 USD"))
    net.mine()
    net.mine()
    keeper.stop()
    same(desk.status(market).state, "filled")
    limit = place_limit_order(net)
    net.mine()
    same(desk.status(limit).state, "open")


def go_on(net) -> None:
    """Use the apps after `begin`, without their classes."""
    alice, bob = net.existing("alice"), net.existing("bob")
    exchange = net.app("EXCHANGE")
    desk = grail.OrderDesk(net, exchange)
    same(place_limit_order(net).earlier, True)
    same(len(desk.orders(bob)), 1)
    dollars = int(bob.balance("USD"))
    order = bob.place(desk.sell("USD", "10 USD", price="50_000 USD"))
    net.mine()
    same(desk.status(order).state, "open")
    bob.use(desk.cancel(order))
    net.mine()
    same(int(bob.balance("USD")), dollars)
    quoted = int(exchange.quote("USD", "20 USD").amount_out)
    same(int(bob.swap(exchange, "USD", "20 USD").amount_out), quoted)
    net.mine()
    bob.swap(exchange, net.zkbtc, "max")
    net.mine()
    same(int(bob.balance(net.zkbtc)), 0)
    total = int(net.app("BOARD").state.total)
    alice.use(net.app("BOARD").enter((7, 1)))
    same(int(net.app("BOARD").state.total), total + 8)
    net.mine()


def leave(net) -> None:
    """Cancel the order that `begin` has left open."""
    bob, desk = net.existing("bob"), grail.OrderDesk(net, net.app("EXCHANGE"))
    [order] = desk.orders(bob)
    same(bob.use(desk.cancel(order)).gets["USD"], 10_000)
    net.mine()
    same(len(desk.orders(bob)), 0)


class Player:
    """A program that uses a play wallet through the JSON API of a public web UI."""

    def __init__(self, net) -> None:
        page = net.public_page(play_wallets=True, faucet=200_000, faucet_tokens=["50 USD"], faucet_wallet=net.existing("alice"))
        self.client = httpx.Client(base_url=f"{page.url}api/", timeout=300, trust_env=False)
        self.payee = net.existing("alice").address
        self.address = self.post("play", secret="07" * 32)["address"]

    def post(self, path: str, headers=None, **body) -> dict:
        response = self.client.post(path, json=body, headers=headers)
        assert response.is_success, response.text
        return response.json()

    def pay(self) -> dict:
        return self.post("pay", {"Idempotency-Key": "rent"}, wallet="my-wallet", to=self.payee, amount=12_345)

    def place_order(self) -> dict:
        order = {"give": "USD", "amount": "10 USD", "price": "40_000 USD"}
        return self.post("apps/EXCHANGE/orders/place", {"Idempotency-Key": "order"}, wallet="my-wallet", **order)
