"""`HeaderChain` gives the same results as the plain rules, for random trees of headers."""

from __future__ import annotations

import math
import random
from dataclasses import replace

import pytest
from fakes.made_chain import START, MadeChain, mine
from harness.sample_size import sample_size
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from grail.bitcoin import spv
from grail.bitcoin.network import REGTEST, Chain
from grail.bitcoin.spv import Header, HeaderChain, PinnedHeader, Tip
from grail.errors import DecodeError, Incorrect, InvalidInput
from grail.types import BlockHash

PERIOD = 8
WINDOW = 12
SHORT = Chain("short", "bcrt", REGTEST.genesis_hash, 0x207FFFFF, retarget_interval=PERIOD)


class Plain:
    """The rules for headers. Each header is checked alone, against the list of its ancestors."""

    def __init__(self, chain: Chain, pinned: PinnedHeader) -> None:
        self.chain, self.start = chain, pinned.height
        self.paths = {pinned.header.hash: [pinned.header]}

    @property
    def best(self) -> list[Header]:
        return max(self.paths.values(), key=work)  # of equal ones, the first

    @property
    def tip(self) -> Tip:
        best = self.best
        return Tip(self.start + len(best) - 1, best[-1].hash, work(best))

    def bits_after(self, path: list[Header]) -> int:
        if self.chain.no_retarget or (self.start + len(path)) % PERIOD:
            return path[-1].bits
        wanted = PERIOD * 600
        span = min(max(path[-1].time - path[-PERIOD].time, wanted // 4), wanted * 4)
        target = spv.target_from_bits(path[-1].bits) * span // wanted
        return spv.bits_from_target(min(target, spv.target_from_bits(self.chain.pow_limit_bits)))

    def median(self, path: list[Header]) -> int | None:
        times = sorted(header.time for header in path[-11:])
        return None if len(times) < 11 and self.start else times[len(times) // 2]

    def fault(self, header: Header, path: list[Header] | None, latest: float) -> str | None:
        if path is None:
            return f"its parent {header.previous} is not known"
        if self.start + len(path) <= self.tip.height - WINDOW:
            return f"forks off more than {WINDOW} blocks below the tip"
        if header.bits != self.bits_after(path):
            return f"bits {header.bits:08x}, expected {self.bits_after(path):08x}"
        if int.from_bytes(header.hash, "little") > spv.target_from_bits(header.bits):
            return "its hash is not below its target"
        if header.time <= (self.median(path) or 0):
            return f"time {header.time} is not above median {self.median(path)}"
        if header.time > latest:
            return f"time {header.time} is above {latest:.0f}, two hours from now"
        return None

    def extend(self, headers: list[Header], latest: float) -> str | None:
        """Add all headers or none. Returns the message of the refusal, if there is one."""
        paths = dict(self.paths)
        for header in headers:
            if header.hash not in paths:
                if fault := self.fault(header, paths.get(header.previous), latest):
                    return f"header {header.hash}: {fault}"
                paths[header.hash] = [*paths[header.previous], header]
        self.paths = paths
        return None


def work(path: list[Header]) -> int:
    return sum(spv.work_of(header.bits) for header in path[1:])


def batch(plain: Plain, chance: random.Random) -> list[Header]:
    """Headers that mostly follow each other. A few fork off, repeat, or break a rule."""
    paths, path, headers = list(plain.paths.values()), plain.best, list[Header]()
    for _ in range(chance.randrange(15)):
        if chance.random() < 0.15:
            path = chance.choice(paths)
        if chance.random() < 0.1:
            headers.append(chance.choice(paths)[-1])
        median = plain.median(path) or START
        time = chance.choice([median + 1, path[-1].time + 300, path[-1].time + 2_000])
        good = Header(4, path[-1].hash, chance.randbytes(32), time, plain.bits_after(path), 0)
        bad = [
            replace(good, time=median),
            replace(good, bits=good.bits - 1),
            replace(good, previous=BlockHash(bytes(32))),
        ]
        header = chance.choice(bad) if chance.random() < 0.03 else good
        headers.append(header if chance.random() < 0.02 else mine(header))
        path = [*path, headers[-1]]
        paths.append(path)
    return headers


@seed(1)
@settings(max_examples=sample_size(150))
@given(st.sampled_from([REGTEST, SHORT]), st.sampled_from([0, PERIOD]), st.integers(0, 2**32))
def test_S10_batches_of_headers_follow_the_plain_rules(
    chain: Chain, start: int, number: int
) -> None:
    chance, pinned = random.Random(number), MadeChain(chain, start).pinned
    plain, known = Plain(chain, pinned), HeaderChain(chain, pinned)
    for _ in range(8):
        headers, before, refusal = batch(plain, chance), known.copy(), None
        latest = math.inf
        if headers and chance.random() < 0.2:
            latest = max(header.time for header in headers) - chance.randrange(2)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(spv, "FORK_WINDOW", WINDOW)
            try:
                known.extend_raw([header.serialize() for header in headers], latest)
            except Incorrect as exc:
                refusal = str(exc)
        assert refusal == plain.extend(headers, latest)
        assert known._nodes.keys() == plain.paths.keys()
        same = [known]
        if known.height_of(before.tip.hash) is not None:
            before.add(known.above(before.tip.hash))
            same.append(before)
        best = plain.best
        for each in same:
            assert (each.tip, each.median_time) == (plain.tip, plain.median(best))
            assert each.block_work == spv.work_of(best[-1].bits)
            assert [each.header_at(start + at) for at in range(len(best))] == best


@pytest.mark.parametrize("size", [0, 79, 81])
def test_bytes_of_another_length_are_no_header(size: int) -> None:
    chain = MadeChain()
    known = HeaderChain(REGTEST, chain.pinned)
    with pytest.raises(DecodeError, match=f"header: got {size} bytes, expected 80"):
        known.extend_raw([chain.mine().header.serialize(), bytes(size)])
    assert known.tip.height == 0


def test_checked_headers_are_added_only_on_the_tip() -> None:
    chain = MadeChain()
    chain.mine_many(3)
    ahead, behind = HeaderChain(REGTEST, chain.pinned), HeaderChain(REGTEST, chain.pinned)
    ahead.extend(chain.headers)
    with pytest.raises(InvalidInput, match="not the tip"):
        behind.add(ahead.above(chain.headers[0].hash))
    assert behind.tip.height == 0
