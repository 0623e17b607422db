"""A stranger's description cannot make a wallet look up types among thousands of classes."""

import hashlib
from dataclasses import replace

import pytest

from grail import U64, PooledApp, action, codec
from grail.contract.compiled import app_bytes
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import DecodeError
from grail.protocol.charms.bundle import MAX_KINDS


class Counter(PooledApp):
    n: U64 = 0

    @action
    def bump(self, _):
        self.n += 1


def with_classes(count):
    true = describe(Counter)
    raw = app_bytes.serialize(true)
    parts = codec.decode(raw, max_bytes=len(raw))
    parts[2] += [[f"C{n}", [["serial", "u64"]], ["Number"]] for n in range(count - 1)]
    raw = codec.encode(parts)
    return app_bytes.parse(raw, replace(true.compiled.bundle, about=hashlib.sha256(raw).digest()))


def test_L12_a_description_has_no_more_classes_than_the_compiler_allows():
    assert len(with_classes(MAX_KINDS).coins) == MAX_KINDS
    with pytest.raises(DecodeError):
        with_classes(MAX_KINDS + 1)
