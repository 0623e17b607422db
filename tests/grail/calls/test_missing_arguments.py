"""An error's hint names the argument that is really missing."""

import re

import pytest

import grail
from grail.errors import InvalidInput

pytestmark = pytest.mark.filterwarnings("ignore:.*was never sent")


@pytest.fixture(scope="module", params=["simulation", "chain"])
def variables(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        gold, usd = (alice.issue(10**9, name).token for name in ("GOLD", "USD"))
        app = net.app(alice.create_pool(gold, 10**7, usd, 10**7).pool)
        yield {"net": net, "alice": alice, "usd": usd, "app": app}


@pytest.mark.parametrize(
    ("call", "missing"),
    [
        ("app.preview(app.remove)", "wallet"),
        ("alice.sign('text')", "app"),
        ("alice.pay(alice)", "sats"),
        ("alice.transfer('5 USD', alice)", "token"),
        ("alice.transfer('USD', alice)", "units"),
        ("alice.swap(usd, 100)", "pool"),
        ("alice.swap(app, 100)", "give"),
        ("alice.swap('USD', 100)", "give or pool"),
        ("alice.place({'USD': 5})", "app"),
        ("alice.use(app.swap, True)", "amount"),
        ("net.faucet(5_000)", "to"),
        ("net.mint(usd, alice)", "units"),
        ("app.quote(100)", "give"),
        # The message is right, or the mistake is another one.
        ("app.preview(alice)", None),
        ("alice.transfer(usd, 5)", None),
        ("alice.pay(alice, 5_000)", None),
        ("alice.pay('plenty', to=alice)", None),
        ("alice.pay(f'bitcoin:{alice.address}?amount=900')", None),
        ("alice.peg_out('max')", None),
        ("alice.place(object())", None),
        ("alice.pay(object())", None),
    ],
)
def test_the_hint_names_a_skipped_argument(variables, call, missing):
    with pytest.raises((TypeError, InvalidInput)) as caught:
        eval(call, variables)
    hint = "".join(getattr(caught.value, "__notes__", ()))
    assert re.findall(r"missing argument is ([\w ]+)", hint) == ([missing] if missing else [])
