"""Constraints and CPU time for compiling 30 and 120 `if`s. Give it an empty cache."""

import time

from grail import U64, Call, PooledApp, action
from grail.contract.pipeline.pooled_compiler import describe


class Ifs(PooledApp):
    """An app with `COUNT` independent conditions."""

    COUNT = 4
    total: U64 = 0

    @action
    def run(self, _: Call, a: U64, b: U64) -> None:
        """Add `b` once for each condition that holds."""
        for i in range(self.COUNT):
            if a % (i + 2) == 1:
                self.total += b


def measured(count: int) -> tuple[int, float]:
    """Return the constraints, and the seconds of CPU time."""
    began = time.process_time()
    described = describe(type(f"Ifs{count}", (Ifs,), {"COUNT": count}))
    return described.compiled.circuits["run"].constraints, time.process_time() - began


if __name__ == "__main__":
    measured(4)  # loads the compiler
    few, many = measured(30), measured(120)
    for count, (constraints, seconds) in ((30, few), (120, many)):
        print(f"{count} ifs: {constraints:,} constraints, {seconds:.2f} s")
    print(f"ratios: {many[0] / few[0]:.2f} and {many[1] / few[1]:.2f}")
