"""Random arguments of wide types, beside numbers that a simulation has stored."""

import subprocess
import sys

SCRIPT = """
from random import Random

from grail.contract.audit.other_apps import create_chain
from grail.auditing.random_steps import StepGenerator
from grail.contract.audit.steps import StepRejected
from grail import I64, U64, PooledApp, action


class Debts(PooledApp):
    debt: U64 = 5

    @action
    def adjust(self, tx, by: I64):
        self.debt += by


chain = create_chain(Debts)
players = StepGenerator(chain, Random(1))
state, debts = chain.execute(players.choose_deployment(), None).state, set()
for _ in range(50):
    try:
        state = chain.execute(players.choose_call("adjust", state), state).state
    except StepRejected:
        continue
    debts.add(state.main_utxo.fields)
assert len(debts) > 5
"""


def test_a_stored_number_is_not_sought_in_the_whole_range_of_a_type(tmp_path):
    (script := tmp_path / "debts.py").write_text(SCRIPT)
    # No signal ends a search through a range, so it needs a process of its own.
    subprocess.run([sys.executable, script], check=True, timeout=60)
