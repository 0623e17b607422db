"""The cards of a simulation show its present state, change nothing, and have a bounded cost."""

import pickle
from dataclasses import asdict

import pytest
from scenarios.card_apps import Bank, Exchange, deploy_exchange, read_card, read_chart

import grail
from grail import U64, Call, Map, PooledApp, Token, action
from grail.client.results import app_card
from grail.contract.execution import branches
from grail.simulation.engine.log import Log
from grail.simulation.reading import markets

pytestmark = pytest.mark.filterwarnings("error")


@pytest.fixture
def sim():
    return grail.simulate()


class Rebates(Exchange):
    """Its price depends on a map, to which each trade adds a key."""

    count: U64 = 0
    sizes: Map[U64, U64] = Map()

    @action
    def sell(self, tx: Call, token: Token, amount: U64):
        rate = 2 + self.sizes[0] + self.sizes[3]
        if token == self.btc:
            tx.pay_out(self.usd, amount // rate)
        else:
            tx.pay_out(self.btc, amount * rate)
        tx.pay_in(token, amount)
        self.count += 1
        self.sizes[0] += 1
        self.sizes[self.count] = 7


class Lockers(PooledApp):
    class Locker(grail.Guarded):
        owner: grail.Owner

    def before(self, tx: Call):
        tx.require(tx.height < 5_000, "too late")

    @action
    def lock(self, tx: Call, sats: U64):
        tx.open(self.Locker(owner=tx.sender), {grail.SATS: sats})


def test_an_exchange_shows_its_price_reserves_state_and_actions(sim):
    alice, pool = deploy_exchange(sim)
    assert read_chart(pool) is None
    alice.use(pool.sell("USD", "6_000 USD"))
    text = read_card(pool)
    # 606,000 USD for 10 * 600,000 / 605,982 GOLD
    assert "Price of 1 GOLD 61,204.18 USD +2.01 %" in text
    assert "GOLD reserve 9.9013 GOLD USD reserve 606,000.00 USD" in text
    assert "btc=GOLD, usd=USD, fee_bps=30" in text
    assert "sell(token: Token, amount: U64) Sell one token for the other." in text
    assert str(pool.contract) in text
    assert read_chart(pool) == ("USD per GOLD: from 60,000 to 61,204", 2)


def test_the_built_in_pool_has_the_card_of_an_exchange(sim):
    alice, _ = deploy_exchange(sim)
    alice.create_pool("GOLD", "2 GOLD", "USD", "100_000 USD", name="POOL")
    for result in sim.app("POOL"), sim.pool("POOL"):
        assert "Price of 1 GOLD 50,000.00 USD" in read_card(result)
        assert "Swap fee 0.30 %" in read_card(result)


def test_an_app_shows_its_holdings_and_its_authors_text_as_text(sim):
    alice = sim.wallet("alice")
    bank = alice.deploy(Bank(token=alice.issue("100 USD", "USD", decimals=2).token))
    alice.use(bank.deposit("12.50 USD"))
    text = read_card(bank)
    assert "USD held 12.5 USD deposits 1 balances 1 entry" in text
    assert "Keeps <b>deposits</b>." in text
    assert "Add <i>tokens</i>." in text
    assert read_chart(bank) == ("USD held: from 0 to 12.5", 2)


def test_holdings_include_guarded_coins_or_say_that_they_do_not(sim, monkeypatch):
    alice = sim.wallet("alice")
    app = alice.deploy(Lockers())
    sim.mint(grail.SATS, 500, app)
    for sats in 3_000, 4_000:
        alice.use(app.lock(sats))
    assert "Bitcoin held 7,500 sats Positions 2" in read_card(app)
    assert read_chart(app) is None
    monkeypatch.setattr(app_card, "MAX_POSITIONS", 1)
    assert "in the main UTXO 500 sats Positions 2" in read_card(app)


def test_an_authors_metrics_replace_the_guessed_key_figures(sim):
    class Measured(Bank):
        @grail.metric
        def score(self) -> U64:
            return self.deposits + 41

    text = read_card(sim.wallet("alice").deploy(Measured(token=sim.zkbtc)))
    assert "Score 41" in text
    assert "0 entries" not in text


def test_a_failing_hook_and_an_undone_deploy_become_notices(sim):
    with sim.undo():
        app = sim.wallet("alice").deploy(Lockers())
        sim.mine(5_000)
        assert "too late" in read_card(app)
    assert "not on this network" in read_card(app)
    assert "lock(sats)" in read_card(app)


def test_cards_do_not_change_a_simulation(sim):
    alice, pool = deploy_exchange(sim, Rebates)
    alice.use(pool.sell("USD", 100))
    before = pickle.dumps(sim), str(sim.trace())
    for result in sim, alice, pool:
        read_card(result)
    assert (pickle.dumps(sim), str(sim.trace())) == before


def test_a_card_does_not_ask_the_compiler(sim, monkeypatch):
    class Growing(PooledApp):
        index: U64 = 1

        def before(self, tx: Call):
            self.index = grail.mul_div(tx.height, 2**54, self.index)

        @action
        def touch(self, tx: Call):
            pass

    app = sim.wallet("alice").deploy(Growing())
    sim.mine(5_000)
    traced = []
    monkeypatch.setattr(branches, "find_execution_paths", lambda *a, **_: traced.append(a) or [])
    assert "app.state" in read_card(app)
    assert not traced


def test_recent_prices_equal_the_full_history_or_end_early(sim, monkeypatch):
    alice, pool = deploy_exchange(sim, Rebates)
    for _ in range(6):
        alice.use(pool.sell("USD", 100))
    expected = [(point.height, point.price) for point in reversed(sim.prices(pool))]
    assert len({price for _, price in expected}) == 7
    state = sim.world.find_app(pool.contract)
    assert list(markets.iter_recent_prices(sim.world, state, 60)) == expected
    monkeypatch.setattr(markets, "MAX_LOOKBACK", 4)
    assert list(markets.iter_recent_prices(sim.world, state, 60)) == expected[:1]


@pytest.mark.parametrize("app_class", [Exchange, Rebates])
def test_a_card_reads_no_more_of_a_longer_log(sim, monkeypatch, app_class):
    alice, pool = deploy_exchange(sim, app_class)
    read_row = Log.__getitem__
    rows = []
    monkeypatch.setattr(Log, "__getitem__", lambda log, i: rows.append(i) or read_row(log, i))
    counts = []
    for _ in range(2):
        for _ in range(600):
            alice.use(pool.sell("USD", 100))
        rows.clear()
        read_card(pool)
        counts.append(len(rows))
    assert counts[0] == counts[1] > 0


def test_a_chart_that_takes_too_long_is_omitted(sim, monkeypatch):
    alice, pool = deploy_exchange(sim)
    alice.use(pool.sell("USD", "6_000 USD"))
    monkeypatch.setattr(app_card, "CHART_CPU_SECONDS", -1)
    assert read_chart(pool) is None
    assert "61,204.18 USD" in read_card(pool)


def test_a_simulation_lists_apps_tokens_and_the_ends_of_many_wallets(sim):
    deploy_exchange(sim)
    for index in range(99):
        sim.wallet(f"user{index}")
    text = read_card(sim)
    assert "Apps (1) EX" in text
    assert "Tokens (3) zkBTC, GOLD, USD" in text
    assert "alice 90.00 GOLD 4,400,000.00 USD" in text
    assert "92 more" in text
    assert "user98" in text
    assert "user50" not in text


def test_a_wallet_shows_exact_balances_and_folds_further_tokens(sim):
    alice = sim.wallet("alice")
    sim.mint(sim.zkbtc, 226_362_145, to=alice)
    assert "zkBTC 226,362,145 sats of zkBTC" in read_card(alice)
    for index in range(7):
        alice.issue(2**64 - 1, f"T{index}", decimals=2)
    text = read_card(alice)
    assert "zkBTC 2.26362145 BTC T0 184,467,440,737,095,516.15" in text
    assert "More tokens (2) T5, T6" in text


def test_a_token_states_only_decimals_that_it_knows(sim):
    usd = sim.wallet("alice").issue("1 USD", "USD", decimals=2).token
    for token in usd, sim.token("USD"):
        assert '"1 USD" is 100 units' in read_card(token)
    for token in pickle.loads(pickle.dumps(usd)), grail.simulate().token(str(usd)):
        assert token == usd
        assert "decimals" not in read_card(token)
    assert list(asdict(usd)) == ["tag", "identity", "vk", "name"]
