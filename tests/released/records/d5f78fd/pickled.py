"""Writes or opens simulation.pickle: a simulation after `program.begin`.

    python pickled.py write     with d5f78fd7 only
    python pickled.py check     ends with `released simulation: ok`
"""

import pickle
import sys
from pathlib import Path

import grail
from program import begin, begin_cheats, go_on, go_on_with_cheats

FILE = Path(__file__).with_name("simulation.pickle")

match sys.argv[1:]:
    case ["write"]:
        begin(sim := grail.simulate(invariants=True))
        begin_cheats(sim)
        FILE.write_bytes(pickle.dumps(sim, protocol=5))
    case ["check"]:
        go_on(sim := pickle.loads(FILE.read_bytes()))
        go_on_with_cheats(sim)
        print("released simulation: ok")
    case _:
        sys.exit(__doc__)
