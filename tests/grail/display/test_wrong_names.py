"""In a notebook, a wrong attribute of our objects leads to the right one."""

import linecache
import pickle
import re
import sys

import pytest

import grail
from grail.client.maps.views import Event
from grail.display.wrong_names import (
    EQUIVALENTS,
    UNAMBIGUOUS_CALLS,
    explain_attribute_error,
    explain_pickling_error,
)


@pytest.fixture(scope="module", params=["simulation", "chain"])
def variables(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, proofs=False, automine=True) if is_chain else grail.simulate() as net:
        wallet = net.wallet("alice")
        gold, token = (wallet.issue(10**9, name).token for name in ("GOLD", "USD"))
        receipt = wallet.create_pool(gold, 10**7, token, 10**7)
        objects = {"net": net, "wallet": wallet, "token": token, "receipt": receipt}
        yield {**objects, "pool": receipt.pool, "app": net.app(receipt.pool), "grail": grail}


def explain(code, variables):
    linecache.cache["<cell>"] = len(code), None, [code], "<cell>"  # as IPython does
    with pytest.raises(AttributeError) as caught:
        eval(compile(code, "<cell>", "eval"), variables)
    return explain_attribute_error(caught.value)


@pytest.mark.parametrize(
    "code",
    [
        "wallet.balance",
        "wallet.balance().units",
        "net.snapshot",
        "net.balances().to_frame",
        "receipt.summary",
        "app.remove",
        "app.reserves",
        "app.state.asset_a",
        "app.history().to_frame",
        "app.quote(token, 1_000).amount_out",
        "net.pool(app).price_of",
        "token.contract",
        "grail.Wallet.transfer",
    ],
)
def test_a_typo_gets_the_nearest_name(variables, code):
    name = code.rpartition(".")[2]
    assert re.search(rf"did you mean (\w+ or )?{name}\b", explain(code[:-2] + code[-1], variables))


@pytest.mark.parametrize(
    "code",
    [
        "pool.state",
        "pool.quote",
        "receipt.reserves",
        "wallet.mine",
        "wallet.sats",
        "net.swap",
        "app.add_liquidity",
        "app.state.history",
    ],
)
def test_the_related_object_has_the_attribute(variables, code):
    expression = re.search(r"has it: ([^; ]+)", explain(code, variables))[1]
    assert expression.endswith(code.rpartition(".")[2])
    assert eval(expression, variables) is not None


def test_without_a_similar_name_the_hint_still_leads_on(variables):
    assert "transfer" in explain("wallet.xyzzy", variables)
    assert "balance(..).sats" in explain("wallet.balance.sats", variables)
    assert "net.app" in explain("pool.sell", variables)


@pytest.mark.parametrize(
    "code", ["[].apend", "None.balanse", "__import__('json').load(wallet)", "wallet.bump_fee"]
)
def test_others_errors_and_those_with_a_hint_get_nothing(variables, code):
    assert explain(code, variables) == ""


@pytest.mark.parametrize("variables", ["chain"], indirect=True)
def test_an_advised_expression_has_the_value_that_the_user_wanted(variables):
    net, receipt = variables["net"], variables["receipt"]
    first_block = net.block()
    assert receipt in first_block
    net.mine()
    variables = {**variables, "block": net.block(), "txid": receipt.txid}

    def follow(code):
        return eval(explain(code, variables).removeprefix("write "), variables)

    assert follow("receipt.height") == first_block.height
    assert follow("block.previous_hash") == first_block.hash
    assert follow("app.balance")["GOLD"] == 10**7
    assert follow("net.transaction").confirmations == 2
    inputs, outputs = follow("receipt.inputs"), follow("receipt.outputs")
    assert sum(coin.sats for coin in inputs) - sum(coin.sats for coin in outputs) == receipt.fee
    for expressions in EQUIVALENTS.values():
        for expression in expressions.values():
            assert eval(expression, variables) is not None


def test_no_hint_leads_to_an_unrelated_value_of_the_same_name(variables):
    assert "app.history()" in explain("event.height", {"event": Event("Paid", {})})
    assert "net.height" not in explain("app.quote(token, 1_000).height", variables)
    assert "wallet.address" not in explain("token.address", variables)
    assert "wallet.balance" not in explain("app.balance", variables)
    assert "net.height" in explain("wallet.height", variables)


def test_a_table_leads_to_its_frame_and_not_to_the_methods_of_lists(variables):
    assert ".to_frame().to_csv" in explain("app.history().to_csv", variables)
    assert "append" not in explain("net.apps().xyzzy", variables)


@pytest.mark.parametrize(
    ("code", "misleading"),
    [
        ("net.reserves", "app."),
        ("net.history", "wallet."),
        ("app.deposit", "wallet."),
        ("token.mint", "mint"),
        ("wallet.mint", "mint"),
        ("wallet.together().pay", "wallet."),
        ("wallet.together().collect_fees", "wallet."),
        ("net.pool(app).plot", "port"),
        ("app.port", "port"),
        ("app.quote(token, 1_000).size", "side"),
        ("wallet.balance().label", "labels"),
        ("net.xyzzy", "hooks"),
    ],
)
def test_no_hint_names_an_internal_member_or_a_call_of_another_meaning(variables, code, misleading):
    hint = explain(code, variables)
    assert hint
    assert not re.search(rf"\b{re.escape(misleading)}\b", hint)


@pytest.mark.parametrize("variables", ["chain"], indirect=True)
def test_each_suggested_call_exists(variables):
    for owner, names in UNAMBIGUOUS_CALLS.items():
        assert all(callable(getattr(variables[owner], name)) for name in names.split())


def test_an_upgrade_leads_to_the_page_on_migration(variables):
    assert "migrate-an-app" in explain("app.upgrade", variables)
    with pytest.raises(AttributeError, match="migrate-an-app"):
        variables["wallet"].upgrade()


@pytest.mark.parametrize("base", [grail.PooledApp, object])
def test_an_apps_class_whose_cell_ran_again_leads_to_grail_dump(base, monkeypatch):
    old, new = (type("Jar", (base,), {"__module__": "__main__"}) for _ in range(2))
    monkeypatch.setattr(sys.modules["__main__"], "Jar", new, raising=False)
    with pytest.raises(pickle.PicklingError) as caught:
        pickle.dumps(old)
    assert ("grail.dump" in explain_pickling_error(caught.value)) == (base is not object)
