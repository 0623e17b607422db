"""Scripts and style sheets keep to iOS 16 and Chrome 105, by the rules of eslint.config.cjs."""

import json
import os
import re
import subprocess
from pathlib import Path

import pytest
import reference
from harness.skips import lacks

pytestmark = pytest.mark.ext

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
WEB = "sdk/grail/web"

BROWSER_FILES = (
    f"{WEB}/**/*.js",
    f"{WEB}/**/*.css",
    "sdk/grail/markup/embedded.css",
    "docs/templates/*.html",
    "examples/**/*.html",
    "lite/*.html",
)

MEMBER = "no-restricted-properties"
LOOKBEHIND = "es-x/no-regexp-lookbehind-assertions"
BASELINE = "css/use-baseline"
SYNTAX = "syntax"

# Each sample's file, its text, and the rule that must report it.
BAD_SAMPLES = {
    "method_of_an_element": ("page.js", "(box) => box.checkVisibility()", MEMBER),
    "optional_method": ("page.js", "(box) => box?.showPopover?.()", MEMBER),
    "method_of_an_array": ("page.js", "(rows) => rows.toSorted()", MEMBER),
    "method_of_a_set": ("page.js", "(a, b) => a.isSubsetOf(b)", MEMBER),
    "static_method": ("page.js", "Object.groupBy([], String)", MEMBER),
    "static_method_of_an_api": ("page.js", "AbortSignal.any([])", MEMBER),
    "iterator_helper": ("page.js", "new Map().values().map(f)", "es-x/no-iterator-prototype-map"),
    "global": ("page.js", "new CompressionStream('gzip')", "compat/compat"),
    "global_in_a_condition": ("page.js", "if (a) requestIdleCallback(f)", "compat/compat"),
    "lookbehind": ("page.js", "/(?<=a)b/", LOOKBEHIND),
    "lookbehind_in_a_string": ("page.js", "new RegExp('(?<!a)b')", LOOKBEHIND),
    "static_block": ("page.js", "class A { static {} }", "es-x/no-class-static-block"),
    "flag_v": ("page.js", "/a/v", SYNTAX),
    "inline_script": ("a.html", "<script>a.checkVisibility()</script>", MEMBER),
    "es6_in_the_check": ("browser-check.js", "const a = () => 1", SYNTAX),
    "unknown_name_in_a_new_file": ("new.js", "lisen()", "no-undef"),
    "css_function": ("page.css", "a { color: color-mix(in srgb, red, blue) }", BASELINE),
    "css_nesting": ("page.css", "a { & b { color: red } }", BASELINE),
    "css_property": ("page.css", "a { text-wrap: balance }", BASELINE),
    "css_unit": ("page.css", "a { height: 100dvh }", BASELINE),
}

GOOD_SAMPLES = {
    "supported_features": ("page.js", "(rows) => structuredClone(rows.findLast(f)?.at(-1) ?? 1n)"),
    "unknown_name_in_an_old_file": ("page.js", "lisen()"),
    "name_from_another_script": ("new.js", "function follow() { listen(); }"),
    "supported_css": ("page.css", "@container (width < 9px) { a:has(b) { width: 5cqi } }"),
}


@pytest.fixture(scope="module")
def run_eslint():
    """A function that lints files below a folder, and returns each file's problems."""
    try:
        modules = reference.installed(HERE)
    except reference.Missing as exc:
        lacks("eslint", f"no ESLint: {exc}")
    version = subprocess.check_output(["node", "--version"], text=True).strip()
    if [*map(int, re.findall(r"\d+", version))] < [26]:
        lacks("eslint", f"ESLint needs Node.js 26 or newer, found {version}")

    def run(folder, *patterns):
        options = "--config", HERE / "eslint.config.cjs", "--format", "json"
        process = subprocess.run(
            ["node", modules / "eslint/bin/eslint.js", *options, *patterns],
            cwd=folder,
            env=os.environ | {"NODE_PATH": str(modules)},
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        assert process.stdout, process.stderr
        return {Path(file["filePath"]): file["messages"] for file in json.loads(process.stdout)}

    return run


@pytest.fixture(scope="module")
def rules_by_sample(run_eslint, tmp_path_factory):
    """The rules that report each sample. One run checks them all, each in a folder of its own."""
    root = tmp_path_factory.mktemp("samples").resolve()
    files = {}
    for name, (file, text, *_) in (BAD_SAMPLES | GOOD_SAMPLES).items():
        files[name] = root / WEB / name / file
        files[name].parent.mkdir(parents=True)
        files[name].write_text(text, "utf-8")
    problems = run_eslint(root, *files.values())
    return {
        name: {SYNTAX if problem.get("fatal") else problem["ruleId"] for problem in problems[file]}
        for name, file in files.items()
    }


def test_scripts_and_style_sheets_keep_to_the_oldest_browsers(run_eslint):
    lines = [
        f"{file.relative_to(ROOT.resolve())}:{problem.get('line')}: {problem['message']}"
        for file, problems in run_eslint(ROOT, *BROWSER_FILES).items()
        for problem in problems
    ]
    assert not lines, "\n".join(lines)


@pytest.mark.parametrize("name", BAD_SAMPLES)
def test_a_bad_sample_is_reported(rules_by_sample, name):
    *_, rule = BAD_SAMPLES[name]
    assert rule in rules_by_sample[name]


@pytest.mark.parametrize("name", GOOD_SAMPLES)
def test_a_good_sample_passes(rules_by_sample, name):
    assert rules_by_sample[name] == set()
