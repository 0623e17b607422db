"""Many schedules in a row; a failing one is made small, saved, and named with its seed."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from simulation.schedule import (
    BLOCK,
    CLONED,
    CONFLICT,
    ECLIPSE,
    EQUIVOCATING,
    HOLD,
    INTERRUPT,
    LAG,
    LOSS,
    LYING,
    PARTITION,
    RELEASE,
    REORG,
    REPLAY,
    REPLICA,
    RESTART,
    ROLLED_BACK,
    STRANGER,
    Schedule,
    living,
)
from simulation.shrink import shrunk
from simulation.stage import Outcome, play
from simulation.unsafe import Unsafe

SAVED = Path(__file__).resolve().parent / "saved"
"""Schedules that failed once. Those that are committed are played by every `make test`."""

TOLD = 100
"""Schedules between two words of progress."""


@dataclass
class Campaign:
    """What a campaign did, in figures."""

    first_seed: int
    schedules: int = 0
    virtual_seconds: float = 0.0
    seconds: float = 0.0
    counts: Counter[str] = field(default_factory=Counter)
    outcomes: Counter[str] = field(default_factory=Counter)

    @property
    def events(self) -> dict[str, int]:
        """Events that happened, by kind."""
        kinds = (RESTART, REPLICA, PARTITION, BLOCK, CONFLICT, REORG)
        lapses = (INTERRUPT, LOSS, RELEASE, LAG, REPLAY)
        return {kind: self.counts[kind] for kind in (*kinds, *lapses)}

    @property
    def bad(self) -> dict[str, int]:
        """Operators whose enclaves lied, were cloned or rolled back, by kind."""
        return {kind: self.counts[kind] for kind in (LYING, CLONED, ROLLED_BACK)}

    @property
    def dead_spends(self) -> int:
        """Conflicts that were mined while their input was unspent."""
        return self.counts["dead spends"]

    @property
    def befell(self) -> dict[str, int]:
        """What befell rosters, by kind; liars among their members count as one."""
        kinds = (ECLIPSE, HOLD, STRANGER, EQUIVOCATING, "clocks off")
        return {kind: self.counts[kind] for kind in kinds}

    @property
    def signed(self) -> int:
        """Requests that ended with a finished transaction."""
        return self.outcomes["signed"]

    @property
    def virtual_hours(self) -> float:
        """Hours that passed on the stage."""
        return self.virtual_seconds / 3_600

    def add(self, outcome: Outcome) -> None:
        """Count one schedule."""
        self.schedules += 1
        self.virtual_seconds += outcome.seconds
        self.counts.update(outcome.counts)
        self.outcomes.update(client.outcome for client in outcome.clients)

    def merged(self, other: Campaign) -> Campaign:
        """Both together, under this one's first seed."""
        return Campaign(
            self.first_seed,
            self.schedules + other.schedules,
            self.virtual_seconds + other.virtual_seconds,
            max(self.seconds, other.seconds),
            self.counts + other.counts,
            self.outcomes + other.outcomes,
        )

    def __str__(self) -> str:
        told = {**self.events, **self.bad, "rosters": self.counts["rosters"]}
        return (
            f"{self.schedules} schedules from seed {self.first_seed}: {self.signed} requests signed, "
            + ", ".join(f"{count} {kind}" for kind, count in told.items())
            + f", {self.virtual_hours:.1f} virtual hours"
        )


def why(schedule: Schedule, play: Callable[[Schedule], object] = play) -> str:
    """The invariant that a schedule breaks (`I3`, or an exception's name); nothing when all hold."""
    try:
        play(schedule)
    except Unsafe as exc:
        return str(exc).partition(":")[0]
    except Exception as exc:  # noqa: BLE001 -- whatever else goes wrong is a failure too
        return type(exc).__name__
    return ""


def judged[T](schedule: Schedule, play: Callable[[Schedule], T], folder: Path) -> T:
    """Play a schedule; a failing one is shrunk and saved. Raises `AssertionError` naming the file."""
    try:
        return play(schedule)
    except Exception as exc:
        small = shrunk(schedule, partial(why, play=play))
        reason = why(small, play)
        path = small.save(folder, reason)
        raise AssertionError(
            f"seed {schedule.seed}: {exc}\n{len(small.asks)} users and {len(small.events)} events "
            f"are enough, saved as {path}\n"
            f"play it again: replay({path.name!r})"
        ) from exc


def campaign(
    first_seed: int,
    count: int = 2_000,
    progress: Callable[[str], None] = lambda _: None,
    folder: Path = SAVED,
    draw: Callable[[int], Schedule] = living,
) -> Campaign:
    """Play the schedules of `count` seeds: with a `living` roster, or `drawn` without one.

    Raises `AssertionError` with seed and saved file.
    """
    begun = time.monotonic()
    found = Campaign(first_seed)
    for seed in range(found.first_seed, found.first_seed + count):
        found.add(judged(draw(seed), play, folder))
        found.seconds = time.monotonic() - begun
        if found.schedules % TOLD == 0:
            progress(str(found))
    return found


def replay(
    name: str | Path, folder: Path = SAVED, play: Callable[[Schedule], object] = play
) -> object:
    """Play a saved schedule. Raises what it raises."""
    return play(Schedule.from_json((folder / name).read_text()))
