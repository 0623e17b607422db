"""A broken invariant does not show a private argument."""

import traceback

import pytest
from sample_apps.private_actions import make_app

import grail

PIN = 918_273_645

INVARIANT = """\
@grail.invariant
def is_known(self, step):
    return step.action != "run" or {1: True}[step.args.n]"""


@pytest.mark.parametrize(("type_", "is_shown"), [("U64", True), ("Private[U64]", False)])
def test_an_invariants_own_error_quotes_only_public_arguments(type_, is_shown):
    alice = grail.simulate(invariants=True).wallet("alice")
    app = alice.deploy(make_app("assert n > 0", f"n: {type_}", INVARIANT), boss=alice)
    with pytest.raises(grail.InvariantBroken) as caught:
        alice.use(app.run(PIN))
    assert (str(PIN) in "".join(traceback.format_exception(caught.value))) == is_shown
