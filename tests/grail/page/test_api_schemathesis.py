"""Generated requests get only the answers that api/openapi.json describes."""

from __future__ import annotations

import pytest
from harness.scale import scale_count
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st
from scenarios.page_world import Served, furnish

import grail
from grail.web import api

CHECKS = ("status_code_conformance", "content_type_conformance", "response_schema_conformance")

KNOWN = {
    "wallet": ["alice", "bob"],
    "to": ["bob"],
    "app": ["FUND", "POOL", "TOK", "zkBTC"],
    "action": ["pledge", "withdraw", "swap", "add"],
    "question": ["missing"],
    "map": ["given"],
    "give": ["TOK"],
    "get": ["GOLD", "TOK"],
    "token": ["TOK"],
    "min_out": ["1"],
    "buy": ["500"],
    "max_in": ["9000"],
    "pools": [["POOL"], ["POOL", "POOL"], ["FUND"]],
    "amount": ["1000", "0", str(2**64), "9" * 78],
    "sats": ["50000", "0", str(2**64), "9" * 78],
    "arguments": [{"amount": "5"}, {"amount": "-1"}, {"pledge": "1"}, {"amount": [{}]}],
}
"""Values that exist on the network, the usual one first. Random names alone would end at the first
look-up."""

VALID = {
    "/pay": {"wallet": "alice", "to": "bob", "token": "TOK", "amount": "1000"},
    "/quote": {"give": "TOK", "get": "GOLD", "amount": "1000"},
    "/swap": {"wallet": "alice", "give": "TOK", "pools": ["POOL"], "amount": "1000"},
    "/apps/{app}/use/{action}": {"wallet": "alice", "arguments": {"amount": "5"}},
}
"""The first request to each of these routes. They have so many optional fields that generated
requests seldom succeed, and the answer to a success must be checked too."""


def conforms(examples, modes):
    schemathesis = pytest.importorskip("schemathesis", reason="the group `fuzz` is not installed")
    checks = [getattr(schemathesis.checks, name) for name in CHECKS]
    succeeded = set()
    unsent = dict(VALID)
    with grail.local(1, 1, proofs=False) as net, Served(net) as served:
        furnish(net)
        schema = schemathesis.openapi.from_dict(served.get("openapi.json"))
        schema.validate()

        def asked(operation, mode):
            @given(
                operation.as_strategy(generation_mode=schemathesis.GenerationMode(mode)), st.data()
            )
            @settings(
                max_examples=examples,
                phases=[Phase.generate],
                derandomize=True,
                suppress_health_check=list(HealthCheck),
            )
            def answered(case, data):
                usual = not data.draw(st.booleans())
                for part in (case.path_parameters, case.query, case.body):
                    for name in sorted(KNOWN.keys() & part) if isinstance(part, dict) else ():
                        choices = KNOWN[name][:1] if usual else [*KNOWN[name], part[name]]
                        part[name] = data.draw(st.sampled_from(choices))
                if operation.path == "/swap" and usual and mode == "positive":
                    # The schema does not say which of these fields exclude each other.
                    case.body |= {"amount": "1000", "buy": None, "max_in": None}
                if usual and mode == "positive" and (valid := unsent.pop(operation.path, None)):
                    setattr(case, "query" if operation.query else "body", valid)
                if operation.path == "/mine" and case.body and mode == "positive":
                    case.body |= {"blocks": 1, "days": None}  # a thousand take long
                answer = case.call(base_url=served.url + "api", timeout=120)
                if answer.status_code == 200:
                    succeeded.add(operation.path)
                case.validate_response(answer, checks=checks)

            answered()
            if net.session.ledger.unconfirmed_txids:
                net.mine()  # apps take no unconfirmed change

        for found in schema.get_all_operations():
            operation = found.ok()
            has_input = operation.query or any(each.definition["schema"] for each in operation.body)
            for mode in modes if has_input else modes[:1]:
                if operation.path != "/stream":  # it never ends; test_api.py reads it
                    asked(operation, mode)
    return succeeded


@pytest.fixture(autouse=True)
def _no_rate_limit(monkeypatch):
    monkeypatch.setattr(api, "RATES", dict.fromkeys(api.RATES, (10**6, 10**6)))


@pytest.mark.ext
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_a_few_requests_to_each_route():
    assert {"/wallets", "/apps/{app}/state"} <= conforms(3, ["positive"])


@pytest.mark.nightly
@pytest.mark.filterwarnings("ignore::UserWarning")
def test_many_valid_and_invalid_requests():
    assert {"/pay", "/quote", "/swap", "/apps/{app}/use/{action}"} <= conforms(
        scale_count(30, minimum=8), ["positive", "negative"]
    )
