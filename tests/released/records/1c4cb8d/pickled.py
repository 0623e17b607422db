"""Writes or opens the pickles of a simulation after `program.begin`, with the user's handles.

    python pickled.py write     with 1c4cb8de only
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
        bob, exchange = sim.existing("bob"), sim.app("EXCHANGE")
        desk, quote = grail.OrderDesk(sim, exchange), bob.quote_add_liquidity(exchange, "8 EUR")
        session = sim, bob, desk, quote, sim.snapshot()
        for protocol, file in FILES.items():
            file.write_bytes(pickle.dumps(session, protocol))
    case ["check"]:
        for file in FILES.values():
            sim, bob, desk, quote, snapshot = pickle.loads(file.read_bytes())
            go_on(sim)
            leave(sim)
            sim.revert(snapshot)
            same([order.state for order in desk.orders(bob)], ["open", "open"])
            same(int(bob.add_liquidity(quote).gets["USD"]), -1_000)
        print("released simulation: ok")
    case _:
        sys.exit(__doc__)
