"""A call mines all its blocks or none, on a model of Bitcoin's two rules for timestamps."""

import re
from types import SimpleNamespace

import anyio
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from grail.errors import NodeError
from grail.node import mining


class ModelNode:
    url = "http://model"

    def __init__(self, lead, clock_offset=0):
        self.now = 1_000_000.5
        self.clock_offset = clock_offset
        self.times = [int(self.now) + lead] * 11
        self.checks = 0

    @property
    def height(self):
        return len(self.times) - 11

    @property
    def median(self):
        return sorted(self.times[-11:])[5]

    async def call(self, _method):
        self.checks += 1
        return {"time": self.times[-1], "mediantime": self.median}

    async def generate(self, blocks):
        now = int(self.now) + self.clock_offset
        for _ in range(blocks):
            if self.median + 1 > now + 7_200:
                raise NodeError("TestBlockValidity failed: time-too-new", code=-1)
            self.times.append(max(self.median + 1, now))
        return [b""] * blocks

    async def sleep(self, seconds):
        self.now += seconds

    def mine(self, blocks):
        """Returns the error, if any."""
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(mining, "time", SimpleNamespace(time=lambda: self.now))
            patch.setattr(mining, "anyio", self)
            try:
                assert len(anyio.run(mining.mine_blocks, self, blocks, self.generate)) == blocks
            except NodeError as error:
                return error
        return None


@given(st.integers(7_000, 7_200), st.lists(st.integers(1, 700), min_size=1, max_size=5))
@example(7_180, [576])
@example(7_200, [1, 1, 6, 60])
def test_all_blocks_are_mined_or_none(lead, calls):
    node = ModelNode(lead)
    for blocks in calls:
        before = node.height
        error = node.mine(blocks)
        assert node.height - before == (0 if error else blocks)
        assert blocks > 20 or not error  # the faucet and a peg-in always get their blocks


@given(st.integers(7_100, 7_200), st.integers(800, 1_500))
def test_each_advice_of_the_hint_works(lead, blocks):
    node = ModelNode(lead)
    hint = node.mine(blocks).hint.replace(",", "")
    assert not ModelNode(lead).mine(int(re.search(r"at most (\d+)", hint)[1]))
    node.now += int(re.search(r"in (\d+) s", hint)[1])
    assert not node.mine(blocks)


def test_waiting_is_not_advised_for_more_blocks_than_ever_fit():
    node = ModelNode(-86_400)
    assert "again" not in node.mine(60_000).hint
    assert node.height == 0


def test_a_single_block_costs_no_check():
    node = ModelNode(0)
    assert not node.mine(1)
    assert node.checks == 0


def test_a_node_with_a_mocked_clock_still_mines():
    assert not ModelNode(86_400, clock_offset=86_400).mine(1_000)


def test_a_clock_that_was_set_back_gets_a_hint():
    assert "clock" in ModelNode(86_400).mine(1).hint
