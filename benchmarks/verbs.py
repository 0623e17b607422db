"""CPU seconds of `--help`, for `grail` and each of its groups and verbs: the best of five runs.

python benchmarks/verbs.py
"""

from __future__ import annotations

import resource
import sys
from pathlib import Path

# These packages come first: otherwise `tests/grail` would be imported as `grail`.
sys.path[:0] = [
    str(Path(__file__).resolve().parents[1] / folder) for folder in ("sdk", "tests/scripts")
]

from command_line import all_commands, help_of

RUNS = 5


def spent() -> float:
    """CPU seconds of all child processes that have ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def main() -> None:
    """Print a line for each command."""
    for name in all_commands():
        taken = []
        for _ in range(RUNS):
            before = spent()
            help_of(name)
            taken.append(spent() - before)
        print(f"{min(taken):5.2f} s  {name}")


if __name__ == "__main__":
    main()
