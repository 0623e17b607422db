"""`save` rejects a file's name, and the hint's way keeps the state."""

from pathlib import Path

import pytest

import grail
from grail.errors import InvalidInput


@pytest.fixture(scope="module", params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        net.wallet("teacher").issue(1_000, "GOLD")
        yield net


@pytest.mark.parametrize(
    "name", ["market.pkl", "lesson/market.pickle", "./market", r"C:\market", "market.snapshot"]
)
def test_a_files_name_is_rejected(net, name):
    with pytest.raises(InvalidInput) as rejected:
        net.save(name)
    assert "grail.dump" in rejected.value.hint


def test_only_a_path_is_rejected(net):
    for name in "before", "v1.2", "BTC/USD", "after.deploy":
        net.save(name)
    with pytest.raises(InvalidInput, match="no file"):
        net.save(Path("market"))


def test_the_hint_keeps_the_state(net, tmp_path):
    sim = net if net.name == "simulation" else grail.simulate(fork=net)
    grail.dump(sim, tmp_path / "market.pickle")
    assert grail.load(tmp_path / "market.pickle").wallet("teacher").balance("GOLD") == 1_000
