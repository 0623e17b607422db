"""A new pool must not keep most of its reserves for ever."""

import pytest

import grail
from grail.errors import InvalidInput


@pytest.mark.parametrize("way", ["create_pool", "deploy"])
def test_a_pool_that_would_lock_over_half_is_rejected_and_one_with_more_units_is_not(way):
    alice = grail.simulate().wallet("alice")
    gold, usd = (alice.issue(10**6, name).token for name in ("GOLD", "USD"))

    def create(units):
        if way == "deploy":
            return alice.deploy(grail.Pool(asset_a=gold, asset_b=usd, fee=30), a=units, b=units)
        return alice.create_pool(gold, units, usd, units).pool

    with pytest.raises(InvalidInput) as caught:
        create(1_999)
    assert caught.value.error_code == "mostly_locked"
    assert caught.value.details == {"shares": "1999", "locked_shares": "1000"}
    assert alice.balance(gold) == 10**6
    assert alice.remove_liquidity(create(10_000), "max").gets["GOLD"] == 9_000
