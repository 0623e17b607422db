"""Draws what an author does in a notebook, plays it, and compares the result with a restart."""

import re
from functools import cache
from typing import NamedTuple

from cell_histories.kernels import call_in_fork, run_in_shell, start_jupyter
from cell_histories.notebooks import IMPORTS, Notebook

WEIGHTS = {
    "edit": 7,
    "rerun": 6,
    "run from": 3,
    "deploy": 3,
    "check": 1,
    "edit, fail early": 1,
    "edit, fail late": 1,
    "rerun, fail early": 1,
}
FAILURE = "raise ConnectionError"
"""Stands for an error or an interrupt that a restart would not repeat."""

SIMULATION = 'sim = grail.simulate(); alice = sim.wallet("alice")'
WARNING = "may not do what its source says"
MAX_HINTS = 3
"""A cell that runs again may define an enum again, which needs another round."""

SILENT = "differs silently"
BAD_HINT = "differs after following the hints"


class History(NamedTuple):
    notebook: Notebook
    steps: tuple
    has_ids: bool = True
    uses_jupyter: bool = False
    compares_ids: bool = False
    """Whether to compile the class fully, as a deploy on a chain does."""


class Observation(NamedTuple):
    behavior: list
    warning: str
    was_deployed: bool


def draw_steps(notebook, rng):
    """Yield steps as their kind, their cell, and the offset of their edit."""
    for kind in rng.choices(list(WEIGHTS), WEIGHTS.values(), k=rng.randint(1, 6)):
        if kind.startswith("edit"):
            yield kind, *rng.choice(notebook.list_edits())
        else:
            yield kind, rng.randrange(len(notebook.cells)), None


class Author:
    """Works on a notebook in a new kernel."""

    def __init__(self, history, run, edits=frozenset()):
        self.history = history
        self.notebook = history.notebook
        self.edits = edits
        self._run = run
        self._cells_by_number = {}
        self.run(IMPORTS)
        self.run(SIMULATION)
        self.run_from(0)

    def run(self, source, cell_id=None):
        return self._run(source, (cell_id or source) if self.history.has_ids else None)

    def run_cell(self, cell, before="", after=""):
        source = "\n".join([before, self.notebook.render(cell, self.edits), after]).strip()
        self._cells_by_number[self.run(source, f"cell {cell}").number] = cell

    def run_from(self, first):
        for cell in range(first, len(self.notebook.cells)):
            self.run_cell(cell)

    def deploy(self):
        return self.run(f"app = alice.deploy({self.notebook.name}())")

    def take_step(self, kind, cell, offset):
        if offset is not None:
            self.edits ^= {(cell, offset)}
        if kind in {"deploy", "check"}:
            self.deploy()
            if kind == "check":
                self.run("sim.check()")
        elif kind == "run from":
            self.run_from(cell)
        else:
            before = FAILURE if kind.endswith("early") else ""
            after = FAILURE if kind.endswith("late") else ""
            self.run_cell(cell, before, after)

    def follow_hint(self, warning):
        hint = warning.partition("Hint:")[2]
        for number in re.findall(r"In\[(\d+)\]", hint):
            cell = self._cells_by_number[int(number)]
            if "the cells below" in hint:
                self.run_from(cell)
            else:
                self.run_cell(cell)

    def observe(self):
        """Deploy the app, and return its rules and the results of its calls."""
        self.run(SIMULATION)
        deploy = self.deploy()
        warning = next((line for line in deploy.stderr.splitlines() if WARNING in line), "")
        if not deploy.succeeded:
            return Observation([], warning, was_deployed=False)
        self.run("from grail.contract.pipeline.pooled_compiler import describe, trace_rules")
        name = self.notebook.name
        rules = (
            f"describe({name}).compiled.vk" if self.history.compares_ids else f"trace_rules({name})"
        )
        fields = sorted({*re.findall(r"(?m)^ +(\w+): \w+ =", self.notebook.text)})
        state = f"[str(getattr(app.state, name, '')) for name in {fields}]"
        calls = (f"alice.use(app.{call}).events, {state}" for call in self.notebook.calls)
        results = [self.run(f"print({expression})") for expression in (rules, *calls)]
        behavior = [each.succeeded and each.stdout.splitlines()[-1] for each in results]
        return Observation(behavior, warning, was_deployed=True)


def _play(history, run):
    author = Author(history, run)
    for step in history.steps:
        author.take_step(*step)
    first = last = author.observe()
    for _ in range(MAX_HINTS):
        if last.warning:
            author.follow_hint(last.warning)
            last = author.observe()
    return author.edits, first, last


def _play_in_jupyter(history):
    with start_jupyter() as run:
        return _play(history, run)


@cache
def restart(history, edits):
    """Return what "Restart and Run All" gives."""
    observation = call_in_fork(lambda: Author(history, run_in_shell, edits).observe())
    assert not observation.warning, observation.warning
    if not edits:
        assert observation.was_deployed, history.notebook.name
        rules, *calls = observation.behavior
        assert rules, "the app must compile"
        assert any(calls), "a call must succeed"
    return observation


def judge(history):
    """Return the verdict, and the warning of the deploy."""
    if history.uses_jupyter:
        edits, first, last = call_in_fork(_play_in_jupyter, history)
    else:
        edits, first, last = call_in_fork(_play, history, run_in_shell)
    expected = restart(history._replace(steps=(), has_ids=False), edits)
    if not expected.was_deployed:
        verdict = "a restart fails"
    elif first.warning and last != expected:
        verdict = BAD_HINT
    elif first.behavior == expected.behavior:
        verdict = "false alarm" if first.warning else "same"
    else:
        verdict = "differs, reported" if first.warning or not first.was_deployed else SILENT
    return verdict, first.warning


def shrink(history, verdict):
    """Remove steps for as long as the verdict stays."""
    for index in range(len(history.steps)):
        shorter = history._replace(steps=history.steps[:index] + history.steps[index + 1 :])
        if judge(shorter)[0] == verdict:
            return shrink(shorter, verdict)
    return history
