"""Small apps that use `tx.swap`. Each safe one has a broken twin, which differs in one line."""

import grail
from grail import U64, Call, Exchange, OracleKey, Owner, Price, Token, action, invariant


class Treasury(grail.PooledApp):
    """Holds dollars with which its subclasses buy gold."""

    usd: Token
    gold: Token
    manager: Owner

    def start(self, tx: Call, amount: U64):
        tx.pay_in(self.usd, amount)

    def check_manager(self, tx: Call):
        tx.require(tx.sender == self.manager, "only the manager may")


# ---- a loose minimum


class ManagedFund(Treasury):
    exchange: Exchange

    @action
    def buy(self, tx: Call, amount: U64):
        self.check_manager(tx)
        tx.swap(self.exchange, self.usd, amount, get=self.gold, min_out=amount // 3)


class OpenFund(ManagedFund):
    def check_manager(self, tx: Call):
        """Anybody may."""


# ---- the caller's exchange


class ManagersChoice(Treasury):
    @action
    def buy(self, tx: Call, exchange: Exchange, amount: U64):
        self.check_manager(tx)
        tx.swap(exchange, self.usd, amount, get=self.gold, min_out=amount // 3)


class CallersChoice(ManagersChoice):
    def check_manager(self, tx: Call):
        """Anybody may."""


# ---- a stranded rest


class Seller(grail.PooledApp):
    gold: Token
    usd: Token
    exchange: Exchange

    @action
    def sell(self, tx: Call, amount: U64):
        tx.pay_in(self.gold, amount)
        dollars = tx.swap(self.exchange, self.gold, amount, get=self.usd, min_out=1, partial=True)
        tx.pay_out(self.usd, dollars)
        self.return_rest(tx)

    def return_rest(self, tx: Call):
        tx.leave(self.gold, 0)

    @invariant
    def no_gold_stays(self, _step):
        return self.holds(self.gold) == 0


class ForgetfulSeller(Seller):
    def return_rest(self, tx: Call):
        """Assumes that the exchange has taken everything."""


# ---- a minimum from a signed price


class OracleFund(Treasury):
    exchange: Exchange
    oracle: OracleKey

    MIN_PERCENT = 99

    @action
    def buy(self, tx: Call, amount: U64, price: Price):
        price.require_signed(self.oracle, within=6)
        min_out = price.of(amount) * self.MIN_PERCENT // 100
        tx.swap(self.exchange, self.usd, amount, get=self.gold, min_out=min_out)


class TolerantOracleFund(OracleFund):
    MIN_PERCENT = 80


# ---- a minimum from a pool's present price


class ManagedSpotFund(Treasury):
    exchange: Exchange
    pool: grail.Pool

    @action
    def buy(self, tx: Call, amount: U64):
        self.check_manager(tx)
        fair = grail.mul_div(amount, self.pool.holds(self.gold), self.pool.holds(self.usd))
        tx.swap(self.exchange, self.usd, amount, get=self.gold, min_out=fair - fair // 100)


class OpenSpotFund(ManagedSpotFund):
    def check_manager(self, tx: Call):
        """Anybody may."""


# ---- a credit for the part that is refunded


class Zap(grail.PooledApp):
    """Sells a deposit of gold for dollars, and gives a share for each dollar."""

    gold: Token
    usd: Token
    exchange: Exchange

    @action
    def enter(self, tx: Call, amount: U64):
        tx.pay_in(self.gold, amount)
        min_out = amount // 2 + 1
        got = tx.swap(self.exchange, self.gold, amount, get=self.usd, min_out=min_out, partial=True)
        tx.mint(got + self.count_rest())
        tx.leave(self.gold, 0)

    def count_rest(self):
        return 0

    @action
    def leave(self, tx: Call, shares: U64):
        tx.burn(shares)
        tx.pay_out(self.usd, shares)


class DoubleCountingZap(Zap):
    def count_rest(self):
        return self.holds(self.gold)


# ---- no twin


class Router(grail.PooledApp):
    """Trades only its caller's money, so any exchange and any minimum are the caller's own risk."""

    usd: Token
    gold: Token

    @action
    def buy(self, tx: Call, exchange: Exchange, amount: U64, min_out: U64):
        tx.pay_in(self.usd, amount)
        tx.pay_out(self.gold, tx.swap(exchange, self.usd, amount, get=self.gold, min_out=min_out))
