"""Programs can tell the common errors apart without their text, on each surface."""

import json
import pickle
import re
from pathlib import Path

import pytest
from scenarios.page_world import Served

import grail
from grail import SATS, U64, Call, action, errors
from grail.apps.zkbtc.peg_in import DEPOSIT_TOO_SMALL
from grail.apps.zkbtc.peg_out import TOO_SMALL
from grail.commands.terminal import errors_in_one_line
from grail.payments.prepared_call import SignatureNeeded
from grail.web.api import error_to_problem


class Till(grail.PooledApp):
    count: U64 = 0

    @action
    def take(self, tx: Call, sats: U64):
        assert sats != 7, "not seven"
        tx.pay_out(SATS, sats)

    @action
    def divide(self, tx: Call, by: U64):  # noqa: ARG002
        self.count = 10 // by

    @action
    def lower(self, tx: Call, by: U64):  # noqa: ARG002
        self.count -= by


def set_up(net):
    alice = net.wallet("alice")
    net.wallet("bob")
    for token in ("GOLD", "USD"):
        alice.issue(f"1000 {token}", token, decimals=2)
    alice.create_pool("GOLD", "500 GOLD", "USD", "500 USD", name="POOL")
    alice.deploy(Till, name="TILL")
    return net


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        yield set_up(net)


@pytest.fixture(scope="module", params=["simulation", "chain"])
def network(request):
    if request.param == "chain":
        return request.getfixturevalue("chain")
    return set_up(grail.simulate())


def catch(call, *arguments, **options):
    with pytest.raises(grail.GrailError) as caught:
        call(*arguments, **options)
    return caught.value


@pytest.mark.parametrize(
    ("name", "argument", "code"),
    [
        ("take", 7, "rule_failed"),
        ("take", 5_000, "insufficient_balance"),
        ("divide", 0, "division_by_zero"),
        ("lower", 1, "underflow"),
    ],
)
def test_a_rejected_call_has_the_code_of_its_cause(network, name, argument, code):
    error = catch(network.wallet("alice").use, getattr(network.app("TILL"), name)(argument))
    assert error.error_code == code


@pytest.mark.parametrize(
    ("options", "code"),
    [({"min_out": "20 USD"}, "limit_missed"), ({"deadline": 1}, "deadline_passed")],
)
def test_a_swap_names_the_limit_that_it_missed(network, options, code):
    error = catch(network.wallet("alice").swap, "POOL", "GOLD", "10 GOLD", **options)
    assert (type(error), error.rule, error.error_code) == (errors.LimitMissed, "StaleTip", code)
    assert pickle.loads(pickle.dumps(error)).error_code == code


def test_a_shortfall_has_its_token_and_its_amount(network):
    alice, bob = network.wallet("alice"), network.wallet("bob")
    for error in (
        catch(alice.transfer, "USD", "600 USD", bob),
        catch(alice.create_pool, "GOLD", "100 GOLD", "USD", "600 USD"),
    ):
        assert (error.error_code, error.token, error.missing) == (
            "insufficient_funds",
            "USD",
            10_000,
        )
    error = catch(bob.pay, bob.balance().sats + 50_000, alice)
    assert error.token == "sats"
    assert 50_000 <= error.missing < 52_000  # a chain adds the fee


def test_the_json_api_has_the_code_and_the_shortfall(chain):
    with Served(chain) as served:
        body = {"wallet": "alice", "to": "bob", "token": "USD", "amount": "60000"}
        problem = served.post("pay", status=400, **body)
    facts = problem["error_code"], problem["token"], problem["missing"]
    assert facts == ("insufficient_funds", "USD", "10000")


@pytest.mark.parametrize("as_json", [False, True])
def test_a_command_ends_with_the_code_only_for_json(capsys, as_json):
    with pytest.raises(SystemExit), errors_in_one_line(as_json=as_json):
        raise errors.InsufficientFunds("too little", token="USD", missing=5)
    printed = capsys.readouterr()
    _, *rest = printed.err.splitlines()
    facts = {"error": "InsufficientFunds", "error_code": "insufficient_funds"}
    assert [*map(json.loads, rest)] == [facts | {"token": "USD", "missing": "5"}] * as_json
    assert not printed.out


def test_the_details_of_an_error_reach_json_and_pickles(capsys):
    error = errors.InvalidInput("too low").with_code("low", minimum=5)
    assert pickle.loads(pickle.dumps(error)).details == {"minimum": "5"}
    assert error_to_problem(error).details == {"minimum": "5"}
    with pytest.raises(SystemExit), errors_in_one_line(as_json=True):
        raise error
    printed = json.loads(capsys.readouterr().err.splitlines()[-1])
    assert (printed["error_code"], printed["details"]) == ("low", {"minimum": "5"})


def test_the_reference_lists_each_code():
    page = (Path(__file__).parents[2] / "docs/reference/exceptions.md").read_text(encoding="utf-8")
    table = page.partition("## Error codes")[2].partition("\n## ")[0]
    first_cells = "".join(re.findall(r"^\| (.*?) \|", table, re.MULTILINE)[1:])
    classes = [*filter(lambda each: hasattr(each, "_error_code"), vars(errors).values())]
    codes = {each._error_code for each in (*classes, SignatureNeeded)} - {""}
    for kind in errors.RefusalKind:
        error = errors.Unsatisfied("")
        error.kind = kind
        codes.add(error.error_code)
    codes |= {errors.Refused(rule, "").error_code for rule in ("StaleTip", "PriceUnfair")}
    codes |= {"insufficient_balance", "deadline_passed", DEPOSIT_TOO_SMALL, TOO_SMALL}
    for module in Path(grail.__file__).parent.rglob("*.py"):
        codes.update(re.findall(r'with_code\(\s*"(\w+)"', module.read_text(encoding="utf-8")))
    assert set(re.findall(r"`(\w+)`", first_cells)) == codes
