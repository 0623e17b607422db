"""Writes or opens the pickles of a simulation after `program.begin`, with the user's handles.

    python pickled.py write     with 5033c4a5 only
    python pickled.py check     ends with `released simulation: ok`
"""

import pickle
import sys
from pathlib import Path

import grail
from program import begin, go_on, leave, same

FILES = {5: Path(__file__).with_name("session.pickle"), 2: Path(__file__).with_name("session-protocol-2.pickle")}

match sys.argv[1:]:
    case ["write"]:
        begin(sim := grail.simulate())
        desk = grail.OrderDesk(sim, sim.app("EXCHANGE"))
        session = sim, sim.existing("bob"), desk, desk.orders(sim.existing("bob"))[0], sim.snapshot()
        for protocol, file in FILES.items():
            file.write_bytes(pickle.dumps(session, protocol))
    case ["check"]:
        for file in FILES.values():
            sim, bob, desk, order, snapshot = pickle.loads(file.read_bytes())
            go_on(sim)
            leave(sim)
            sim.revert(snapshot)
            same(desk.status(order).state, "open")
            same(bob.use(desk.cancel(order)).gets["USD"], 10_000)
        print("released simulation: ok")
    case _:
        sys.exit(__doc__)
