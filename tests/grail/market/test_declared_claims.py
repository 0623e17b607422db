"""A market without exchanges values what apps say that they owe, and nothing else."""

import math
import pickle
from typing import Annotated

import joblib
import pytest
from lending_market import ALL
from lending_market import Market as Lending
from scenarios.trading_town import Town, sum_results
from stablecoin import Stable

import grail
from grail import U64, Map, Owner, Token, action
from grail.errors import InvalidInput
from grail.market.oracle import OracleFeed, SimulatedOracleFeed

ETH = {"start": "2000 USD per ETH", "fee_rate": 0}
Dollars = Annotated[U64, grail.AmountOf("usd")]
Shares = Annotated[U64, grail.AmountOf("own_token")]


class Loan:
    """Bob borrows 15,000 USD against 10 ETH, at a price of 2,000."""

    def __init__(self):
        self.sim = sim = grail.simulate()
        alice, bob, self.kim, self.olga = map(sim.wallet, ("alice", "bob", "kim", "olga"))
        self.usd = usd = alice.issue("1_000_000 USD", "USD", decimals=6).token
        self.eth = eth = bob.issue("10 ETH", "ETH", decimals=9).token
        lending = Lending(reserves=[usd, eth, sim.zkbtc], oracle=self.olga)
        self.app = app = alice.deploy(lending, name="LEND")
        self.olga.set_price(app, "2000 USD per ETH", "100000 USD per BTC")
        hers, self.account = (each.use(app.join()).opened[0].serial for each in (alice, bob))
        alice.use(app.supply(hers, usd, "100_000 USD"))
        alice.transfer(usd, "100_000 USD", self.kim)
        bob.use(app.supply(self.account, eth, "10 ETH"))
        bob.use(app.borrow(self.account, usd, "15_000 USD"))

    def make_market(self, prices, **options):
        return grail.Market(self.sim, prices, oracle=self.olga, **ETH | options)


def read_results(market):
    assert sum_results(market) == pytest.approx(0, abs=1e-6)
    results = {name: round(market.wallets[name]["result"], 1) for name in market.wallets}
    return {name: result for name, result in results.items() if result}


def test_a_market_without_exchanges_has_an_oracle_and_keepers_but_no_agents():
    loan = Loan()
    heights, prices = [], []
    loan.kim.keep().on_block(lambda: heights.append(loan.sim.height))
    market = loan.make_market([4, 5, 3])
    market.on_step(lambda step: prices.append((step.price, loan.app.metrics()["price ETH"])))
    height = loan.sim.height
    market.run()
    assert prices == [pytest.approx((2500, 25 * 10**7)), pytest.approx((1500, 15 * 10**7))]
    assert heights[-2:] == [height + 1, height + 2]
    assert [*market.wallets] == ["alice", "bob", "kim", "olga", "app LEND", "miners"]
    assert repr(market) == repr(market.wallets)
    assert len(market.exchanges) == len(market.positions) == len(market.trades) == 0
    assert len(loan.sim.wallets()) == 4


def test_wrong_arguments_of_a_market_without_exchanges_are_rejected():
    loan = Loan()
    for options in (
        *({"start": start} for start in (None, 2000, "2000 USD", "0 USD per ETH", "2 USD per X")),
        *({"traders": traders} for traders in (grail.Traders(per_step=3), "recorded")),
        {"token": loan.eth},
    ):
        with pytest.raises(InvalidInput):
            loan.make_market([1, 2], **options)
    with pytest.raises(InvalidInput) as caught:
        grail.Market(loan.app, [1, 2])
    assert "start=" in caught.value.hint
    with pytest.raises(InvalidInput, match="start"):
        grail.Market(Town().deploy_v2(), [1, 2], start="95000 USD per BTC")


def test_the_oracle_sets_the_prices_that_set_price_would(monkeypatch):
    def play():
        loan = Loan()
        market = loan.make_market(grail.random_walk(30, volatility=0.5, seed=2))
        market.run()
        [log] = loan.sim.world.prices.values()
        return [(actions, height, [p[:3] for p in prices]) for actions, height, prices in log]

    prices = play()
    monkeypatch.setattr(SimulatedOracleFeed, "_set_price", OracleFeed._set_price)
    assert prices == play()


def test_an_oracle_that_is_replaced_during_a_run_cannot_go_on():
    loan = Loan()
    market = loan.make_market([1, 1, 1])
    market.on_step(lambda _: loan.sim.set(loan.app, oracle=loan.kim))
    with pytest.raises(InvalidInput, match="olga"):
        market.run()


def test_a_liquidation_moves_the_bonus_from_the_borrower():
    loan = Loan()
    market = loan.make_market([2000, 1600])
    market.on_step(
        lambda _: loan.kim.use(loan.app.liquidate(loan.account, loan.usd, ALL, loan.eth))
    )
    assert read_results(market.run()) == {"kim": 750, "bob": -750}


@pytest.mark.parametrize("lag", [0, 1])
def test_bad_debt_is_the_apps_loss_even_if_its_oracle_is_late(lag):
    market = Loan().make_market([2000, 1200], lag=lag).run()
    assert read_results(market) == {"bob": 3_000, "app LEND": -3_000}


def test_the_stablecoins_bad_debt_is_its_loss():
    sim = grail.simulate()
    bob, olga = sim.wallet("bob"), sim.wallet("olga")
    dai = bob.deploy(Stable(btc=sim.zkbtc, oracle=olga, least=1), name="DAI", decimals=6)
    sim.mint(sim.zkbtc, "1 BTC", to=bob)
    market = grail.Market(sim, [10, 8, 4], start="100000 DAI per BTC", oracle=olga, fee_rate=0)
    bob.use(dai.adjust(bob.use(dai.open()).returned, "1 BTC", "50_000 DAI"))
    with pytest.warns(UserWarning, match="on_step"):  # these calls came too early to count
        assert read_results(market.run(1)) == {}
    assert read_results(market.run()) == {"bob": 10_000, "app DAI": -10_000}
    assert not [name for name in (*dai.metrics(bob), *dir(dai)) if "_claim" in name]


class Vault(grail.PooledApp):
    """Has shares, bets in coins, and credits in a map. It declares no claim."""

    usd: Token
    credits: Map[Owner, U64] = Map()
    owed: U64 = 0

    class Bet(grail.Guarded):
        winner: Owner
        prize: U64

    @action
    def invest(self, tx, amount: U64):
        tx.pay_in(self.usd, amount)
        tx.mint(amount)

    @action
    def bet(self, tx, amount: U64):
        tx.pay_in(self.usd, amount)
        tx.open(self.Bet(winner=tx.sender, prize=3 * amount))
        self.owed += 3 * amount

    @action
    def credit(self, tx, amount: U64):
        tx.pay_in(self.usd, amount)
        self.credits[tx.sender] += amount
        self.owed += amount


class ValuedVault(Vault):
    @grail.metric(claim=True)
    def stake(self, shares: Shares) -> Dollars:
        return (self.holds(self.usd) - self.owed) * shares // self.shares

    @grail.metric(claim=True)
    def prize(self, bet: Vault.Bet, owner: Owner) -> Dollars:
        return bet.prize if owner == bet.winner else 0

    @grail.metric(claim=True)
    def balance(self, owner: Owner) -> Dollars:
        return self.credits[owner]


def play_vault(app_class, sim=None):
    sim = sim or grail.simulate()
    ann, bob, cid, dan = map(sim.wallet, ("ann", "bob", "cid", "dan"))
    usd = ann.issue("1000 USD", "USD", decimals=6).token
    ann.issue("1 ETH", "ETH", decimals=9)
    for wallet in bob, cid:
        ann.transfer(usd, "100 USD", wallet)
    vault = ann.deploy(app_class(usd=usd), name="VAULT")
    ann.use(vault.invest("400 USD"))
    market = grail.Market(sim, [1, 2], **ETH)

    @market.on_step
    def act(_step):
        ann.transfer(vault, 100 * 10**6, dan)
        bob.use(vault.bet("10 USD"))
        cid.use(vault.credit("50 USD"))

    return market.run()


def test_claims_take_shares_coins_and_owners_and_keep_the_apps_id():
    market = play_vault(ValuedVault)
    assert read_results(market) == {"ann": -15, "dan": -5, "bob": 20}
    assert market.wallets["dan"]["value"] == 95


def test_a_claim_changes_no_id():
    def make_jar(*, has_claim):
        class Jar(grail.PooledApp):
            @action
            def fill(self, tx, sats: U64):
                tx.pay_in(grail.SATS, sats)

            if has_claim:

                @grail.metric(claim=True)
                def owed(self, _owner: Owner) -> Annotated[U64, grail.AmountOf("sats")]:
                    return 0

        return Jar

    plain, valued = (grail.compile_app(make_jar(has_claim=each)).vk for each in (False, True))
    assert plain == valued


@pytest.mark.parametrize(
    ("name", "holder"), [("stake", "ann"), ("prize", "bob"), ("balance", "cid")]
)
def test_a_claim_that_is_not_declared_is_unknown_beside_the_declared_ones(name, holder):
    class Partial(Vault):
        if name != "stake":
            stake = grail.metric(ValuedVault.stake.function, claim=True)
        if name != "prize":
            prize = grail.metric(ValuedVault.prize.function, claim=True)
        if name != "balance":
            balance = grail.metric(ValuedVault.balance.function, claim=True)

    wallets = play_vault(Partial).wallets
    unknown = {each for each in wallets if math.isnan(wallets[each]["result"])}
    assert unknown - {"dan"} == {holder, "app VAULT"}
    assert "claim=True" in wallets["app VAULT"]["note"]


@pytest.mark.parametrize("result", [lambda: 1 // 0, lambda: None, lambda: math.inf, lambda: "all"])
def test_a_claim_that_fails_is_unknown(result):
    class Failing(ValuedVault):
        @grail.metric(claim=True)
        def prize(self, _bet: Vault.Bet, _owner: Owner) -> Dollars:
            return result()

    wallets = play_vault(Failing).wallets
    for name in "bob", "app VAULT":
        assert math.isnan(wallets[name]["result"])
        assert "prize" in wallets[name]["note"]
    assert wallets["cid"]["result"] == 0


def test_a_study_warns_of_an_unknown_result_that_its_function_compares():
    def play(sim, _prices, _rng):
        return {"insolvent": play_vault(Vault, sim).wallets["app VAULT"]["result"] < 0}

    with joblib.parallel_config(n_jobs=1), pytest.warns(UserWarning, match="2 of 2.*claim=True"):
        grail.study(play, [1, 2], runs=2)


def test_a_claim_needs_a_holder_and_a_token():
    class NoToken(Vault):
        @grail.metric(claim=True)
        def owes(self, _owner: Owner) -> U64:
            return 0

    class NoHolder(Vault):
        @grail.metric(claim=True)
        def owes(self, _bet: Vault.Bet) -> Dollars:
            return 0

    for app_class in NoToken, NoHolder:
        with pytest.raises(InvalidInput, match="owes"):
            play_vault(app_class)


def test_positions_are_valued_only_when_somebody_asks_and_as_they_were(monkeypatch):
    def play(*, reads_at_once):
        town = Town()
        town.pool = town.deploy_v3(("1 BTC", 90_000, 100_000))
        market = grail.Market(town.pool, grail.random_walk(6))
        rows = [market.run(1).wallets["alice"] for _ in range(6 * reads_at_once)]
        return town, market if reads_at_once else market.run(), rows

    _, _, rows = play(reads_at_once=True)
    with monkeypatch.context() as patch:
        patch.delattr("grail.market.positions.PositionBook._read_position")
        town, market, _ = play(reads_at_once=False)
        assert len(market.exchanges.to_frame()) == 7
    town.alice.remove_liquidity(town.pool, "max", position=1)
    frame = pickle.loads(pickle.dumps(market.wallets)).to_frame()
    assert frame[frame.wallet == "alice"][1:].to_dict("records") == rows


class Raffle:
    """Three bets in a vault whose claim counts its runs, and an unrelated second app."""

    def __init__(self):
        self.valued = valued = []

        class Counted(Vault):
            factor: U64 = 1
            bonus: Map[U64, U64] = Map(capacity=7)

            @grail.metric(claim=True)
            def prize(self, bet: Vault.Bet, _owner: Owner) -> Dollars:
                valued.append(bet.serial)
                return (bet.prize + self.bonus[0]) * self.factor + self.height

        self.sim = sim = grail.simulate()
        ann = sim.wallet("ann")
        usd = ann.issue("1000 USD", "USD", decimals=6).token
        ann.issue("1 ETH", "ETH", decimals=9)
        self.vault = ann.deploy(Counted(usd=usd), name="VAULT")
        self.other = ann.deploy(Vault(usd=usd), name="OTHER")
        for _ in range(3):
            ann.use(self.vault.bet("10 USD"))

    def play(self, act, steps=1):
        market = grail.Market(self.sim, [1] * (steps + 1), **ETH)
        market.on_step(act)
        return market.run()

    def read_gain(self, market):
        """Return ann's result in units. The claims grow by 3 in each step, and cheats add none."""
        return round(market.wallets["ann"]["result"] * 10**6)


@pytest.mark.parametrize(
    ("cheat", "changed_claims"),
    [
        (lambda raffle: raffle.sim.set(raffle.other, owed=5), 0),
        (lambda raffle: raffle.sim.set(raffle.vault.positions[1], prize=5), 1),
        (lambda raffle: raffle.sim.set(raffle.vault, factor=2), 3),
        (lambda raffle: raffle.sim.set(raffle.vault, bonus={0: 7}), 3),
    ],
)
def test_a_cheat_values_claims_only_when_asked_and_again_only_if_they_may_differ(
    cheat, changed_claims
):
    raffle = Raffle()
    market = raffle.play(lambda _: (cheat(raffle), cheat(raffle)))
    assert raffle.valued == []

    raffle.sim.set(raffle.vault, factor=9, bonus={0: 1})  # too late to count
    assert raffle.read_gain(market) == 3
    market.wallets.to_frame()
    assert len(raffle.valued) == 3 + 3 + changed_claims  # at the start, and in the step


def test_few_cheats_wait_and_all_stay_neutral(monkeypatch):
    monkeypatch.setattr("grail.market.neutral_changes.MAX_WAITING", 2)
    raffle = Raffle()

    def act(step):
        raffle.sim.set(raffle.vault, factor=1 + step.number)
        raffle.sim.mint("USD", 1_000, "ann")

    market = raffle.play(act, steps=5)
    assert len(raffle.valued) == 3 * 6  # three cheats no longer wait
    frame = market.wallets.to_frame()
    gains = frame[frame.wallet == "ann"].result * 10**6
    assert list(gains.round()) == [0, 3, 6, 9, 12, 15]


def test_a_cheat_between_two_runs_is_neutral_and_values_no_claim():
    raffle = Raffle()
    market = grail.Market(raffle.sim, [1, 1, 1], **ETH).run(1)
    raffle.sim.set(raffle.vault, factor=2)
    market.run()
    assert raffle.valued == []
    assert raffle.read_gain(market) == 6


def test_an_edit_of_a_claim_before_a_change_between_two_runs_is_neutral():
    terms = {"factor": 1}

    class Edited(Vault):
        @grail.metric(claim=True)
        def prize(self, bet: Vault.Bet, _owner: Owner) -> Dollars:
            return bet.prize * terms["factor"]

    raffle = Raffle()
    ann = raffle.sim.wallet("ann")
    ann.use(ann.deploy(Edited(usd="USD")).bet("10 USD"))
    market = grail.Market(raffle.sim, [1, 1, 1], **ETH)
    market.on_step(lambda _: raffle.sim.set(raffle.other, owed=5))
    assert raffle.read_gain(market.run(1)) == 3

    terms["factor"] = 2
    raffle.sim.mint("USD", 1_000, "ann")
    assert raffle.read_gain(market.run()) == 6


def test_a_claim_is_valued_again_after_a_cheat_in_an_app_that_it_reads():
    class Rate(grail.PooledApp):
        apps_may_read = True
        factor: U64 = 1

    class Indexed(Vault):
        rate: Rate

        @grail.metric(claim=True)
        def prize(self, bet: Vault.Bet, _owner: Owner) -> Dollars:
            return bet.prize * self.rate.factor

    raffle = Raffle()
    ann = raffle.sim.wallet("ann")
    rate = ann.deploy(Rate())
    ann.use(ann.deploy(Indexed(usd="USD", rate=rate)).bet("10 USD"))
    market = raffle.play(lambda _: raffle.sim.set(rate, factor=2))
    values = market.wallets.to_frame().query("wallet == 'ann'").value
    assert values.iloc[1] - values.iloc[0] == pytest.approx(30, abs=0.001)
    assert raffle.read_gain(market) == 3
