"""An error in a method with many branches leads to its cause."""

import pytest
from reference_models.two_meanings import app_of

import grail
from grail.contract.pipeline.pooled_compiler import check_without_keys
from grail.errors import InvalidInput, Unsatisfied


def define_app(*lines):
    body = "".join(f"        {line}\n" for line in lines)
    return app_of(f"    x: U128 = 0\n    @action\n    def go(self, tx, n: U64):\n{body}")


BRANCHES = "count = 0", "for limit in range(26):", "    if n > limit: count += 1"


@pytest.mark.parametrize("mistake", ["cuont", "tx.timestamp", "count.size", "twice(n, n)"])
def test_a_mistake_after_many_branches_is_reported_at_its_line(mistake):
    with pytest.raises(InvalidInput, match=r"^\w+\.py:8: "):
        check_without_keys(define_app(*BRANCHES, f"self.x = count + {mistake}"))


def test_bit_count_compiles_after_many_branches():
    app = define_app(*BRANCHES, "self.x = count + n.bit_count()")
    assert len(check_without_keys(app)[app].runs["go"]) == 1


def test_a_wide_product_of_merged_constants_names_mul_div_which_compiles():
    def define_ladder(product):
        loop = "for limit in range(5):", f"    if n > limit: r = {product}"
        return define_app("r = 2**128", *loop, "self.x = r >> 32")

    with pytest.raises(InvalidInput) as caught:
        check_without_keys(define_ladder("r * (2**128 - 9) >> 128"))
    assert "mul_div" in caught.value.hint
    check_without_keys(define_ladder("mul_div(r, 2**128 - 9, 2**128)"))


def test_a_call_with_a_wide_product_names_mul_div_which_computes_it():
    alice = grail.simulate().wallet("alice")
    with pytest.raises(Unsatisfied) as caught:
        alice.use(alice.deploy(define_app("return n * 2**200 // 2**199")).go(2**60))
    assert "mul_div" in caught.value.hint
    app = alice.deploy(define_app("return mul_div(n, 2**200, 2**199)"))
    assert alice.use(app.go(2**60)).returned == 2**61
