"""An unsigned difference that is expected to be negative gets a warning."""

import re

import pytest
from reference_models.two_meanings import app_of

import grail


def result_of(form, b_type="U64"):
    alice = grail.simulate().wallet("alice")
    head = f"    n: U64 = 0\n    @action\n    def run(self, tx, a: U64, b: {b_type}):\n"
    app = alice.deploy(app_of(f"{head}        self.n = {form}\n        return self.n\n")())
    return alice.use(app.run(1, 3)).returned


@pytest.mark.parametrize("form", ["max(a - b, 0)", "max(0, a - b)", "0 if a - b < 0 else 1"])
def test_the_warning_shows_a_form_that_works(form):
    with pytest.raises(UserWarning, match=r"\.py:5: ") as warning:
        result_of(form)
    assert "I64(a) - b" in re.findall("`(.*?)`", str(warning.value))[-1]
    assert result_of(form.replace("a - b", "I64(a) - b")) == result_of(form, "I64") == 0
