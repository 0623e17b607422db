"""`grail app costs`: what each action of an app costs, and whether that has changed."""

from __future__ import annotations

import math
import os
import sys
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from grail.commands.app import ClassSpec
from grail.commands.app import verbs as app
from grail.commands.class_file import load_app_class, redirect_prints_to_stderr
from grail.commands.input_files import prefix_errors_with_path, read_file
from grail.commands.shared_options import format_epilog, print_result
from grail.commands.terminal import LOCAL_EXITS, Json, print_json_or_text
from grail.errors import InvalidInput
from grail.storage.output_files import write_files_atomically
from grail.storage.relative_paths import format_relative_path

MAX_FILE = 10_000_000
"""Maximum number of bytes in a file of costs."""

Save = Annotated[bool, typer.Option("--save", help="Write constraints and vbytes to the file.")]
Check = Annotated[bool, typer.Option("--check", help="Compare the current costs with the file.")]
File = Annotated[
    Path, typer.Option("--file", metavar="FILE", help="The costs file; it can hold several apps.")
]
Tolerance = Annotated[
    float, typer.Option(min=0, metavar="PERCENT", help="The difference that --check allows.")
]


@app.command(epilog=format_epilog("app costs jar.py:Jar --check", LOCAL_EXITS))
def costs(
    source: ClassSpec,
    *,
    save: Save = False,
    check: Check = False,
    file: File = Path("costs.json"),
    tolerance: Tolerance = 1,
    as_json: Json = False,
) -> None:
    """Show constraints, proof time and vbytes of each action.

    Also shows the lines that cost most. No network is needed. Proofs are not timed with --save or
    --check. Exit code 1: --check found a difference above the tolerance.
    """
    from grail.contract.measure import saved_costs
    from grail.contract.measure.costs import costs as measure
    from grail.contract.measure.costs import measure_costs

    if save and check:
        raise InvalidInput(
            "got --save and --check, expected one", hint="run with --save first, then with --check"
        )
    if not math.isfinite(tolerance):
        raise InvalidInput(f"--tolerance: got {tolerance}, expected a number", hint="1 is 1 %")
    saved: saved_costs.SavedCosts = {}
    if check or (save and file.is_file()):
        raw = read_file(file, MAX_FILE, hint="write it with --save, and commit it")
        with prefix_errors_with_path(file):
            saved = saved_costs.parse_costs_file(raw)
    with redirect_prints_to_stderr():
        app = load_app_class(source)
        report = measure(app, timed=not (save or check))
    folder = file.resolve().parent
    if source.lower().endswith(".py"):  # a file's only app shares its entry with FILE:CLASS
        source = f"{source}:{app.__name__}"
    class_spec = _make_relative_class_spec(source, folder)
    key = saved_costs.find_app_key(saved, report.app, class_spec, partial(_has_source_file, folder))
    if save:
        write_files_atomically(
            {file: saved_costs.format_updated_file(saved, report, key, class_spec)}
        )
        print_json_or_text(report.as_dict(), as_json=as_json, text=f"{report}\n\nsaved in {file}")
    elif check:
        changes = saved_costs.describe_cost_changes(saved, report, key, tolerance)
        lines = [f"{file}: all costs are within {tolerance:g} %"]
        if changes and saved_costs.is_saved_by_0_4(saved, key):
            with redirect_prints_to_stderr():
                legacy_report = measure_costs(app, timed=False, one_token_output=True)
            if not saved_costs.describe_cost_changes(saved, legacy_report, key, tolerance):
                changes = []
                lines.append("saved by 0.4.0, which counted fewer vbytes: update it with --save")
        if changes and saved_costs.lacks_children(saved, report, key):
            with redirect_prints_to_stderr():
                legacy_report = measure_costs(app, timed=False, include_children=False)
            if not saved_costs.describe_cost_changes(saved, legacy_report, key, tolerance):
                changes = []
                lines.append("saved by 0.6.0, which did not count children: update it with --save")
        if changes:
            lines = [f"{file} differs by more than {tolerance:g} %:", *(f"  {c}" for c in changes)]
            lines.append("if this is intended, run the command with --save, and commit the file")
        text = "\n".join([str(report), "", *lines])
        print_json_or_text({**report.as_dict(), "changes": changes}, as_json=as_json, text=text)
        if changes:
            raise typer.Exit(1)
    else:
        print_result(report, as_json=as_json)


def _make_relative_class_spec(source: str, folder: Path) -> str:
    """`FILE:CLASS` as seen from a folder. An installed module keeps its name on every machine."""
    location, _, name = source.rpartition(":")
    is_file = location.lower().endswith(".py")
    path = Path(location if is_file else sys.modules[location].__file__ or "").resolve()
    is_own = path.is_relative_to(folder) and not any(p.endswith("-packages") for p in path.parts)
    if is_file or is_own:
        location = format_relative_path(path, folder)
    return f"{location}:{name}"


def _has_source_file(folder: Path, class_spec: str) -> bool:
    location = class_spec.rpartition(":")[0]
    return not location.lower().endswith(".py") or os.path.isfile(folder / location)  # noqa: PTH113 -- it never raises
