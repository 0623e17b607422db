"""The API's hints give advice that its clients can follow."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

import grail
from grail.client.chain.max_amount import sweep
from grail.client.together.routes import OWN_LIMIT_HINT, SLIPPAGE_HINT
from grail.contract.datatypes.signed.text import SIGN_HINT
from grail.draft.draft import _SPLIT_HINT
from grail.payments.hints import _RAISE_FEE, OUTDATED_HINT, WAIT_FOR_BLOCK_HINT
from grail.storage.devnet_problems import describe_stopped_processes
from grail.user_input.quantities import _suggest_integer
from grail.wallet import coins
from grail.web.hints import rewrite_hint_for_api, select_page_hint


@pytest.mark.parametrize(
    ("hint", "said"),
    [
        (WAIT_FOR_BLOCK_HINT, "wait for a block; on a devnet: mine a block"),
        ("on a devnet: net.mine(5), or `grail devnet mine 5`", "on a devnet: mine 5 blocks"),
        ("wait, or allow it: fee_limit=7, or --fee-limit", "wait"),
        ("again; or allow slippage=70 or --slippage 70", 'again; or allow "slippage": 70'),
        ("accept it with min_out=5, or --min-out", 'accept it with "min_out": "5"'),
        ("accept it with max_in=5, or --max-in", 'accept it with "max_in": "5"'),
        ("use wallet.recover(deposit), or `grail recover`", "use Take back (POST recover)"),
        ("use wallet.merge(), or `grail merge`", "use `grail merge`"),
        ("pay to it: alice.pay(1, address). Then it works", "pay to it. Then it works"),
        ("paste what Python prints for dict(secret)", "paste what Python prints for dict(secret)"),
        ("give a Job(title, pay), a tuple or a dict", "give an object with title, pay"),
        ("give the result of make(), or its text", ""),
        ("give a list, not a row or a slice[a=1]; then wait", "then wait"),
        ("it has: sell, buy or add", "it has: sell, buy or add"),
    ],
)
def test_a_hint_keeps_the_advice_that_a_client_can_follow(hint, said):
    assert rewrite_hint_for_api(hint) == said


def test_a_network_in_one_process_gets_no_shell_command():
    hint = rewrite_hint_for_api("use wallet.merge(), or `grail merge`", is_in_process=True)
    assert hint == "use wallet.merge() in Python"


def test_a_hint_for_an_amount_forbids_nothing_that_the_web_ui_takes():
    hint = rewrite_hint_for_api(_suggest_integer("max", "sats"))
    assert "20000" in hint
    assert not re.search("separator|quotes", hint)


def test_the_advice_to_repeat_a_call_names_its_key():
    assert "Idempotency-Key" in rewrite_hint_for_api(OUTDATED_HINT)


def test_no_hint_of_a_payment_reaches_a_client_with_a_python_call():
    files = (Path(grail.__file__).parent / "payments").glob("*.py")
    nodes = (node for file in files for node in ast.walk(ast.parse(file.read_text())))
    texts = [n.value for n in nodes if isinstance(n, ast.Constant) and isinstance(n.value, str)]
    call = re.compile(r"\b(wallet|net|app)\.\w+\(")
    hints = [text for text in texts if call.search(text) and "Python" not in text]
    assert len(hints) > 5
    assert not re.search("grail (retry|give-up)", " ".join(map(rewrite_hint_for_api, hints)))
    assert [hint for hint in hints if call.search(rewrite_hint_for_api(hint))] == []


def test_a_web_wording_is_found_inside_a_longer_hint():
    assert rewrite_hint_for_api(f"not sent; {SIGN_HINT}").startswith("not sent; paste")


def test_a_longer_web_wording_wins_over_its_part():
    assert SLIPPAGE_HINT in OWN_LIMIT_HINT
    assert '"max_in"' in rewrite_hint_for_api(OWN_LIMIT_HINT)


@pytest.mark.parametrize(
    "hint",
    [
        coins.RENEW,
        coins._MERGE_HINT.format(how="wallet.merge('USD'), or `grail merge USD`"),
        sweep._MERGE_HINT,
        _SPLIT_HINT.format(argument="'USD'", name="USD"),
        _RAISE_FEE.format(txid="ab" * 32, rate=5),
    ],
)
def test_a_visitor_needs_no_python_or_shell_to_free_their_coins(hint):
    web_hint = rewrite_hint_for_api(hint)
    assert re.search("own address|lower fee rates", web_hint)
    assert not re.search(r"grail|wallet\.", web_hint)


def test_a_page_names_its_own_button_for_a_stopped_operator(tmp_path):
    [problem] = describe_stopped_processes(tmp_path, {"operator-01/host": "dead"})
    assert "devnet.restart" in problem.hint
    hint = select_page_hint(f"{problem}; then try again", is_visitor=False)
    assert hint.endswith("press Start under Operators; then try again")
