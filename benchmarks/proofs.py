"""The verdicts of `grail.verify` on the gallery, and its CPU time.

    python benchmarks/proofs.py [MODULE...]

The solver searches no stories (`depth=0`). Runs with the same last line have the same reports.
"""

import hashlib
import importlib
import json
import os
import sys
from collections import Counter
from pathlib import Path

import grail
from grail.contract.datatypes.declarations.methods import is_invariant

GALLERY = Path(__file__).resolve().parents[1] / "examples" / "apps"


def main(names: list[str]) -> None:
    """Print a line for each class. An inherited invariant counts only for its own class."""
    sys.path.append(str(GALLERY))
    total, digest = Counter[str](), hashlib.sha256()
    for name in names:
        for app in vars(importlib.import_module(name)).values():
            if not isinstance(app, type) or app.__module__ != name:
                continue
            own = [each for each, member in vars(app).items() if is_invariant(member)]
            if not own or not issubclass(app, grail.PooledApp):
                continue
            began = sum(os.times()[:4])
            report = grail.verify(app, depth=0, progress=False)
            total += (counts := Counter(report.invariants[each].verdict for each in own))
            digest.update(text := json.dumps(report.as_dict()).encode())
            seconds, mark = sum(os.times()[:4]) - began, hashlib.sha256(text).hexdigest()[:8]
            print(f"{name}.{app.__name__}: {dict(counts)} {mark} {seconds:.1f} s", flush=True)
    print(dict(total), digest.hexdigest()[:16])


if __name__ == "__main__":
    main(sys.argv[1:] or sorted(each.stem for each in GALLERY.glob("*.py")))
