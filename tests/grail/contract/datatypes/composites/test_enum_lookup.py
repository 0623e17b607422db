"""`Stage(n)` in an app that neither stores nor takes the enum."""

# ruff: noqa: ARG002 -- every action takes `tx`
from enum import STRICT, Enum, Flag, IntEnum

import pytest

from grail import U64, PooledApp, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import Unsatisfied


@pytest.mark.parametrize("base", [Enum, IntEnum, Flag])
def test_the_circuit_accepts_the_values_of_members_and_no_others(base):
    class Stage(base, boundary=STRICT):
        NEW = 1
        OPEN = 2

    class App(PooledApp):
        x: U64 = 0

        @action
        def move(self, tx, n: U64):
            if n > 0:
                self.x = Stage(n).value

    method = describe(App).get_method("move")
    for n in 0, 1, 2:
        method.follow({}, {"n": n})
    with pytest.raises(Unsatisfied):
        method.follow({}, {"n": 4})
