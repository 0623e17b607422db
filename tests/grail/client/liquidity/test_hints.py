"""A provider's first guesses get a hint that leads to the call that was meant."""

import pytest
from typer import BadParameter

import grail
from grail.commands.liquidity_options import check_deposit_syntax, check_part_syntax
from grail.errors import InvalidInput, WrongArguments


@pytest.fixture(scope="module")
def alice():
    alice = grail.simulate().wallet("alice")
    for name in "EUR", "USD":
        alice.issue(10**9, name, decimals=2)
    alice.create_pool("EUR", 10**7, "USD", 10**7, name="FX")
    return alice


@pytest.mark.parametrize("options", [{}, {"slippage": 50}], ids=str)
def test_a_token_before_the_amount_is_moved_into_it(alice, options):
    for token in "USD", alice.simulation.token("USD"):
        with pytest.raises(WrongArguments) as caught:
            alice.add_liquidity("FX", token, "500 USD", **options)
        assert 'add_liquidity(pool, "500 USD")' in caught.value.hint


@pytest.mark.parametrize("options", [{}, {"slippage": 50}], ids=str)
@pytest.mark.parametrize("part", ["all", 0.5, "100 USD"])
def test_a_wrong_part_leads_to_a_percentage_or_max(alice, part, options):
    with pytest.raises(InvalidInput) as caught:
        alice.remove_liquidity("FX", part, **options)
    assert '"50%", or "max"' in caught.value.hint


@pytest.mark.parametrize(
    ("check", "text", "form"),
    [
        (check_part_syntax, "all", "50%"),
        (check_part_syntax, "0.5", "50%"),
        (check_deposit_syntax, "USD", "500 USD"),
    ],
)
def test_the_shell_names_the_same_forms(check, text, form):
    with pytest.raises(BadParameter, match=form):
        check(text)
    assert check(form) == form


def test_setting_an_exchanges_price_leads_to_a_swap(alice):
    with pytest.raises(InvalidInput) as caught:
        alice.set_price(alice.simulation.app("FX"), "2 USD")
    assert "wallet.swap" in caught.value.hint
