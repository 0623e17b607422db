"""After random edits and reloads in a kernel, a deploy equals a fresh one, or warns or raises."""

import json
import os
import subprocess
import sys
from collections import Counter
from random import Random

import pytest
from harness.scale import scale_count
from harness.seeds import read_seed
from jupyter_client.manager import run_kernel
from sample_apps.edited_app import EDITS, UNPATCHABLE, save

SETUP = """
import importlib, json, sys, warnings
import grail
from grail.contract.datatypes.declarations.methods import is_invariant

alice = grail.local(1, 1, proofs=False, automine=True).wallet("alice")

def import_from(folder):
    sys.path.insert(0, folder)
    for name in ("tap", "tap_library"):
        sys.modules.pop(name, None)
    return importlib.import_module("tap").Tap

def deploy(app, log):
    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always")
        try:
            result = alice.deploy(app).contract.vk.hex()
            # Invariants are no part of the id.
            result += str([name for name in dir(app) if is_invariant(getattr(app, name))])
        except grail.GrailError as error:
            result = f"raises {error}"
            warnings.warn(error.hint)  # a hint to reload counts as a warning does
    with open(log, "a") as file:
        print(json.dumps([result, any("reload" in str(w.message) for w in caught)]), file=file)
"""

RELOAD_ALL = """
for name in ("tap_library", "tap"):
    importlib.reload(sys.modules[name])
from tap import Tap
"""
REACTIONS = (
    *["pass"] * 4,
    "from tap import Tap",
    "importlib.reload(sys.modules['tap'])",
    "importlib.reload(sys.modules['tap_library'])",
    RELOAD_ALL,
)
MODES = "%autoreload 2", "%autoreload 0", "%autoreload 2", "%autoreload 2 --full"


def edit_in_kernel(folder, random, steps):
    """Deploy after each step. Returns the edits and the cell of each."""
    history = []
    environment = os.environ | {"IPYTHONDIR": str(folder / "ipython")}
    with run_kernel(env=environment, startup_timeout=300) as kernel:

        def run(cell):
            reply = kernel.execute(cell, reply=True, timeout=300)["content"]
            assert reply["status"] == "ok", (reply, history)

        save(folder)
        run(f"%load_ext autoreload\n{SETUP}\nTap = import_from({str(folder)!r})")
        edits = set()
        footer = ""
        for step in range(steps):
            mode = MODES[step // 3 % len(MODES)]
            # A class that already warns, or is rejected, would hide what later edits do.
            run(f"{mode}\n{RELOAD_ALL}" if step % 3 == 0 else "pass")
            if step % 12 == 0:  # after a full reload, IPython patches another copy than `Tap`
                footer = "" if footer else UNPATCHABLE
                save(folder, sorted(edits), footer)
                run("pass")
            edits = {name for name in edits if not name.startswith("identity")}
            edits ^= set(random.sample(sorted(EDITS), random.choice([1, 1, 2])))
            save(folder, sorted(edits), footer)
            reaction = random.choice(REACTIONS)
            history.append((sorted(edits), mode, reaction))
            run(f"{reaction}\ndeploy(Tap, {str(folder / 'kernel.log')!r})")
    return history


def compare_with_fresh_imports(folder, seed, steps):
    history = edit_in_kernel(folder, Random(seed), steps)
    program = SETUP
    for step, (edits, _, _) in enumerate(history):
        (version := folder / f"version{step}").mkdir()
        save(version, edits)
        program += f"deploy(import_from({str(version)!r}), {str(folder / 'fresh.log')!r})\n"
    subprocess.run([sys.executable, "-"], input=program, text=True, check=True)
    logs = [(folder / name).read_text().splitlines() for name in ("kernel.log", "fresh.log")]
    outcomes = Counter()
    for step, lines in enumerate(zip(*logs, strict=True)):
        (result, has_warned), (expected, has_fresh_warned) = map(json.loads, lines)
        context = f"SEED={seed}, step {step}: {history[max(0, step - 3) : step + 1]}"
        assert not has_fresh_warned, context
        assert result == expected or has_warned, context
        if history[step][2] == RELOAD_ALL:
            assert (result, has_warned) == (expected, False), context
        outcomes["equal" if result == expected else "differs", has_warned] += 1
    return outcomes


def test_a_deploy_after_random_edits_is_right_or_warns(tmp_path):
    outcomes = compare_with_fresh_imports(tmp_path, seed=1, steps=12)
    assert outcomes["equal", False] >= 3
    assert outcomes["differs", True] >= 2


@pytest.mark.nightly
def test_a_deploy_after_many_random_edits_is_right_or_warns(tmp_path):
    seed = read_seed()
    outcomes = compare_with_fresh_imports(tmp_path, seed, steps=scale_count(300, minimum=30))
    print(outcomes)
    assert outcomes["equal", False] >= scale_count(75)
