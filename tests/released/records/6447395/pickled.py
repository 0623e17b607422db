"""Writes or opens the pickles of a simulation after `program.begin` and a market's run.

    python pickled.py write     with 6447395a only
    python pickled.py check     ends with `released simulation: ok`
"""

import pickle
import sys
from pathlib import Path

import grail
from program import begin, go_on, make_market, same

FILES = {5: Path(__file__).with_name("session.pickle"), 2: Path(__file__).with_name("session-protocol-2.pickle")}

match sys.argv[1:]:
    case ["write"]:
        begin(sim := grail.simulate())
        snapshot = sim.snapshot()
        market = make_market(sim).run(2, progress=False)
        session = sim, sim.existing("bob"), sim.app("SAFE"), market.trades, snapshot
        for protocol, file in FILES.items():
            file.write_bytes(pickle.dumps(session, protocol))
    case ["check"]:
        for file in FILES.values():
            sim, bob, safe, trades, snapshot = pickle.loads(file.read_bytes())
            same({trade.step for trade in trades}, {1, 2})
            assert make_market(sim).run(2, progress=False).trades
            sim.revert(snapshot)
            go_on(sim)
            same(int(safe.owed(bob)), 500)
        print("released simulation: ok")
    case _:
        sys.exit(__doc__)
