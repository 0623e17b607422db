"""New pickles carry a version."""

from __future__ import annotations

import copy
import pickle

import pytest

import grail
from grail.errors import InvalidInput
from grail.storage import pickles


def things() -> dict[str, object]:
    sim = grail.simulate()
    alice = sim.wallet("alice")
    a, b = (alice.issue(10**9, name).token for name in "AB")
    pool = alice.deploy(grail.Pool(asset_a=a, asset_b=b, fee=30), a=10**6, b=10**6)
    receipt = alice.use(pool.swap(1_000, a_to_b=True))
    found = {"simulation": sim, "wallet": alice, "app": pool, "receipt": receipt}
    return found | {"state": pool.state, "history": pool.history(), "list": sim.balances()}


@pytest.mark.parametrize(
    "name", ["simulation", "wallet", "app", "receipt", "state", "history", "list"]
)
def test_a_pickle_of_a_later_release_is_refused_before_its_classes_are_looked_for(
    name: str, monkeypatch
) -> None:
    thing = things()[name]
    for protocol in (2, pickle.HIGHEST_PROTOCOL):
        assert str(pickle.loads(pickle.dumps(thing, protocol))) == str(thing)
    assert str(copy.copy(thing)) == str(copy.deepcopy(thing)) == str(thing)
    with monkeypatch.context() as later:
        later.setattr(pickles, "VERSION", pickles.VERSION + 1)
        pickled = pickle.dumps(thing)
    for folder in (b"simulation", b"client", b"views"):  # that release has other modules
        pickled = pickled.replace(b"grail." + folder, b"grail." + folder.upper())
    with pytest.raises(InvalidInput, match=f"version {pickles.VERSION + 1}"):
        pickle.loads(pickled)
