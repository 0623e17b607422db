"""A teacher's files about a class: who joined, their results, and whether they may mine.

`grail devnet share` writes the list. The teacher's page reads it, and sets the switch for mining.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Annotated

import msgspec

from grail.errors import DecodeError
from grail.storage.store import Store

FILE = "class.json"
NO_MINING = "class-may-not-mine"

GENERATION_FILE = "class-generation"
"""The file with a random id that changes when the teacher loads a state, because saved states lack
the file. The class's server and the students' machines detect a reset by it."""

ExerciseName = Annotated[str, msgspec.Meta(pattern=r"^[0-9]{1,2}[a-z]? [a-z_]{1,20}\Z")]
Count = Annotated[int, msgspec.Meta(ge=0, le=1_000_000)]


class Progress(msgspec.Struct, frozen=True, order=True):
    """How far a student got with an exercise, as his machine reports it."""

    solved: bool = False
    tries: Count = 0
    hints: Count = 0


class Student(msgspec.Struct):
    """A student of the class.

    - `names`: all names that he has had. The last one is in use, and the others stay reserved.
    - `wallets`, `tokens`: the names that he gave, with the script in hex or the token's id.
    - `mined`: the number of blocks that he has mined.
    """

    names: list[str]
    joined: str
    wallets: dict[str, str] = {}
    tokens: dict[str, str] = {}
    results: dict[ExerciseName, Progress] = {}
    mined: int = 0

    @property
    def name(self) -> str:
        """The name that the class sees."""
        return self.names[-1]


def is_shared_with_class(store: Store) -> bool:
    """Whether this network has been shared with a class."""
    return store.read(FILE) is not None


def read_students(store: Store) -> dict[str, Student]:
    """The students by their ids. Raises `DecodeError`."""
    try:
        return msgspec.json.decode(store.read(FILE) or b"{}", type=dict[str, Student])
    except msgspec.DecodeError as exc:
        hint = "delete it: students appear again when they join"
        raise DecodeError(f"{store.format_path(FILE)}: not a list of students", hint=hint) from exc


def serialize_students(students: Mapping[str, Student]) -> bytes:
    """The content of the file."""
    return msgspec.json.encode(students)


def can_students_mine(store: Store) -> bool:
    """Whether students may mine. The teacher always may."""
    return store.read(NO_MINING) is None


def set_student_mining(store: Store, *, allowed: bool) -> None:
    """Set whether students may mine. It applies to their next call."""
    if allowed:
        store.remove(NO_MINING)
    else:
        store.write(NO_MINING, b"")
