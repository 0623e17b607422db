"""Apps for the tests of cards, and the text that a card shows."""

import html
import re

import grail
from grail import U64, Call, Map, Owner, PooledApp, Token, action


class Exchange(PooledApp):
    btc: Token
    usd: Token
    fee_bps: U64 = 30
    trades = grail.Trades("btc", "usd", "sell")

    def start(self, tx: Call, coins: U64, dollars: U64):
        tx.pay_in(self.btc, coins)
        tx.pay_in(self.usd, dollars)

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        """Sell one token for the other."""
        other = self.usd if token == self.btc else self.btc
        net = amount * (10_000 - self.fee_bps) // 10_000
        tx.pay_out(other, self.holds(other) * net // (self.holds(token) + net))
        tx.pay_in(token, amount)


class Bank(PooledApp):
    """Keeps <b>deposits</b>."""

    token: Token
    deposits: U64 = 0
    balances: Map[Owner, U64] = Map(capacity=4_000)

    @action
    def deposit(self, tx: Call, amount: U64):
        """Add <i>tokens</i>."""
        tx.pay_in(self.token, amount)
        self.balances[tx.sender] += amount
        self.deposits += 1


def deploy_exchange(net, app_class=Exchange):
    """Return alice, and an exchange of 10 GOLD and 600,000 USD."""
    alice = net.wallet("alice")
    gold = alice.issue("100 GOLD", "GOLD", decimals=8).token
    usd = alice.issue("5_000_000 USD", "USD", decimals=2).token
    app = app_class(btc=gold, usd=usd)
    return alice, alice.deploy(app, coins="10 GOLD", dollars="600_000 USD", name="EX")


def read_card(result):
    """Return a card's text, as a page without styles and pictures shows it."""
    markup = re.sub(r"<style>.*?</style>|<svg.*</svg>", "", result._repr_html_())
    assert "cannot be shown" not in markup, markup
    markup = re.sub(r"</?(b|code|small|span)\b[^>]*>", "", markup)
    return " ".join(html.unescape(re.sub(r"<[^>]+>", " ", markup)).split())


def read_chart(result):
    """Return the description of a card's chart and its number of steps; None without a chart."""
    markup = result._repr_html_()
    if line := re.search(r'd="([^"]*)" class="line"', markup):
        return re.search(r'aria-label="([^"]*)"', markup)[1], line[1].count("H")
    return None
