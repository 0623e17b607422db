"""Compares the facts of two versions, and finds the listed reason for each difference."""

import json
import math
import re
from collections import Counter
from typing import NamedTuple

SLOWER = 2.5
"""A cost may grow by this factor, which is well above the noise of a loaded machine."""

TYPE_ONLY = re.compile(r"[.\[](\w*_ms|\w*seconds|time|file|hint|message|args\[0)\]? values?$")
"""Durations, clock times, paths and the wording of errors. Only their types are compared."""

BY_CHANCE = re.compile(r"\.(call|plan|quoted)\.|\.parity value|\.flow\.\w+\[\d+\]\.(charm|held)")
"""These follow from the keys of a run: the numbers inside a planned call, and the order of tokens."""

BY_SIZE = re.compile(r"[.\[](fee|vsize|sats|told|happened)\]? value$")
"""A hash that begins with zeros saves bytes, and so a few sats of a chain's fee."""


class Difference(NamedTuple):
    input: str
    fact: str
    was: str
    now: str


def fails(facts):
    return isinstance(facts, str) and facts.startswith(("raises ", "crashes "))


def _short(facts):
    return "a result" if isinstance(facts, dict) else str(facts)


def _is_noise(fact, was, now):
    if BY_SIZE.search(fact):
        old, new = (re.split(r"(\d{3,})", each.replace(",", "")) for each in (was, now))
        pairs = zip(old[1::2], new[1::2], strict=False)
        return old[::2] == new[::2] and all(abs(int(a) - int(b)) <= 4 for a, b in pairs)
    if fact.endswith("[id] value"):  # of a preview in the API
        return re.fullmatch("[0-9a-f]{32}", was + now)
    return TYPE_ONLY.search(fact) or BY_CHANCE.search(fact)


def changed(was, now, fact=""):
    """Yield the facts that are lost or changed. A version may gain members, and accept more."""
    if isinstance(was, dict) and isinstance(now, dict):
        for step, each in was.items():
            yield from changed(each, now.get(step, "missing"), fact + step)
        return
    if isinstance(was, float) and isinstance(now, float):
        is_kept = now <= SLOWER * was
    elif fails(was):  # a program may catch our errors by their class
        is_caught = was.split()[1] in _short(now).partition(" # ")[0].split()
        is_kept = is_caught or was.startswith("crashes") or not fails(now)
    elif fact == " warns" or _short(was).startswith("a subclass"):  # both list what goes wrong
        is_kept = {*re.findall(r"\w+", _short(now))} <= {*re.findall(r"\w+", was)}
    else:
        is_kept = was == now
    if not is_kept and not _is_noise(fact, was, now):
        yield fact.strip(), _short(was), _short(now)


def is_promised(case, facts):
    """Whether a release gave a result for this input, and not one that is known to be wrong."""
    return not fails(facts) and not ("right" in case and any(changed(case["right"], facts)))


def between(cases, old, new):
    """The differences between two versions' answers to the same inputs."""
    return [
        Difference(json.dumps({k: v for k, v in case.items() if k != "right"}), *each)
        for case, was, now in zip(cases, old, new, strict=True)
        if fails(was) or is_promised(case, was)
        for each in changed(was, now)
    ]


def explain(differences, reasons):
    """Return the differences without a reason, and how many each reason covers, by its position."""

    def covers(reason, difference):
        parts = ("fact", "was", "now")
        is_same = all(re.fullmatch(reason[p], getattr(difference, p), re.DOTALL) for p in parts)
        if is_same and "within" in reason:
            was, now = float(difference.was), float(difference.now)
            is_same = math.isclose(was, now, rel_tol=reason["within"])
        return is_same and re.search(reason.get("input", ""), difference.input)

    unexplained, counts = [], Counter()
    for difference in differences:
        at = next((at for at, each in enumerate(reasons) if covers(each, difference)), None)
        if at is None:
            unexplained.append(difference)
        else:
            counts[at] += 1
    return unexplained, counts
