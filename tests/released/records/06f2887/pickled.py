"""Writes or opens simulation.pickle: a simulation and a fork after `program.begin`.

    python pickled.py write     with 06f28875 only
    python pickled.py check     ends with `released simulation: ok`
"""

import pickle
import sys
from pathlib import Path

import grail
from program import begin, go_on, repeat_calls

FILE = Path(__file__).with_name("simulation.pickle")

match sys.argv[1:]:
    case ["write"]:
        begin(sim := grail.simulate(invariants=True))
        with grail.local(1, 1, automine=True, proofs=False) as chain:
            begin(chain)
            fork = grail.simulate(fork=chain)
        FILE.write_bytes(pickle.dumps((sim, fork), protocol=5))
    case ["check"]:
        sim, fork = pickle.loads(FILE.read_bytes())
        repeat_calls(sim)
        for each in (sim, fork):
            go_on(each)
        print("released simulation: ok")
    case _:
        sys.exit(__doc__)
