"""Measure how many planted faults the audit finds, one audit for each.

    python tests/campaigns/planted_faults.py            # all: about ten minutes
    python tests/campaigns/planted_faults.py Pawnshop   # one app
    python tests/campaigns/planted_faults.py D7 K1      # some faults
    python tests/campaigns/planted_faults.py 100        # by the seeds from 100 on

A fault counts as found if the audit reports a broken promise, or a rule that it does not report of
the app without the fault. Read what it says: a promise may break for another reason.
"""

import importlib.util
import sys
import time
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests" / "support"))

from planted import HERE
from planted.measured_faults import FAULTS

SHIPPED = ROOT / "sdk/grail/apps"
SOURCES = {
    "Subscription": HERE / "subscription.py",
    "Pawnshop": HERE / "pawnshop.py",
    "Lottery": HERE / "lottery.py",
    "Treasury": HERE / "measured_treasury.py",
    "Pool": SHIPPED / "pool/rules.py",
    "Bank": SHIPPED / "lending/bank.py",
}


def planted(app, old, new):
    """The app's source with a fault in it."""
    source = SOURCES[app].read_text()
    if source.count(old) != 1:
        raise ValueError(f"{app} has this {source.count(old)} times, expected once: {old}")
    return source.replace(old, new)


def audited(app, source, **seed):
    """What the audit says of this source: whether a promise breaks, the idle rules, its first line."""
    with TemporaryDirectory() as folder:
        path = Path(folder) / f"{app.lower()}.py"
        path.write_text(source)
        spec = importlib.util.spec_from_file_location(path.stem, path)
        module = sys.modules[path.stem] = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)
        audit = getattr(module, app).audit(progress=False, **seed)
    idle = {finding.rule.text for finding in audit.unnoticed}
    return bool(audit.broken), idle, str(audit).splitlines()[0]


@cache
def idle_without_fault(app, **seed):
    """The rules that the audit reports of the app as it is."""
    return audited(app, SOURCES[app].read_text(), **seed)[1]


def main(wanted):
    """Print a line for each fault, and how many were found."""
    found = total = 0
    numbers = {each for each in wanted if each.isdigit()}
    seed = {"seed": int(min(numbers))} if numbers else {}
    wanted = wanted - numbers
    for app, faults in FAULTS.items():
        for name, harm, old, new in faults:
            if wanted and not {app, name} & wanted:
                continue
            begin = time.monotonic()
            broken, idle, said = audited(app, planted(app, old, new), **seed)
            hit = broken or bool(idle and idle - idle_without_fault(app, **seed))
            found, total = found + hit, total + 1
            took = time.monotonic() - begin
            print(
                f"{name:4}{'found ' if hit else 'MISSED'} {took:4.0f} s  {harm}\n    {said}",
                flush=True,
            )
    print(f"{found} of {total} found")


if __name__ == "__main__":
    main(set(sys.argv[1:]))
