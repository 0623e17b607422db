"""`verify` reads shifts by a runtime value, in actions and in invariants."""

import pytest
from proved_apps import induction, proved, written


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
    ],
)
def test_only_the_true_twin_is_proved(action, invariant, true, false):
    twins = [written(action.format(gap), invariant.format(gap)) for gap in (true, false)]
    assert [bool(proved(induction(each))) for each in twins] == [True, False]
