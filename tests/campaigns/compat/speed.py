"""The CPU time of a simulated call, as a multiple of a loop of plain Python in the same process."""

import time
import timeit
from textwrap import indent

import grail
from compat.classes import class_of, small_class

STEPS = "a += 3", "self.x += a", "a = (a + 10**9 // (a + 1)) // 2", "a = max(a, twice(self.x) % 9)"
LOOPS = (
    "STEP",
    "for _ in range(ROUNDS):\n  STEP",
    "i = 0\nwhile i < ROUNDS:\n  i += 1\n  STEP",
    "def step(a):\n  STEP\n  return a\na = sum(step(a) for _ in range(ROUNDS))",
)


def inputs(random):
    for loop in LOOPS:
        for step in STEPS:
            yield {
                "body": loop.replace("STEP", step).replace("ROUNDS", str(random.randint(40, 64)))
            }


def answer(body):
    method = f"def _work(self, a):\n{indent(body, '  ')}\n  return a % 1_000"
    alice = grail.simulate().wallet("alice")
    app_class = class_of(small_class("", method, "self._work(a)"))
    app = alice.deploy(app_class, coin=alice.issue(1, "GOLD").token)
    jobs = (lambda: alice.use(app.go(7))), (lambda: sum(n * n // 3 for n in range(1_000)))
    rounds = [
        [timeit.timeit(j, timer=time.process_time, number=20) for j in jobs] for _ in range(7)
    ]
    call, plain = map(min, zip(*rounds, strict=True))
    return {"cost": round(call / plain, 2)}
