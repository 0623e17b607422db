"""Random histories of cells, compared with a restart. `SEED=7 make nightly` repeats a night's."""

import json
import os
import subprocess
import sys
from collections import Counter

import pytest
from cell_histories.histories import SIMULATION, WARNING
from cell_histories.kernels import start_jupyter
from harness.scale import scale_count
from harness.seeds import read_seed

NIGHTLY_SEED = read_seed()


def run_campaign(seed, count, *options):
    """The campaign forks, so it needs a process that has deployed nothing."""
    command = [sys.executable, "-m", "cell_histories", str(seed), str(count), *options]
    environment = os.environ | {"PYTHONPATH": os.pathsep.join(sys.path)}
    process = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    assert process.returncode == 0, f"seed {seed}\n{process.stdout}{process.stderr}"
    verdicts = Counter(json.loads(process.stdout.splitlines()[-1]))
    assert verdicts["differs, reported"], f"seed {seed}"
    return verdicts


def test_a_sample_of_histories_equals_a_restart_or_warns():
    verdicts = run_campaign(1, 10)
    assert verdicts["same"]
    assert not verdicts["false alarm"]


@pytest.mark.nightly
def test_many_cell_histories_equal_a_restart_or_warn():
    verdicts = run_campaign(NIGHTLY_SEED, scale_count(600, minimum=40))
    assert verdicts["false alarm"] < 0.1 * verdicts["same"], f"seed {NIGHTLY_SEED}"


@pytest.mark.nightly
@pytest.mark.parametrize("option", ["--jupyter", "--chain"])
def test_cell_histories_in_real_kernels_and_with_real_ids(option):
    run_campaign(NIGHTLY_SEED, scale_count(30, minimum=10), option)


def test_a_real_kernel_tells_edited_new_and_deleted_cells_apart(tmp_path, monkeypatch):
    monkeypatch.setenv("IPYTHONDIR", str(tmp_path))
    app = """class Jar(grail.PooledApp):
    left: grail.U64 = LIMIT
    @grail.action
    def take(self, tx): self.left -= 1
"""
    deploy = f"{SIMULATION}; alice.deploy(Jar)", "deploy"
    with start_jupyter() as run:
        run("import grail\nLIMIT = 1", "limit")
        number = run(app, "app").number
        run("LIMIT = 2", "other")
        assert run(*deploy).stderr == ""
        run("import grail\nLIMIT = 3\noops", "limit")
        assert f"In[{number}] (Jar)" in run(*deploy).stderr
        run(app, "app")
        assert run(*deploy).stderr == ""
        assert WARNING in run(*deploy, deleted=["limit", "other"]).stderr
