"""People who type the documented commands, each with a folder of his own."""

from __future__ import annotations

import contextlib
import json
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from unittest.mock import patch

from drivers import shell
from harness.waiting import until

SECONDS = 240
_ONE_AT_A_TIME = threading.Lock()


@dataclass
class Person:
    """Somebody with a home folder. `prefix` runs his commands as another user, or elsewhere."""

    name: str
    home: Path
    node: str
    cookie: Path
    url: str = ""
    prefix: Sequence[str] = ()
    environment: dict[str, str] = field(default_factory=dict)
    uid: int | None = None
    process: subprocess.Popen | None = None
    typed: list[str] = field(default_factory=list)

    def _command(self, words: Sequence[object]) -> dict[str, Any]:
        self.typed.append(" ".join(["grail", *map(str, words)]))
        main = "import sys, grail.cli; sys.exit(grail.cli.main())"
        return {
            "args": [*self.prefix, sys.executable, "-c", main, *map(str, words)],
            "cwd": self.home,
            "env": os.environ | {"XDG_STATE_HOME": str(self.home / "s")} | self.environment,
        }

    def tries(self, *words: object) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            **self._command(words), capture_output=True, text=True, timeout=SECONDS, check=False
        )

    def types(self, *words: object, into: str = "") -> str:
        """Run a command that must succeed. With `into`, its output goes into that file."""
        done = self.tries(*words)
        assert done.returncode == 0, f"{self.name}: {words}\n{done.stderr}\n{self.log()}"
        if into:
            (self.home / into).write_text(done.stdout)
        return done.stdout

    def asks(self, *words: object) -> dict[str, Any]:
        return json.loads(self.types(*words, "--json"))

    @property
    def login(self) -> list[object]:
        return ["--node", self.node, "--cookie", self.cookie]

    @property
    def card(self) -> str:
        return f"{self.name}.card"

    def init(self) -> None:
        self.types(
            "operator", "init", "--name", self.name, "--url", self.url, *self.login, into=self.card
        )

    def owns(self, path: Path) -> None:
        """Make a file, or a folder with all in it, this person's."""
        for each in (path, *path.rglob("*")) if self.uid is not None else ():
            os.chown(each, self.uid, self.uid)

    def sends(self, name: str, others: Iterable[Person]) -> None:
        """Give others a copy of a public file."""
        for other in others:
            if other is not self:
                (other.home / name).write_bytes((self.home / name).read_bytes())

    def starts(self, *words: object) -> None:
        """Begin `grail operator run`, and return once it has printed something."""
        with (self.home / "log").open("ab") as log:
            size = log.tell()
            command = self._command(["operator", "run", *words])
            self.process = subprocess.Popen(**command, stdout=log, stderr=log)
        until(lambda: (self.home / "log").stat().st_size > size, seconds=SECONDS)

    def waits(self) -> dict[str, Any]:
        """Return the status once nothing is missing, or it is this operator's turn."""
        return self.asks("operator", "status", "--timeout", SECONDS - 30)

    def stops(self, number: signal.Signals = signal.SIGTERM) -> int | None:
        if self.process is None:
            return None
        process, self.process = self.process, None
        with contextlib.suppress(OSError, ValueError):
            child = Path(f"/proc/{process.pid}/task/{process.pid}/children")
            # As another user, the command is the child of a wrapper that passes on its exit code.
            os.kill(process.pid if self.uid is None else int(child.read_text()), number)
        return process.wait(30)

    def log(self) -> str:
        path = self.home / "log"
        return path.read_text()[-3_000:] if path.exists() else ""


class PersonHere(Person):
    """The same, but only `run` gets a process of its own. That saves a second for each command."""

    def tries(self, *words: object) -> subprocess.CompletedProcess[str]:
        command = self._command(words)
        with _ONE_AT_A_TIME, contextlib.chdir(self.home), patch.dict(os.environ, command["env"]):
            return shell.grail(*map(str, words))


def each(people: Sequence[Person], act: Callable[[Person], Any]) -> list[Any]:
    """Have all people do something at the same time."""
    with ThreadPoolExecutor(len(people)) as pool:
        return list(pool.map(act, people))


@contextlib.contextmanager
def stopped_at_the_end(people: Sequence[Person]) -> Iterator[None]:
    try:
        yield
    finally:
        each(people, Person.stops)
