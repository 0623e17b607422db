"""The compiler skips work that cannot change its result, and announces work that takes long."""

import io
import sys
from unittest.mock import patch

import pytest

import grail
from grail import U64, Map, action
from grail.contract.circuits import compiler
from grail.contract.circuits.key_cache import Cache
from grail.contract.execution import branches
from grail.contract.execution.tracer_checks import watched_code
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.pooled_compiler import describe
from grail.crypto.schnorr import tagged_hash


def define_tiers(limits):
    class Tiers(grail.PooledApp):
        total: U64 = 0

        @action
        def add(self, _tx, n: U64):
            for limit in limits:
                if n > limit:
                    self.total += 1

    return Tiers


def test_a_repeated_check_traces_and_watches_but_does_not_fork_again():
    app = define_tiers([1, 2, 3, 4])
    first = describe(app)
    with (
        patch.object(branches, "TracedCall", wraps=branches.TracedCall) as runs,
        patch.object(watched_code, "check_traced_code", return_value=[]) as watch,
    ):
        assert describe(app) is first
        assert describe(app) is first
    assert runs.call_count == 2 * len(first.methods)
    assert watch.call_count == 2


@pytest.mark.parametrize("is_hidden", [False, True])
def test_an_id_does_not_depend_on_an_earlier_search(monkeypatch, is_hidden):
    if is_hidden:  # as for a constant that no fingerprint covers
        monkeypatch.setattr(pooled_compiler, "summarize_version", lambda _: None)
    limits = [1, 2, 3, 4]
    app = define_tiers(limits)
    assert len(describe(app).methods["add"].paths) == 1
    del limits[1:]
    assert len(describe(app).methods["add"].paths) == 2
    assert describe(app).compiled.vk == describe(define_tiers([1])).compiled.vk


def test_a_witness_program_is_hashed_only_on_request():
    class Tally(grail.PooledApp):
        counts: Map[U64, U64] = Map(capacity=7)

        @action
        def add(self, _tx, key: U64):
            self.counts[key] += 1

    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        alice.use(alice.deploy(Tally).add(1))
    circuit = describe(Tally).compiled.circuits["add"]
    assert "digest" not in vars(circuit.raw)
    assert circuit.digest == tagged_hash("grail/circuit", circuit.raw.sha256 + circuit.program)


class Terminal(io.StringIO):
    def isatty(self):
        return True


@pytest.mark.parametrize(
    ("stream_class", "threshold", "is_announced"),
    [(Terminal, 1, True), (Terminal, compiler.LARGE_CIRCUIT_BYTES, False), (io.StringIO, 1, False)],
)
def test_a_large_proving_key_is_announced_before_it_is_made(
    monkeypatch, tmp_path, stream_class, threshold, is_announced
):
    r1cs = describe(define_tiers([1])).compiled.circuits["deploy"].r1cs
    stream = stream_class()
    texts_at_setup = []

    def make_keys(*_, **__):
        texts_at_setup.append(stream.getvalue())
        return b"proving key", b"verifying key"

    monkeypatch.setattr(sys, "stderr", stream)
    monkeypatch.setattr(compiler, "LARGE_CIRCUIT_BYTES", threshold)
    monkeypatch.setattr(compiler.groth16, "setup", make_keys)
    files = compiler.Files(pytest.fail, b"seed", Cache(tmp_path / "keys"))
    files.pk(r1cs)
    files.pk(r1cs)
    assert ["proofs=False" in text for text in texts_at_setup] == [is_announced]
    assert stream.getvalue().count("proofs=False") == is_announced
