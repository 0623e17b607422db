"""Counts the warnings of ignored results and of dead `case`s in all of the project's classes.

    python tests/campaigns/released_warnings.py             the manual, the gallery and the tests
    python tests/campaigns/released_warnings.py notebooks   the places whose names match

It also reads the classes that the last recorded release's tests write as text. A class is traced
only if its source has a `case` with a class, or discards a result that may be a yes or no.
"""

import ast
import json
import re
import sys
import warnings
from collections import Counter
from collections.abc import Iterator
from contextlib import redirect_stdout, suppress
from types import SimpleNamespace

from released_ids import IMPORTED, ROOT, classes_in
from released_tests import RELEASES

import grail
from grail.contract.app_class.utxo_classes import collect_app_code
from grail.contract.checks.ignored_results import IgnoredResults
from grail.contract.checks.source_index import SourceIndex, walk_source
from grail.contract.pipeline.pooled_compiler import trace_trials

FILES = (
    "examples/**/*.py",
    "sdk/grail/apps/**/*.py",
    "tests/examples/**/*.py",
    "tests/e2e/**/*.py",
    "tests/grail/**/*.py",
    *(
        f"tests/support/{each}/*.py"
        for each in ("first_drafts", "planted", "sample_apps", "scenarios")
    ),
)
COUNTED = re.compile(r"nobody reads the result|this `case`")
ALWAYS_FALSE = SimpleNamespace(list_values=lambda *_: [False])


def keep_definitions(cells: list[str]) -> str:
    """Return the imports, constants, functions and classes of cells, which start no network."""
    kept = []
    for cell in cells:
        with suppress(SyntaxError):
            for node in ast.parse(re.sub(r"(?m)^[%!].*", "", cell)).body:
                has_call = any(isinstance(part, ast.Call) for part in ast.walk(node))
                is_definition = isinstance(node, ast.ClassDef | ast.FunctionDef)
                if is_definition or not has_call:
                    kept.append(ast.unparse(node))
    return "\n".join(kept)


def iter_sources() -> Iterator[tuple[str, str, str]]:
    """Yield the group, the file name and the text of each source."""
    for file in sorted(ROOT.glob("notebooks/**/*.ipynb")):
        cells = json.loads(file.read_text())["cells"]
        code = ["".join(cell["source"]) for cell in cells if cell["cell_type"] == "code"]
        yield "notebooks", str(file.relative_to(ROOT)), keep_definitions(code)
    for file in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]:
        code = re.findall(r"(?s)```python\n(.*?)```", file.read_text())
        yield "manual", str(file.relative_to(ROOT)), keep_definitions(code)
    for pattern in FILES:
        for file in sorted(ROOT.glob(pattern)):
            yield pattern.partition("/*")[0], str(file), file.read_text()
    records = ROOT / "tests/released/records" / RELEASES[0] / "all_ids.jsonl"
    rows = map(json.loads, records.read_text().splitlines())
    for place, text in {row["place"]: row["source"] for row in rows if row["source"]}.items():
        yield "written by tests", f"{place}.py", text


def may_warn(app: type) -> bool:
    code = collect_app_code(app)
    results = IgnoredResults(code, SourceIndex(code, code.functions), ALWAYS_FALSE)
    nodes = {function: list(walk_source(function)) for function in code.functions}
    with_result = {
        function.__name__
        for function, parts in nodes.items()
        if any(isinstance(part, ast.Return | ast.Yield) and part.value for part in parts)
    }
    procedures = {"print", *(function.__name__ for function in nodes)} - with_result
    return any(
        ast.unparse(getattr(node, "func", node)).rpartition(".")[2] not in procedures
        for function in nodes
        for node in results.iter_ignored(function)
    ) or any(isinstance(part, ast.MatchClass) for parts in nodes.values() for part in parts)


def count_warnings(app: type, counts: Counter) -> list[str]:
    """Count a class, and return its warnings. Many tests are about classes that do not compile."""
    try:
        findings = trace_trials(app).find_dead_rules() if (is_traced := may_warn(app)) else []
    except Exception:  # noqa: BLE001 -- see above
        counts["do not compile"] += 1
        return []
    lines = [f"{file}:{line}: {text}" for (file, line), text in findings if COUNTED.search(text)]
    counts.update(classes=1, traced=int(is_traced), warned=int(bool(lines)))
    return lines


def main(pattern: str = "") -> None:
    sys.path[1:1] = [str(ROOT / each) for each in IMPORTED]
    warnings.simplefilter("ignore")
    counts: dict[str, Counter] = {}
    lines = []
    with redirect_stdout(None):
        for group, file, text in iter_sources():
            if re.search(pattern, file) and re.search(r"class \w+\(", text):
                for app in classes_in(text, file).values():
                    if issubclass(app, grail.PooledApp):
                        lines += count_warnings(app, counts.setdefault(group, Counter()))
    print(*dict.fromkeys(lines), sep="\n")
    for group, count in counts.items():
        print(f"{group}: {', '.join(f'{number} {name}' for name, number in count.items())}")


if __name__ == "__main__":
    main(*sys.argv[1:])
