"""Names the columns of a simulation's logs. Rows are stored as plain tuples, also in pickles.

An app's log has a row for each call: the four columns named below; the main UTXO's fields and
holdings after the call; what the sender got; and the arguments.

`World.steps` has a row for each transaction or cheat. Its `KIND` decides what follows:

- a deploy: the fields of `DeployStep`.
- "use": the key of each app; then perhaps a tuple with the keys of their callees, and a label.
  With several stages, each has its keys and always its tuple. `read_stages` reads both forms.
- a cheat: its summary; for a mint to a wallet also the token, the units and the owner.
- any other kind: the height, the wallet, and the arguments of its call.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from grail.contract.app_class.call import DEPLOY
from grail.contract.execution.plain.stored import Content
from grail.simulation.engine.log import Row

HEIGHT, ACTION, SENDER, JOURNAL, FIRST_FIELD = range(5)

KIND = 0


class Journal(NamedTuple):
    """The column `JOURNAL`. A row stores None, or at least the first four fields."""

    writes: Sequence[Content] = ()
    events: Sequence[Any] = ()
    answer: tuple[str | type, int] | None = None
    other_gets: Mapping[int, int] = {}
    """What the sender got of tokens that the main UTXO does not name."""
    is_sender_hidden: bool = False
    """Whether a chain would not show the sender."""
    held_shares: Mapping[int, int] = {}
    """The main UTXO's shares of the apps in its fields."""
    stage: int = 0
    """The call's stage in its transaction."""


EMPTY_JOURNAL = Journal()


def read_journal(stored: Row | None) -> Journal:
    """Name the parts of a row's journal."""
    return Journal(*stored) if stored else EMPTY_JOURNAL


class StageKeys(NamedTuple):
    """The apps that the user calls in one stage, and their callees. Each has one row for it."""

    apps: Sequence[bytes]
    callees: Sequence[bytes]


def read_stages(step: Row) -> list[StageKeys]:
    """Return the stages of a "use" step, in order. Most transactions have one."""
    stages = []
    apps = list[bytes]()
    for part in step:
        if type(part) is bytes:
            apps.append(part)
        elif type(part) is tuple:
            stages.append(StageKeys(apps, part))
            apps = []
    return [*stages, StageKeys(apps, ())] if apps else stages


class DeployStep(NamedTuple):
    """A deploy in `World.steps`. An app that another app has deployed has none."""

    key: bytes
    name: str | None
    fields: Sequence[int]
    first_entries: Mapping[str, Any]

    @classmethod
    def from_row(cls, step: Row) -> DeployStep:
        """Read a step, which a `Log` may have padded."""
        _kind, key, name, fields, first_entries, *_ = step
        return cls(key, name, fields, first_entries)


def iter_deploys(steps: Iterable[Row]) -> Iterator[DeployStep]:
    """Yield the deploys among steps."""
    return (DeployStep.from_row(step) for step in steps if step[KIND] == DEPLOY)


def find_first_entries(steps: Iterable[Row], key: bytes) -> Mapping[str, Any]:
    """Return the entries with which an app was deployed, by the names of its maps."""
    return next((deploy.first_entries for deploy in iter_deploys(steps) if deploy.key == key), {})
