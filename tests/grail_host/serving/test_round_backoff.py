"""The pause before a higher round: doubled, capped, and none where nothing was promised."""

from __future__ import annotations

import asyncio

from fakes.simulator import outpoint, simulated

from grail_host.serving.round_backoff import MAX_DELAY, MAX_OUTPOINTS, RoundBackoff

A, B = outpoint("a"), outpoint("b")


def test_a_higher_round_waits_and_a_first_or_equal_one_does_not():
    async def main() -> list[float]:
        held, loop, waited = RoundBackoff(), asyncio.get_running_loop(), []
        for outpoints, number in (
            ([A], 7),
            ([A], 7),
            ([B], 8),
            ([A, B], 8),
            ([A], 6),
        ):
            before = loop.time()
            await held.wait(outpoints, number)
            waited.append(loop.time() - before)
            if number == 7:
                held.record_promise(outpoints, number)
        return waited

    waited = simulated(main)
    assert waited[:3] == [0, 0, 0]
    assert MAX_DELAY / 2 <= waited[3] <= MAX_DELAY
    assert waited[4] == 0


def test_the_pause_doubles_and_is_over_once_that_time_has_passed():
    async def main() -> tuple[float, float, float]:
        loop, took = asyncio.get_running_loop(), []
        for number in (1, 3):
            held = RoundBackoff()
            held.record_promise([A], number)
            before = loop.time()
            await held.wait([A], number + 1)
            took.append(loop.time() - before)
        held.record_promise([A], 3)
        await asyncio.sleep(MAX_DELAY)
        before = loop.time()
        await held.wait([A], 4)
        return took[0], took[1], loop.time() - before

    one, three, none = simulated(main)
    assert 0.05 <= one <= 0.1
    assert 0.2 <= three <= 0.4
    assert none == 0


def test_S33_a_bounded_number_is_remembered():
    async def main() -> int:
        held = RoundBackoff()
        for number in range(MAX_OUTPOINTS + 5):
            held.record_promise([outpoint(str(number))], 1)
        return len(held._promised)

    assert simulated(main) == MAX_OUTPOINTS
