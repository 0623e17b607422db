"""Updates tests/times.tsv from the times that the last run of each tier has recorded: `make times`.

    python tests/scripts/time_table.py [FOLDER]

A tier records into FOLDER/TIER.jsonl, or into the files of FOLDER/TIER. The default is build/times.
A file that did not run keeps its time, and a deleted file loses its row.
"""

import json
import sys
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/support"))

from harness.times import read_table, write_table


def sum_records(folder, tier):
    """Return the CPU seconds of each test file in a tier's records."""
    seconds_by_file = Counter()
    for path in (*folder.glob(f"{tier}.jsonl"), *folder.glob(f"{tier}/*.jsonl")):
        for record in map(json.loads, path.read_text(encoding="utf-8").splitlines()):
            seconds_by_file[record["test"].partition("::")[0]] += record["seconds"]
    return seconds_by_file


def update_table(table, folder, root):
    updated = {}
    for tier, earlier in table.items():
        times = earlier | sum_records(folder, tier)
        updated[tier] = {file: times[file] for file in times if (root / file).exists()}
    return updated


def main(folder=ROOT / "build/times"):
    if not any(Path(folder).rglob("*.jsonl")):
        sys.exit(f"got no recorded times in {folder}: run a tier first, such as `make test`")
    table = update_table(read_table(), Path(folder), ROOT)
    write_table(table)
    for tier, times in table.items():
        print(f"{tier:10} {len(times):4} files {sum(times.values()) / 60:6.1f} CPU minutes")


if __name__ == "__main__":
    main(*sys.argv[1:])
