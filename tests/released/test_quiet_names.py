"""Old names give no warning where users cannot change them, or were told to write them."""

import subprocess
import sys

import pytest
from released_pickles import RECORDS

LOAD_PICKLES = """
import gzip, pickle, sys, warnings
from released_pickles import RECORDS, apps_of

load = pickle.loads if sys.argv[1] == "C" else pickle._loads  # joblib and dill use the second
with warnings.catch_warnings(action="ignore"):
    for folder in sorted(RECORDS.glob("*/apps.py")):
        apps_of(folder.parent.name)
warnings.simplefilter("error", DeprecationWarning)
for path in sorted(RECORDS.glob("*/results.pickle.gz"), reverse=True):
    for pickled, _ in pickle.loads(gzip.decompress(path.read_bytes())).values():
        if b"cloudpickle" not in pickled or sys.version_info[:2] == (3, 11):
            load(pickled)
"""


def run_python(*arguments):
    command = [sys.executable, *arguments]
    return subprocess.run(
        command, cwd=RECORDS.parents[1] / "scripts", capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize("unpickler", ["C", "Python"])
def test_loading_a_released_pickle_gives_no_deprecation_warning(unpickler):
    process = run_python("-c", LOAD_PICKLES, unpickler)
    assert process.returncode == 0, process.stderr


def test_the_imports_that_the_manual_of_0_11_0_taught_give_no_warning():
    code = (
        "from grail.contract.compiler import CompiledApp\n"
        "from grail.contract.zkapp import Kind, Transaction, ZkApp, action\n"
        "from grail.contract.ceremony import folder\n"
    )
    process = run_python("-W", "error", "-c", code)
    assert process.returncode == 0, process.stderr


@pytest.mark.parametrize(
    "code",
    [
        "from grail.contract.held import Guarded",
        "from grail.contract import held",
        "import grail.contract; grail.contract.held.Guarded",
        "import importlib; importlib.import_module('grail.contract.held')",
    ],
)
def test_another_old_import_of_the_compiler_warns_with_the_new_name(code):
    process = run_python("-c", code)
    assert process.returncode == 0, process.stderr
    assert "DeprecationWarning" in process.stderr
    assert "grail.contract.app_class.utxo_classes" in process.stderr
