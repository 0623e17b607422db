"""Python 3.15 postpones the imports of the central modules. `make test-pythons` runs these tests."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.skipif(sys.version_info < (3, 15), reason="needs Python 3.15")

DEPLOY = """
import sys
import grail

class Jar(grail.PooledApp):
    taken: grail.U64 = 0

    @grail.action
    def take(self, tx, amount: grail.U64):
        self.taken += amount

grail.simulate().wallet("alice").deploy(Jar())
print(*sys.modules)
"""


def test_a_simulated_deploy_loads_no_client_of_a_node_and_no_web_ui():
    modules = set(subprocess.check_output([sys.executable, "-c", DEPLOY], text=True).split())
    assert not modules & {"httpx", "grail.node.node", "grail.page", "grail.quorum.client"}
    assert sum(name.startswith("grail") for name in modules) < 750  # over 1,000 if all are eager
