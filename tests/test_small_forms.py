"""Each nightly test fits into the smoke run and repeats with its seed, or is marked as long."""

import ast
import os
import re
import subprocess

import pytest
from harness.tiers import FIXED_SIZE, TESTS
from smoke_files import PYTEST, SCALE

ROOT = TESTS.parent
SIZE_FUNCTIONS = {"scale_count", "scale_parts", "scale_cases", "read_scale"}


def list_used_names(node):
    names = {each.id for each in ast.walk(node) if isinstance(each, ast.Name)}
    return names | {each.arg for each in ast.walk(node) if isinstance(each, ast.arg)}  # fixtures


def list_defined_names(statement):
    if isinstance(statement, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
        return {statement.name}
    if isinstance(statement, ast.Assign):
        return {name for target in statement.targets for name in list_used_names(target)}
    return set()


def find_scaled_names(source):
    """Return the names of a module that depend on SCALE, directly or through its other names."""
    statements = ast.parse(source).body
    scaled = set(SIZE_FUNCTIONS)
    while True:
        users = [each for each in statements if list_used_names(each) & scaled]
        new_names = {name for each in users for name in list_defined_names(each)} - scaled
        if not new_names:
            return scaled - SIZE_FUNCTIONS
        scaled |= new_names


def list_unscaled_functions():
    """Return the nightly functions of the smoke run that take no size from SCALE."""
    env = os.environ | {"SCALE": SCALE, "ROTATION": "all"}
    command = [*PYTEST, "-m", "nightly and not long", "--collect-only"]
    result = subprocess.run(command, cwd=ROOT, env=env, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout[-5_000:] + result.stderr
    tests = re.findall(r"^tests/(\S+?\.py)::(\w+)", result.stdout, re.MULTILINE)
    scaled = {file: find_scaled_names((TESTS / file).read_text()) for file in dict(tests)}
    return [f"{file}::{function}" for file, function in tests if function not in scaled[file]]


def read_test_sources():
    paths = (path for path in TESTS.rglob("*.py") if "records" not in path.parts)
    return {path.relative_to(TESTS).as_posix(): path.read_text() for path in paths}


def test_each_nightly_test_has_a_small_form():
    unscaled = list_unscaled_functions()
    assert unscaled
    assert [function for function in unscaled if function not in FIXED_SIZE] == [], (
        "Take this test's size from harness.scale. If each case is one small scenario, list it in "
        "tests/fixed_size.txt. If it needs a long build, mark it `long`."
    )


@pytest.mark.parametrize(
    ("source", "is_scaled"),
    [
        ("def test_it(): play(scale_count(100))", True),
        ("@parametrize('n', scale_cases(CASES))\ndef test_it(n): play(n)", True),
        ("def test_it(world): pass\ndef world(): make(SIZE)\nSIZE = scale_count(9)", True),
        ("SIZE = scale_count(9)\ndef test_it(): play(10_000)", False),
        ("def test_it(): assert play(10_000) or not is_full_size()", False),
    ],
)
def test_a_function_is_scaled_only_if_it_reaches_a_scaled_size(source, is_scaled):
    assert ("test_it" in find_scaled_names(source)) == is_scaled


def test_no_campaign_has_its_own_source_of_seeds():
    own_seed = re.compile(r"\bRandom\(\)|environ\S*[\[(]\"SEED\"")
    sources = read_test_sources()
    campaigns = [
        file for file in sources if file.startswith("campaigns/") or "mark.nightly" in sources[file]
    ]
    assert [file for file in campaigns if own_seed.search(sources[file])] == [], (
        "Use harness.seeds.read_seed."
    )
