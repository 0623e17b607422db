"""Writes or opens simulation.pickle: a simulation after `program.begin`.

    python pickled.py write     with 43f0cde6 only
    python pickled.py check     ends with `released simulation: ok`
"""

import pickle
import sys
from pathlib import Path

import grail
from program import begin, go_on

FILE = Path(__file__).with_name("simulation.pickle")

match sys.argv[1:]:
    case ["write"]:
        begin(sim := grail.simulate())
        FILE.write_bytes(pickle.dumps(sim, protocol=5))
    case ["check"]:
        go_on(pickle.loads(FILE.read_bytes()))
        print("released simulation: ok")
    case _:
        sys.exit(__doc__)
