"""Scores the audit's built-in checks on correct apps without invariants, and on their mutants.

    python benchmarks/audit_losses.py [--published [--books]] [-v] [--seed N] [APP ...]

Each file in `audit_apps` has a correct app, and one-line changes that lose money (model-labelled).
An alarm is a broken invariant, a possible loss or a possible lock. A mutant is caught if it raises
an alarm that the correct app does not raise. Each set of apps takes a few CPU minutes.

The mutants in `audit_apps/published` keep the mechanism of a published bug, and link its report.
Most are Code4rena findings, which a model selected from https://github.com/ZhangZhuoSJTU/Web3Bugs.
`--books` adds one accounting invariant to each app. These were written with the bugs known.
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

BOOKS = """\
import grail
{source}
    @grail.invariant
    def books_balance(self, step):
        old = step.before
        return {books}
"""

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
    alarms = *audit.losses, *audit.all_broken, *audit.locks
    return {alarm.name: alarm.counterexample for alarm in alarms}


def print_alarms(label: str, alarms: Alarms, *, verbose: bool) -> None:
    """Print the names of the alarms, and with `verbose` their counterexamples."""
    print(f"{label:40}{', '.join(alarms) or '-'}", flush=True)
    for counterexample in alarms.values() if verbose else ():
        for line in counterexample:
            print(f"        {line}")


def score_app(
    path: Path, folder: Path, seed: int = 1, *, books: bool = False, verbose: bool = False
) -> Score:
    """Audit an app and each of its mutants. Their sources are written to `folder`."""
    name = path.stem
    app = tomllib.loads(path.read_text(encoding="utf-8"))
    if books:
        app["source"] = BOOKS.format_map(app)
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
    parser = argparse.ArgumentParser(description="Score the audit's built-in checks.")
    parser.add_argument("apps", nargs="*", help="names of files in audit_apps, without .toml")
    parser.add_argument("--published", action="store_true", help="use the published bugs")
    parser.add_argument("--books", action="store_true", help="add an accounting invariant")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("-v", action="store_true", help="print the counterexamples")
    args = parser.parse_args()
    if args.books and not args.published:
        parser.error("--books needs --published")
    root = APPS / "published" if args.published else APPS
    paths = [root / f"{name}.toml" for name in args.apps] or sorted(root.glob("*.toml"))
    with TemporaryDirectory() as folder:
        scores = [
            score_app(path, Path(folder), args.seed, books=args.books, verbose=args.v)
            for path in paths
        ]
    false_alarms, caught, mutants = map(sum, zip(*scores, strict=True))
    print(f"mutants caught: {caught} of {mutants}")
    print(f"correct apps with an alarm: {false_alarms} of {len(scores)}")


if __name__ == "__main__":
    main()
