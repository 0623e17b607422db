"""Runs the Python of the manual's pages, and keeps their output blocks current.

python tests/scripts/page_outputs.py            every page that has an output block
python tests/scripts/page_outputs.py PAGE..     only these pages

A `text` block that directly follows a `python` block is what that code prints. To add one, write
an empty block and run this script. Ids, addresses and times differ in each run, so they are not
compared, and a block is rewritten only if something else has changed.
"""

import io
import json
import linecache
import re
import shlex
import sys
import tempfile
from contextlib import chdir, contextmanager, redirect_stdout
from dataclasses import dataclass, field
from pathlib import Path
from unittest import mock

from grail.commands.init import write_project
from grail.course import results

ROOT = Path(__file__).resolve().parents[2]

_BODY = r"(?:(?!```).*\n)*"
EXAMPLE = re.compile(rf"```python\n(?P<code>{_BODY})```(?:\n+```text\n(?P<output>{_BODY})```)?")

VARYING = re.compile(
    r"(?<![\w.,])(?:0x)?(?=\d*[a-f]|\d+(?:…|\.\.))[0-9a-f]{8,}|bcrt1[0-9a-z]+"  # ids and addresses
    r"|(?:(?<=…)|(?<=\.\.))[0-9a-z]{4,}"  # the end of a shortened one
    r"|\d{4}-\d\d-\d\d \d\d:\d\d(?::\d\d)?"
    r"|(?<![\d,.])[\d,.]+ (?:ms|s|min)\b"
)


def normalize(output):
    """Return an output without ids, times, and the widths of columns that depend on them."""
    stable = re.sub(r"-{2,}", "--", VARYING.sub("#", output))
    return [" ".join(line.split()) for line in stable.strip().splitlines()]


@dataclass
class PageRun:
    """The variables that a page's code has left, and what each example printed, by its offset."""

    text: str
    names: dict = field(default_factory=dict)
    outputs: dict = field(default_factory=dict)

    def render(self):
        """Return the page with current output blocks."""

        def update_example(example):
            stored = example["output"]
            printed = self.outputs.get(example.start(), "")
            if stored is None or normalize(stored) == normalize(printed):
                return example[0]
            lines = "".join(f"{line.rstrip()}\n" for line in printed.strip("\n").splitlines())
            return f"```python\n{example['code']}```\n\n```text\n{lines}```"

        return EXAMPLE.sub(update_example, self.text)

    def check_outputs(self):
        """Fail if an output block is outdated."""
        for example in EXAMPLE.finditer(self.text):
            if (stored := example["output"]) is not None:
                printed = self.outputs.get(example.start(), "")
                assert normalize(stored) == normalize(printed) != [], (
                    f"run `make pages`. The page has:\n{stored}\nIts code prints:\n{printed}"
                )


def write_starter_project():
    write_project(Path("jar"), "jar")
    sys.path.insert(0, str(Path("jar").resolve()))


def write_handed_in_results():
    Path("handed-in/ann").mkdir(parents=True)
    result = {"rob": {"tries": 2, "solved": True, "hints": 0}}
    Path("handed-in/ann", results.RESULTS_FILE).write_text(json.dumps(result))


SET_UP = {
    "docs/how-to/audit.md": write_starter_project,
    "docs/how-to/teaching.md": write_handed_in_results,
}
"""What a page tells its readers to do before they run its Python."""


@contextmanager
def run_page(page, text=None):
    """Run a page's examples as one script in an empty folder. An indented one is an excerpt."""
    run = PageRun((ROOT / page).read_text() if text is None else text)
    examples = [each for each in EXAMPLE.finditer(run.text) if not each["code"].startswith(" ")]
    file = f"{Path(page).stem.replace('-', '_')}.py"
    lines = "\n".join(example["code"] for example in examples).splitlines(keepends=True)
    with (
        tempfile.TemporaryDirectory() as folder,
        chdir(folder),
        mock.patch.object(sys, "path", [*sys.path]),
        mock.patch.dict(linecache.cache, {file: (0, None, lines, file)}),
    ):
        sys.modules.pop("jar", None)
        SET_UP.get(page, lambda: None)()
        try:
            lines_before = 0
            for example in examples:
                source = "\n" * lines_before + example["code"]
                with redirect_stdout(io.StringIO()) as printed:
                    exec(compile(source, file, "exec", dont_inherit=True), run.names)
                run.outputs[example.start()] = printed.getvalue()
                lines_before = source.count("\n") + 1
            yield run
        finally:
            sys.modules.pop("jar", None)
            if "net" in run.names:
                run.names["net"].close()


def read_console(page):
    """Return the arguments of each `$ grail` command of a page, and the lines shown below it."""
    blocks = re.findall(r"```console\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)
    examples = [each.splitlines() for each in "".join(blocks).split("$ grail ")[1:]]
    return [(shlex.split(command), shown) for command, *shown in examples]


def has_outputs(text):
    return any(example["output"] is not None for example in EXAMPLE.finditer(text))


def main(pages):
    paths = [Path(page).resolve() for page in pages] or sorted(ROOT.glob("docs/**/*.md"))
    for path in paths:
        page = path.relative_to(ROOT).as_posix()
        if has_outputs(path.read_text()):
            with run_page(page) as run:
                updated = run.render()
            if updated != run.text:
                path.write_text(updated)
            print(page, "unchanged" if updated == run.text else "written")


if __name__ == "__main__":
    main(sys.argv[1:])
