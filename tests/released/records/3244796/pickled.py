"""Writes or opens the pickles of a simulation after `program.begin`.

    python pickled.py write     with 32447967 only
    python pickled.py check     ends with `released simulation: ok`

simulation.pickle also has a fork. The other two have the default protocol of `pickle.dump`, and protocol 2,
and also hold the user's handles.
"""

import pickle
import sys
from pathlib import Path

import apps
import grail
from program import SECRET_SIZE, begin, check_past_prices, go_on, rejection, repeat_calls, same

FILE = Path(__file__).with_name("simulation.pickle")
SESSIONS = {None: FILE.with_name("session.pickle"), 2: FILE.with_name("session-protocol-2.pickle")}

match sys.argv[1:]:
    case ["write"]:
        begin(sim := grail.simulate(invariants=True))
        with grail.local(1, 1, automine=True, proofs=False) as chain:
            begin(chain)
            fork = grail.simulate(fork=chain)
        FILE.write_bytes(pickle.dumps((sim, fork), protocol=5))
        bob, lender, market = sim.existing("bob"), sim.app("LENDER", apps.Lender), sim.app("MARKET", apps.Market)
        session = sim, bob, lender.borrow("1 ETH", "100 USD"), market, market.state, lender.metrics(bob), sim.snapshot()
        for protocol, file in SESSIONS.items():
            with file.open("wb") as stream:
                pickle.dump(session, stream, protocol)
        for file in (FILE, *SESSIONS.values()):
            assert SECRET_SIZE.to_bytes(4, "little") not in file.read_bytes()
    case ["check"]:
        sim, fork = pickle.loads(FILE.read_bytes())
        repeat_calls(sim)
        go_on(sim)
        check_past_prices(sim)

        # A pickled fork has its prices, but not the key of its oracle.
        bob, lender = fork.existing("bob"), fork.app("LENDER", apps.Lender)
        same(lender.metrics(bob)["Loan 1 health_factor"], 2.0)
        rejection(lambda: bob.use(lender.borrow("1 ETH", "100 USD")))
        fork.set(lender, oracle=(oracle := fork.wallet("oracle")))
        oracle.set_price(lender, "200 USD per ETH")
        same(bob.use(lender.borrow("1 ETH", "100 USD")).gets["USD"], 100_000_000)

        for file in SESSIONS.values():
            with file.open("rb") as stream:
                sim, bob, call, market, state, metrics, snapshot = pickle.load(stream)
            same(state.options, apps.Option.FAST | apps.Option.INSURED)
            same(metrics["utilisation"], 0.1)
            same(bob.use(call).gets["USD"], 100_000_000)
            same(bob.use(market.close()).returned, apps.Phase.CLOSED)
            sim.revert(snapshot)
            repeat_calls(sim)
            go_on(sim)
        print("released simulation: ok")
    case _:
        sys.exit(__doc__)
