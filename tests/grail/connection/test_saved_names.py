"""`save` warns if its name is a file's, and the hint's way keeps the state."""

from pathlib import Path

import pytest

import grail


@pytest.fixture(scope="module", params=["simulation", "chain"])
def net(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        net.wallet("teacher").issue(1_000, "GOLD")
        yield net


@pytest.mark.parametrize("name", ["market.pkl", "lesson/market.pickle", "./market", r"C:\market"])
def test_a_files_name_warns_and_still_names_the_state(net, name):
    with pytest.warns(UserWarning, match=r"grail\.dump") as caught:
        net.save(name)
    assert [each.filename for each in caught] == [__file__]
    net.wallet("teacher").transfer("GOLD", 1, net.wallet("pupil"))
    net.revert(name)
    assert net.wallet("teacher").balance("GOLD") == 1_000


@pytest.mark.filterwarnings("error")
def test_only_a_path_warns(net):
    for name in "funded", "v1.2", "BTC/USD", "after.deploy":
        net.save(name)
    with pytest.warns(UserWarning, match="no file"):
        net.save(Path("market"))


def test_the_hint_keeps_the_state(net, tmp_path):
    sim = net if net.name == "simulation" else grail.simulate(fork=net)
    grail.dump(sim, tmp_path / "market.pickle")
    assert grail.load(tmp_path / "market.pickle").wallet("teacher").balance("GOLD") == 1_000
