"""The default fee rate follows the node's estimate, and is never below the node's minimum."""

from __future__ import annotations

from decimal import Decimal
from types import SimpleNamespace

import anyio
import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.errors import NodeError, NodeUnfit, Unavailable
from grail.wallet import fee_rates


@pytest.mark.parametrize(
    ("minimum", "estimate", "rate"),
    [
        (100, None, 2),
        (100, 100, 1),
        (1_000, 2_003, 2),  # the wallets' own payments
        (1_000, 12_400, 13),
        (5_000, None, 7),
        (1_000, 1_000, 1),
        (5_000, 5_000, 7),  # a full mempool: Core raises its estimate to its minimum
        (29_990, 29_990, 31),
        (30_000, 12_400, 32),  # the estimate is older than the minimum
    ],
)
def test_the_usual_rate(minimum, estimate, rate):
    assert fee_rates.compute_default_rate(minimum, estimate) == rate


@given(st.integers(0, 10**7), st.none() | st.integers(0, 10**7))
def test_the_node_takes_the_usual_rate_and_the_lowest_one(minimum, estimate):
    assert (
        fee_rates.compute_default_rate(minimum, estimate)
        >= fee_rates.round_up_to_sat_per_vb(minimum)
        >= minimum / 1_000
    )


def answering(answer):
    async def call(*_):
        if isinstance(answer, Exception):
            raise answer
        return answer

    return SimpleNamespace(call=call)


@pytest.mark.parametrize(
    ("answer", "estimate"),
    [
        ({"feerate": Decimal("0.00012400"), "blocks": 6}, 12_400),
        ({"errors": ["Insufficient data or no feerate found"], "blocks": 0}, None),
        ({"feerate": Decimal(-1)}, None),
        (NodeError("Fee estimation disabled", code=-32603), None),
        (NodeUnfit("estimatesmartfee is not allowed (403)"), None),
    ],
)
def test_a_node_without_an_estimate_stops_no_payment(answer, estimate):
    assert anyio.run(fee_rates.fetch_fee_estimate, answering(answer)) == estimate


def test_a_node_that_is_down_is_not_taken_for_one_without_an_estimate():
    with pytest.raises(Unavailable):
        anyio.run(fee_rates.fetch_fee_estimate, answering(Unavailable("down")))
