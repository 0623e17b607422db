"""Scores the audit's built-in checks on correct apps without invariants, and on their mutants.

    python benchmarks/audit_losses.py [-v] [--seed N] [APP ...]

Each file in `audit_apps` has a correct app, and one-line changes that lose money (model-labelled).
An alarm is a broken invariant or a possible loss. A mutant is caught if it raises an alarm that the
correct app does not raise. All apps take about three CPU minutes.
"""

from __future__ import annotations

import argparse
import tomllib
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from grail.commands.class_file import load_app_class

APPS = Path(__file__).with_name("audit_apps")

Alarms = dict[str, Sequence[str]]
"""The counterexample of each alarm, by the invariant's name."""


class Score(NamedTuple):
    """The result for one app."""

    has_false_alarm: bool
    caught: int
    mutants: int


def find_alarms(path: Path, source: str, class_name: str, seed: int) -> Alarms:
    """Write an app's source to a file, and audit it."""
    path.write_text(source, encoding="utf-8")
    audit = load_app_class(f"{path}:{class_name}").audit(seed=seed, progress=False, quick=True)
    return {alarm.name: alarm.counterexample for alarm in (*audit.losses, *audit.all_broken)}


def print_alarms(label: str, alarms: Alarms, *, verbose: bool) -> None:
    """Print the names of the alarms, and with `verbose` their counterexamples."""
    print(f"{label:40}{', '.join(alarms) or '-'}", flush=True)
    for counterexample in alarms.values() if verbose else ():
        for line in counterexample:
            print(f"        {line}")


def score_app(name: str, folder: Path, seed: int = 1, *, verbose: bool = False) -> Score:
    """Audit an app and each of its mutants. Their sources are written to `folder`."""
    app = tomllib.loads((APPS / f"{name}.toml").read_text(encoding="utf-8"))
    false_alarms = find_alarms(folder / f"{name}_correct.py", app["source"], app["class"], seed)
    print_alarms(name, false_alarms, verbose=verbose)
    caught = 0
    for index, mutant in enumerate(app["mutants"]):
        if app["source"].count(mutant["old"]) != 1:
            raise ValueError(f"{name} must contain this exactly once: {mutant['old']}")
        source = app["source"].replace(mutant["old"], mutant["new"])
        alarms = find_alarms(folder / f"{name}_{index}.py", source, app["class"], seed)
        new_alarms = {key: lines for key, lines in alarms.items() if key not in false_alarms}
        outcome = "caught" if new_alarms else "MISSED"
        print_alarms(f"  {outcome}: {mutant['name']}", new_alarms, verbose=verbose)
        caught += bool(new_alarms)
    return Score(bool(false_alarms), caught, len(app["mutants"]))


def main() -> None:
    """Score the apps on the command line, or all."""
    names = sorted(path.stem for path in APPS.glob("*.toml"))
    parser = argparse.ArgumentParser(description="Score the audit's built-in checks.")
    parser.add_argument("apps", nargs="*", default=names, help=f"any of: {', '.join(names)}")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("-v", action="store_true", help="print the counterexamples")
    args = parser.parse_args()
    with TemporaryDirectory() as folder:
        scores = [score_app(name, Path(folder), args.seed, verbose=args.v) for name in args.apps]
    false_alarms, caught, mutants = map(sum, zip(*scores, strict=True))
    print(f"mutants caught: {caught} of {mutants}")
    print(f"correct apps with an alarm: {false_alarms} of {len(scores)}")


if __name__ == "__main__":
    main()
