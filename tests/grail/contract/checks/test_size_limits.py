"""A class that is too large is refused while it is traced, with its costliest lines."""

# ruff: noqa: ARG002 -- actions have fixed parameters

import inspect

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

import grail
from grail import U64, Hash, Map, PooledApp, action, codec
from grail.contract.checks.size_limits import count_cbor_items
from grail.contract.circuits import compact
from grail.contract.circuits.compiler import Files
from grail.contract.compiled import app_bytes, compression
from grail.contract.pipeline import pooled_compiler
from grail.errors import DecodeError, TooLarge


def line_of(method, text: str) -> str:
    lines, first = inspect.getsourcelines(method)
    [at] = [i for i, line in enumerate(lines, first) if text in line]
    return f"test_size_limits.py:{at} in {method.__name__}"


@pytest.fixture
def no_keys(monkeypatch):
    """Only the deploy, which is within the limits, may get its key."""
    real = Files.compiled

    def compiled(files):
        assert files.traced.spec.name == "deploy"
        return real(files)

    monkeypatch.setattr(Files, "compiled", compiled)


@pytest.mark.usefixtures("no_keys")
def test_an_app_that_no_wallet_could_open_is_refused_before_its_keys_are_made():
    class Chain(PooledApp):
        last: Hash = 0

        @action
        def stretch(self, tx, number: U64):
            tx.require(number < 9, "too much")
            for _ in range(120):
                self.last = grail.hash(self.last, *[number + i for i in range(14)])

    with pytest.raises(TooLarge, match="128 MB") as refused:
        grail.compile_app(Chain)
    assert f"most: {line_of(Chain.stretch, 'grail.hash')}" in str(refused.value)


@pytest.mark.usefixtures("no_keys")
def test_the_three_costliest_lines_are_named(monkeypatch):
    monkeypatch.setattr(compact, "MAX_SUMS", 30_000)

    class Four(PooledApp):
        @action
        def go(self, tx, a: U64):
            for i in range(10**4):
                tx.require(a > i, "first")
                tx.require(all(a > i + j for j in range(2)), "second")
                tx.require(all(a < i + j for j in range(3)), "third")
                tx.require(all(a + j < i for j in range(4)), "fourth")

    with pytest.raises(TooLarge) as refused:
        grail.compile_app(Four)
    lines = (line_of(Four.go, text) for text in ("first", "second", "third", "fourth"))
    assert [line in str(refused.value) for line in lines] == [False, True, True, True]


@pytest.mark.usefixtures("no_keys")
def test_a_runaway_loop_is_stopped(monkeypatch):
    monkeypatch.setattr(compact, "MAX_SUMS", 30_000)

    class Endless(PooledApp):
        count: U64 = 0

        @action
        def spin(self, tx, number: U64):
            for i in range(10**12):
                tx.require(number > i, "too small")

    monkeypatch.setattr(codec, "MAX_ITEMS", 64)
    line = line_of(Endless.spin, "tx.require")
    with (
        pytest.warns(UserWarning, match=line.partition(" ")[0]),  # long before the refusal
        pytest.raises(TooLarge, match="10,000 constraints") as refused,
    ):
        grail.compile_app(Endless)
    assert line in str(refused.value)


def test_the_compiler_warns_of_a_description_that_wallets_refuse(monkeypatch):
    class Wordy(PooledApp):
        last: U64 = 0

        @action
        def note(self, tx, number: U64):
            self.last = number + 72

    monkeypatch.setattr(codec, "MAX_ITEMS", 100)
    with pytest.warns(UserWarning, match="100 values") as warned:
        described = pooled_compiler.describe(Wordy)
    raw, bundle = app_bytes.serialize(described), described.compiled.bundle
    count = count_cbor_items([raw])
    assert f"{count:,}" in str(warned[0].message)
    monkeypatch.setattr(codec, "MAX_ITEMS", count)
    app_bytes.parse(raw, bundle)
    monkeypatch.setattr(codec, "MAX_ITEMS", count - 1)
    with pytest.raises(DecodeError):
        app_bytes.parse(raw, bundle)


@settings(max_examples=50, derandomize=True, deadline=None)
@given(st.recursive(st.integers(0, 2**64 - 1) | st.text() | st.binary(max_size=300), st.lists))
def test_items_are_counted_at_all_depths_and_across_parts(value):
    def items(each):
        return 1 + sum(map(items, each)) if isinstance(each, list) else 1

    raw = codec.encode([value, bytes(300)])
    assert count_cbor_items([raw[:-300], raw[-300:-7], raw[-7:]]) == items(value) + 2


def test_the_limits_hold_for_all_actions_together_and_for_cached_ones(monkeypatch):
    class Two(PooledApp):
        counts: Map[U64, U64] = Map(capacity=7)

        @action
        def add(self, tx, key: U64):
            self.counts[key] += 1

        @action
        def add_more(self, tx, key: U64):
            self.counts[key] += self.STEP

    Two.STEP = 2
    sizes = [each.raw.sizes[0] for each in grail.compile_app(Two).circuits.values()]
    monkeypatch.setattr(compression, "MAX_PACKED", 1_000)
    with pytest.raises(TooLarge, match="1,000") as refused:
        pooled_compiler.pack_description(Two)
    assert line_of(Two.add, "+=") in str(refused.value)
    Two.STEP = 3
    monkeypatch.setattr(compact, "MAX_EXPANDED", sum(sizes) - 1)
    with pytest.raises(TooLarge) as refused:
        grail.compile_app(Two)
    assert line_of(Two.add, "+=") in str(refused.value)
    assert line_of(Two.add_more, "+=") in str(refused.value)
