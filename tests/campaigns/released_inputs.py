"""Runs generated inputs on the last two releases and on today's code, and compares: `make compat`.

It fails for a difference that tests/released/reasons.toml does not explain. Answers are cached, so a
version runs again only if its code, the subject or the installed packages have changed.
"""

import argparse
import gzip
import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
import tomllib
from collections import defaultdict
from functools import cache
from importlib import metadata
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/support"))

import released_tests
from compat import SUBJECTS, differences
from drivers.released_install import PACKAGES, files_of, import_path
from tqdm import tqdm

from grail.contract.circuits.key_cache import Cache
from grail.storage.private_files import cache_root

HERE, TODAY = Path(__file__).resolve().parent, "today"
REASONS = ROOT / "tests/released/reasons.toml"
REPORTS = ROOT / "build/compat"
RELEASES = released_tests.RELEASES[:2]
SHOWN = 12


def source_of(module: str) -> str:
    """The text of a module of `compat`, and of those that it imports."""
    text = (HERE / f"compat/{module}.py").read_text()
    imported = re.findall(r"^from compat(?:\.(\w+)| import (.*))", text, re.MULTILINE)
    return text + "".join(
        source_of(name) for each in imported for name in "".join(each).split(", ")
    )


@cache
def digest_of(version: str) -> str:
    """A hash of a version's code, its Python and its dependencies."""
    installed = {(each.name, each.version) for each in metadata.distributions()}
    others = sorted(each for each in installed if not each[0].startswith("grail"))
    state = hashlib.sha256(repr((version, RELEASES, sys.version, others)).encode())
    for package in PACKAGES if version == TODAY else ():
        for file in sorted((ROOT / package).glob("grail*/**/*")):
            if file.is_file() and file.suffix != ".pyc":
                state.update(bytes(file.relative_to(ROOT)) + file.read_bytes())
    return state.hexdigest()


def work(version: str, words: list[str], cases: list) -> bytes:
    """Run `compat.worker` on a version, as a user with nothing stored. Returns its output."""
    paths = [ROOT / each for each in PACKAGES] if version == TODAY else import_path(version)
    generators = files_of(RELEASES[0]) / "tests"
    with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile("w+") as given:
        Path(folder, "compat").symlink_to(HERE / "compat")  # today's, beside the release's modules
        paths += [generators / "support", generators / "campaigns"]
        env = os.environ | {"PYTHONPATH": os.pathsep.join(map(str, paths)), "PYTHONHASHSEED": "0"}
        folders = {release: str(files_of(release)) for release in RELEASES}
        env |= {"XDG_STATE_HOME": folder, "RELEASES": json.dumps(folders)}
        given.writelines(f"{json.dumps(case)}\n" for case in cases)
        given.seek(0)
        command = [sys.executable, "-m", "compat.worker", *words]
        with subprocess.Popen(command, cwd=folder, env=env, stdin=given, stdout=-1) as worker:
            title = f"{words[0]} on {version}"
            output = b"".join(tqdm(worker.stdout, title, len(cases), leave=False, disable=None))
    if worker.returncode:
        sys.exit(f"{title} ended with code {worker.returncode}")
    return output


def cached(version: str, words: list[str], cases: list) -> list:
    store = Cache(REPORTS / "answers" if version == TODAY else cache_root() / "released/answers")
    key = digest_of(version), source_of("worker"), source_of(words[0]), words, cases
    name = hashlib.sha256(repr(key).encode()).hexdigest()
    if (packed := store.load(name)) is None:
        store.store(name, packed := gzip.compress(work(version, words, cases), 3))
    return [*map(json.loads, gzip.decompress(packed).splitlines())]


def summary(unexplained: list) -> list[str]:
    """An entry for each kind of difference, with its shortest input."""
    kinds = defaultdict(list)
    for each in unexplained:
        kind = f"{each.fact} {each.was:.30} {each.now:.45}"
        kinds[re.sub(r"\b[0-9a-f]{16}\b|-?\d[-\d.,e+ ]*|'.*", "", kind)].append(each)
    entries = []
    for same in sorted(kinds.values(), key=len, reverse=True):
        one = min(same, key=lambda each: len(each.input))
        entries.append(
            f"  {len(same)} x {one.fact or 'the answer'}: was {one.was:.150}; now {one.now:.250}\n"
            f"      {one.input:.400}"
        )
    return entries


def check(subject: str, cases: list, release: str, options: argparse.Namespace) -> bool:
    """Print how a release's answers differ from the newer version's. Returns whether all is explained."""
    old, new = (cached(version, [subject], cases) for version in (release, options.new))
    listed = tomllib.loads(REASONS.read_text()).get(subject, ())
    reasons = [each for each in listed if release in each["count"]]
    unexplained, counts = differences.explain(differences.between(cases, old, new), reasons)
    promised = sum(map(differences.is_promised, cases, old))
    print(
        f"{subject}: {len(cases):,} inputs, of which {release} answers {promised:,}; "
        f"{counts.total():,} differences with a reason, {len(unexplained):,} without"
    )
    REPORTS.mkdir(parents=True, exist_ok=True)
    report = REPORTS / f"{subject}-{release}.jsonl"
    report.write_text("".join(f"{json.dumps(each._asdict())}\n" for each in unexplained))
    faults = summary(unexplained)[:SHOWN] + [f"  all are in {report}"] * bool(unexplained)
    if promised < len(cases) / 4:
        faults.append("  too few inputs have an answer: mend the generator")
    has_counted_inputs = (options.seed, options.new, options.every) == ("0", TODAY, 1)
    for at, each in enumerate(reasons if has_counted_inputs else ()):
        if counts[at] != (expected := each["count"][release]):
            faults.append(f"  got {counts[at]} differences, expected {expected}: {each['reason']}")
    print("".join(f"{each}\n" for each in faults), end="", flush=True)
    return not faults


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("subjects", nargs="*", default=SUBJECTS, help=", ".join(SUBJECTS))
    parser.add_argument("--seed", default="0", help="other inputs; the reasons' counts are for 0")
    parser.add_argument("--new", default=TODAY, help="a commit's hash, in place of today's code")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="only each Nth input")
    options = parser.parse_args()
    if unknown := {*options.subjects} - {*SUBJECTS}:
        parser.error(f"got {min(unknown)}, expected some of {', '.join(SUBJECTS)}")
    total, failed = 0, {}
    for subject in options.subjects:
        cases = cached(RELEASES[0], [subject, options.seed], [])[:: options.every]
        total += len(cases)
        for release in RELEASES:
            if release != options.new and not check(subject, cases, release, options):
                failed[subject] = release
    print(f"{total:,} inputs:", f"{', '.join(failed)} differ" if failed else "compatible")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
