"""An action with a private parameter shows its sender only if it uses it, or after a warning."""

import pytest
from sample_apps.private_actions import make_app
from scenarios.risks import rejected

import grail
from grail.contract.language.private import PrivacyError
from grail.contract.pipeline.pooled_compiler import trace_trials

FUNDED = "def start(self, tx):\n    tx.pay_in(SATS, 50_000)"


@pytest.fixture(scope="module", params=["simulation", "chain"])
def network(request):
    if request.param == "simulation":
        yield grail.simulate()
    else:
        with grail.local(1, 1, proofs=False, automine=True) as chain:
            yield chain


def test_a_call_that_does_not_reach_tx_sender_has_no_sender(network):
    body = "assert n > 5\nif is_boss: assert tx.sender == self.boss\ntx.pay_out(SATS, 5_000)"
    alice = network.wallet("alice")
    app = alice.deploy(make_app(body, "n: Private[U64], is_boss: bool", FUNDED), boss=alice)
    for is_boss, sender in ((False, None), (True, "alice")):
        alice.use(app.run(6, is_boss))
        assert app.history()[-1].sender == sender


def test_a_private_value_cannot_decide_whether_the_sender_signs():
    with pytest.raises(PrivacyError, match=r"tx\.sender"):
        trace_trials(make_app("assert n > 5 or tx.sender == self.boss"))
    app = make_app("sender = tx.sender\nassert n > 5 or sender == self.boss")
    assert len(trace_trials(app).runs["run"]) == 1


def test_a_merkle_proof_without_a_nullifier_warns_of_the_callers_coin(network):
    board = make_app(
        "assert grail.hash(grail.hash(note), path[0]) == self.root\ntx.emit('Posted')",
        "note: Note, path: Private[Annotated[list[Hash], Length(1)]]",
        "root: Hash",
    )
    note, sibling = grail.Note(), grail.hash(1)
    alice = network.wallet("alice")
    app = alice.deploy(board, boss=alice, root=grail.hash(grail.hash(note), sibling))
    with rejected(match="coin"):
        alice.use(app.run(note, [sibling]))
