"""The second attempt of a compilation takes over the merged trials of the first."""

from unittest.mock import patch

import pytest
from sample_apps.written_apps import write_app

from grail.contract.checks import size_limits
from grail.contract.execution import branches
from grail.contract.pipeline import pooled_compiler

MEMBERS = """
sizes: Map[U64, U64] = Map(capacity=7)

@action
def fork(self, tx, n: U64):
    tx.emit("Went", n=n if n > 5 else n + 1)
"""
MERGED = "for step in range(4):\n    if n > step * step:\n        self.total += step\n"

BODIES = {
    "plain": MERGED,
    "forks in a merged method": MERGED + "for _ in range(2 if n > 20 else 1): self.total += n",
    "removes keys": MERGED + "if n in self.sizes: del self.sizes[n]",
    "own token": MERGED + "tx.pay_in(self.token, n)",
    "lookup": MERGED + "self.total += (3, 5, 8)[n]",
    "power": MERGED + "self.total += 2**n",
    "set": MERGED + "for step in STEPS: self.total += step",
}


@pytest.fixture
def compile_anew(monkeypatch):
    """Return a function that compiles a class whose first attempt is too large."""
    monkeypatch.setattr(size_limits, "MERGE_CONSTRAINTS", 5_000)

    def compile_class(body):
        app = write_app(body + "\nself.sizes[0] = n", "STEPS = {1, 2}", MEMBERS)[0]
        with patch.object(branches, "_trace_merged", wraps=branches._trace_merged) as merges:
            description = pooled_compiler._compile_uncached(app)
        assert "fork" in description.compiled.circuits  # so it has merged
        return description.compiled.vk, [call.args[1] for call in merges.mock_calls].count("put")

    return compile_class


@pytest.mark.parametrize("name", BODIES)
def test_the_id_is_that_of_a_new_trace(compile_anew, name):
    vk, merge_count = compile_anew(BODIES[name])
    with patch.object(branches, "_take_kept_trial", return_value=None):
        expected_vk, full_count = compile_anew(BODIES[name])
    assert vk == expected_vk
    if name in {"plain", "forks in a merged method", "removes keys"}:
        assert merge_count == full_count // 2
