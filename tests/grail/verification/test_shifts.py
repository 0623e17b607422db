"""`verify` reads shifts and powers with a runtime value, in actions and in invariants."""

import pytest
from sample_apps.proved_apps import induction, proved, written


@pytest.mark.parametrize(
    ("action", "invariant", "true", "false"),
    [
        ("self.a = 1_000 >> n", "self.a != {}", 126, 125),
        ("self.a = 1 << n", "self.a != {}", 2**63 - 1, 2**63),
        ("self.a = n\nself.b = 5 >> n", "self.a < {}", 128, 127),
        ("self.a = n\nself.b = n >> tx.height // 1_000", "self.b {} self.a", "<=", "=="),
        ("self.a = -(-5 >> n)", "not step.action or self.a >= {}", 1, 2),
        ("self.a = n\nself.b = 9 >> min(n, 63)", "not self.a or self.b == {} >> self.a", 9, 10),
        ("self.a = n\nself.b = (1 << n) - 1", "self.b == 2**self.a - {}", 1, 0),
        ("self.a = n", "1 >> (self.a {} 1) < 2", "+", "-"),
        ("self.a = n", "2**{} >> self.a or self.a > 199", 200, 198),
        ("self.a = n\nself.b = 5 >> {}(n)", "self.a < 300", "U64", "int"),
        ("self.a = 3**n", "self.a != {}", 3**40 - 1, 3**40),
        ("self.a = n\nself.b = 5 // 10**n", "self.a < {}", 76, 75),
        ("self.a = n\nself.b = 10**n - 1", "self.b == 10**self.a - {}", 1, 0),
        ("self.a = 9 + (-2)**n", "self.a != {}", 17, 1),
        ("self.a = n\nself.b = 1 + (-1)**n + 0**n", "self.a != 999 or self.b == {}", 0, 2),
        ("self.a = n\nself.b = 5 // 2**{}(n)", "self.a < 300", "U64", "int"),
    ],
)
def test_only_the_true_twin_is_proved(action, invariant, true, false):
    twins = [written(action.format(gap), invariant.format(gap)) for gap in (true, false)]
    assert [bool(proved(induction(each))) for each in twins] == [True, False]
