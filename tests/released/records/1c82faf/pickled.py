"""Writes or opens the pickles of a simulation after `program.submit`, with the user's handles.

    python pickled.py write     with 1c82faf7 only
    python pickled.py check     ends with `released simulation: ok`
"""

import pickle
import sys
from pathlib import Path

import apps
import grail
from program import begin, go_on, same, submit

FILES = {5: Path(__file__).with_name("session.pickle"), 2: Path(__file__).with_name("session-protocol-2.pickle")}

match sys.argv[1:]:
    case ["write"]:
        psbt = begin(sim := grail.simulate(invariants=True))
        submit(sim, psbt)
        session = sim, sim.existing("alice"), sim.app("VAULT", apps.Vault).take("max"), sim.snapshot()
        for protocol, file in FILES.items():
            file.write_bytes(pickle.dumps(session, protocol))
    case ["check"]:
        for file in FILES.values():
            sim, alice, call, snapshot = pickle.loads(file.read_bytes())
            go_on(sim)
            sim.revert(snapshot)
            same(alice.use(call).gets["USD"], 50_000)
        print("released simulation: ok")
    case _:
        sys.exit(__doc__)
