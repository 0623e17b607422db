"""Formulas of linked numbers agree with plain integers, at any depth."""

import operator
import random

import pytest

from grail.client.together.linked import (
    FormulaEvaluator,
    Linked,
    Source,
    collect_tokens,
    evaluate_formula,
    rename_tokens,
)

OPERATORS = {"+": operator.add, "-": operator.sub, "*": operator.mul, "//": operator.floordiv}
USD, GOLD = Source(0, "USD"), Source(1, "GOLD", 2)


class Block:
    def __init__(self):
        self.comparisons = []
        self._note_comparison = self.comparisons.append


def draw_expression(rng, depth, block):
    """Return a linked number, its text in stored intents, and the same in Python."""
    if depth == 0:
        source, name = rng.choice([(USD, "usd"), (GOLD, "gold")])
        return Linked(rng.randrange(1, 100), source, block), str(source), name

    left = draw_expression(rng, depth - 1, block)
    constant = rng.randrange(1, 9)
    right = rng.choice([(constant,) * 3, draw_expression(rng, rng.randrange(depth), block)])
    left, right = rng.sample([left, right], 2)
    sign = rng.choice(["+", "-", "*", "//"] if type(right[0]) is int else ["+", "-", "*"])
    number = OPERATORS[sign](left[0], right[0])
    return number, f"({left[1]} {sign} {right[1]})", f"({left[2]} {sign} {right[2]})"


def test_a_formula_has_pythons_value_and_keeps_its_stored_text():
    rng = random.Random(1)
    for _ in range(200):
        number, text, python = draw_expression(rng, 4, Block())
        usd, gold = rng.randrange(1_000), rng.randrange(1_000)
        expected = eval(python, {"usd": usd, "gold": gold})

        assert evaluate_formula(number.formula, {USD: usd, GOLD: gold}.get) == expected
        assert str(number.formula) == text
        assert collect_tokens(number.formula) == {name for name in ("USD", "GOLD") if name in text}
        assert str(rename_tokens(number.formula, {"USD": "EUR"})) == text.replace("USD", "EUR")


def test_a_loop_of_comparisons_reads_its_source_once():
    block = Block()
    total = Linked(0, USD, block)
    while total < 5_000:
        total += 1

    reads = []
    evaluator = FormulaEvaluator(lambda source: reads.append(source) or 1)
    outcomes = [comparison.holds(evaluator) for comparison in block.comparisons]
    assert outcomes.index(False) == 4_999
    assert reads == [USD]


def test_a_comparison_whose_divisor_becomes_zero_does_not_hold():
    block = Block()
    assert 10 // Linked(5, USD, block) == 2
    [comparison] = block.comparisons
    assert not comparison.holds(FormulaEvaluator(lambda _: 0))


def test_a_linked_number_is_not_ordered_with_a_string():
    with pytest.raises(TypeError):
        _ = Linked(5, USD, Block()) < "5"
