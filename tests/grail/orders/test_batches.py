"""How a keeper cuts many orders into fills."""

import random
from unittest.mock import patch

import pytest

from grail import SATS
from grail.client.exchanges.market import Quotes
from grail.errors import InvalidInput
from grail.keeper.orders import MAX_PASSES


def place_raw(sim, token, units, least, expires=10**6):
    return sim.alice.place(sim.desk.app, {token: units, SATS: 1_500}, least=least, expires=expires)


@pytest.mark.parametrize("seed", range(3))
def test_L15_no_batch_is_rejected_and_each_order_costs_few_quotes(sim, seed):
    rng = random.Random(seed)
    for _ in range(100):
        units = int(10 ** rng.uniform(1, 8))
        place_raw(sim, rng.choice([sim.x, sim.y]), units, int(units * rng.uniform(0.97, 1.01)))
    with (
        patch.object(Quotes, "try_sell", autospec=True, side_effect=Quotes.try_sell) as quote,
        patch.object(sim.dora, "use", wraps=sim.dora.use) as use,
    ):
        assert not sim.serve()
    assert use.call_count == len(sim.desk.app.events("Filled")) > 1
    assert quote.call_count <= 3 * MAX_PASSES * 100
    pool = sim.net.pool(sim.pool)
    for order in sim.desk.orders():
        assert pool.quote(order.direction.token, order.amount_in).amount_out < order.least


def test_batches_are_full_and_the_oldest_direction_goes_first(sim):
    for token in [sim.y] + [sim.x] * 40:
        place_raw(sim, token, 1_000, 900)
    assert not sim.serve()
    fills = [(event.token, event.amount_in) for event in sim.desk.app.events("Filled")]
    assert fills == [("Y", 1_000), ("X", 32_000), ("X", 8_000)]


@pytest.mark.parametrize("expires", [0, 10**6])
def test_L15_an_order_that_the_network_rejects_stops_no_other(sim, monkeypatch, expires):
    for _ in range(9):
        place_raw(sim, sim.x, 1_000, 900, expires)
    poison = sim.desk.orders()[2]
    use = sim.dora.use

    def reject_poison(call, **options):
        if poison in call.given[0]:
            raise InvalidInput(repr(call))
        return use(call, **options)

    monkeypatch.setattr(sim.dora, "use", reject_poison)
    assert len(sim.serve()) == 1
    assert sim.desk.orders() == [poison]


def test_L15_a_rejected_large_order_does_not_hide_the_orders_behind_it(sim, monkeypatch):
    place_raw(sim, sim.x, 10**8, 1)
    [large] = sim.desk.orders()
    for _ in range(40):
        place_raw(sim, sim.x, 100_000, 99_000)  # only the large order's price impact is too much
    use = sim.dora.use

    def reject_large(call, **options):
        if large in call.given[0]:
            raise InvalidInput(repr(call))
        return use(call, **options)

    monkeypatch.setattr(sim.dora, "use", reject_large)
    assert sim.serve()
    assert sim.desk.orders() == [large]
