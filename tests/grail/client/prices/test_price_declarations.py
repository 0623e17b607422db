"""What `PriceOf` can name, and how prices are read and stored."""

import contextlib
from typing import Annotated

import pytest
from hypothesis import given
from hypothesis import strategies as st
from sample_apps.pawnshop import Pawnshop, open_pawnshop

import grail
from grail import U64, AgreedPrice, MedianPrice, OracleKey, Price, PriceOf, Token, action
from grail.client.prices.records import PriceChange, StandingPrice, decode_changes, encode_changes
from grail.client.prices.signing import derive_signer
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import DecodeError, InvalidInput
from grail.wallet.oracle_cache import OracleCache


@pytest.fixture
def olga():
    wallet = grail.simulate().wallet("olga")
    for name in ("USD", "GOLD", "OIL"):
        wallet.issue(10**9, name)
    return wallet


def define_ticker(hint):
    class Ticker(grail.PooledApp):
        gold: Token
        usd: Token
        oracle: OracleKey
        last: U64 = 0

        @action
        def show(self, tx, price: hint):  # noqa: ARG002
            price.require_signed(self.oracle, within=0)
            self.last = price.value

    return Ticker


def deploy_ticker(olga, hint):
    return olga.deploy(define_ticker(hint)(gold="GOLD", usd="USD", oracle=olga), name="TICK")


@pytest.mark.parametrize(
    ("price_type", "fields", "text", "value"),
    [
        (MedianPrice, ("gold", "usd"), "3 USD per GOLD", 3 * 10**8),
        (AgreedPrice, ("gold", "usd"), "3 USD per GOLD", 3 * 10**8),
        (Price, ("sats", "own_token"), "60000 TICK per BTC", 60_000),
        (Price, ("gold", "sats"), "5 sats per GOLD", 5 * 10**8),
    ],
)
def test_each_type_of_price_and_of_token_is_filled_in(olga, price_type, fields, text, value):
    app = deploy_ticker(olga, Annotated[price_type, PriceOf(*fields)])
    olga.set_price(app, text)
    olga.use(app.show())
    assert app.state.last == value


@pytest.mark.parametrize(
    "annotation", [PriceOf, PriceOf("gold", "gold"), PriceOf("gold", "last"), PriceOf(1, None)]
)
def test_a_deploy_rejects_a_wrong_annotation(olga, annotation):
    with pytest.raises(InvalidInput, match="PriceOf"):
        deploy_ticker(olga, Annotated[Price, annotation])


def test_a_deployed_app_gets_its_annotation_later_and_keeps_its_id(olga):
    app = deploy_ticker(olga, Price)
    with pytest.raises(InvalidInput, match="PriceOf"):
        olga.set_price(app, "3 USD per GOLD")
    annotated = define_ticker(Annotated[Price, PriceOf("gold", "usd")])
    app = olga.simulation.app("TICK", annotated)
    olga.set_price(app, "3 USD per GOLD")
    olga.use(app.show())
    assert describe(annotated).compiled.vk == describe(define_ticker(Price)).compiled.vk


def test_a_subclass_may_redeclare_a_field_that_an_inherited_price_names(olga):
    class Index(define_ticker(Annotated[Price, PriceOf("gold", "usd")])):
        gold: U64

    oracle = grail.Oracle()
    app = olga.deploy(Index(gold=1, usd="USD", oracle=oracle))
    olga.use(app.show(oracle.sign(app, 5)))
    assert app.state.last == 5


@pytest.mark.parametrize("names_token", [True, False])
def test_several_prices_stand_apart_and_warn_unless_they_name_their_tokens(
    olga, names_token, monkeypatch
):
    gold_price = Annotated[Price, PriceOf("tokens[1]", "tokens[0]", names_token=names_token)]
    oil_price = Annotated[Price, PriceOf("tokens[2]", "tokens[0]", names_token=names_token)]

    class Basket(grail.PooledApp):
        tokens: list[Token] = [...] * 3
        oracle: OracleKey
        last: U64 = 0

        @action
        def show(self, tx, prices: tuple[gold_price, oil_price]):  # noqa: ARG002
            for index, price in enumerate(prices, 1):
                token = self.tokens[index] if names_token else None
                price.require_signed(self.oracle, within=0, of=token)
            self.last = prices[0].of(10) + prices[1].of(1)

    basket = Basket(tokens=["USD", "GOLD", "OIL"], oracle=olga)
    if not names_token:
        with pytest.raises(InvalidInput, match=r"prices_0.*prices_1"):
            olga.deploy(basket)
        monkeypatch.setattr("grail.simulation.wallet.check_prices", lambda *_: None)  # an old app
    app = olga.deploy(basket)
    olga.set_price(app, "3 USD per GOLD")
    with pytest.raises(InvalidInput, match="show: prices_1 is missing"):
        olga.use(app.show())
    with contextlib.nullcontext() if names_token else pytest.warns(match="USD per OIL"):
        olga.set_price(app, "4 USD per OIL")
    olga.use(app.show())
    assert app.state.last == 34


def test_the_derived_key_never_changes_since_deployed_apps_store_it():
    key = derive_signer(OracleCache(), bytes(32), describe(Pawnshop)).key
    assert key == 0x18D7218ED2830A45C8681CABE70BD21685B148080E2CD128538D323E9491227E


def test_a_written_price_is_exact():
    sim = grail.simulate()
    shop = open_pawnshop(sim)

    @given(st.integers(1, 10**11))
    def check(cents):
        sim.wallet("olga").set_price(shop, f"{cents // 100}.{cents % 100:02} USD per GOLD")
        assert shop.value(1) == cents

    check()


_NAMES = st.text('aé_"', min_size=1, max_size=3)
_NUMBERS = st.integers(1, 2**253)
_PRICES = st.builds(
    StandingPrice, _NAMES, _NAMES, st.integers(1, 2**64 - 1), _NUMBERS, _NAMES, _NUMBERS
)
_COUNTS = st.integers(0, 2**32)


@given(st.lists(st.builds(PriceChange, _COUNTS, _COUNTS, st.tuples(_PRICES)), max_size=3), _COUNTS)
def test_a_file_round_trips_and_a_truncated_one_is_rejected(changes, cut):
    raw = encode_changes(changes)
    assert decode_changes(raw, "file") == changes
    with pytest.raises(DecodeError):
        decode_changes(raw[: cut % len(raw)], "file")
