"""`grail app costs`: the file of `--save`, and what `--check` makes of it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from drivers import shell

APP = "sample_apps.map_apps:Poll"
FILE = Path("costs.json")

TILL = """
import grail

class Till(grail.PooledApp):
    count: grail.U64 = 0

    @grail.action
    def add(self, tx):
        self.count += {}
"""


@pytest.fixture(scope="module")
def saved(tmp_path_factory):
    path = tmp_path_factory.mktemp("costs") / "costs.json"
    path.write_text('{"Other": {"go": {"constraints": [1, 2], "vbytes": [3, 4]}}}')
    shell.told("app", "costs", APP, "--save", "--file", str(path))
    return path.read_text()


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def check(*options):
    done = shell.grail("app", "costs", APP, "--check", "--json", *options)
    return done.returncode, [change.split()[:2] for change in json.loads(done.stdout)["changes"]]


def test_saving_keeps_other_apps_and_passes_the_check_in_any_encoding(saved):
    assert json.loads(saved)["Other"] == {"go": {"constraints": [1, 2], "vbytes": [3, 4]}}
    FILE.write_text(saved, "utf-16", newline="\r\n")
    assert check("--tolerance", "0") == (0, [])


@pytest.mark.parametrize(
    ("what", "end", "factor"), [("constraints", 1, 0.97), ("vbytes", 1, 1.03), ("vbytes", 0, 0.97)]
)
def test_a_rise_or_fall_fails_unless_it_is_within_the_tolerance(saved, what, end, factor):
    costs = json.loads(saved)
    figures = costs["Poll"]["vote"][what]
    figures[end] = round(figures[end] * factor)
    FILE.write_text(json.dumps(costs))
    assert check() == (1, [["vote:", what]])
    assert check("--tolerance", "4") == (0, [])


def test_two_classes_of_one_name_keep_their_own_figures():
    for name, step in (("old", "1"), ("new", "self.count * self.count")):
        Path(f"{name}.py").write_text(TILL.format(step))
        shell.told("app", "costs", f"{name}.py:Till", "--save")
    assert [*json.loads(FILE.read_text())] == ["Till", "new.py:Till"]
    Path("old.py").rename("moved.py")
    for source in ("moved.py:Till", "./new.py:Till"):
        assert shell.told("app", "costs", source, "--check")["changes"] == []


def test_a_source_is_saved_as_a_path_from_the_costs_file(monkeypatch):
    Path("tills").mkdir()
    Path("own_till.py").write_text(TILL.format(1))
    monkeypatch.syspath_prepend(".")
    for source, file, saved in [
        ("own_till:Till", "costs.json", "own_till.py:Till"),
        ("own_till.py:Till", "tills/costs.json", "../own_till.py:Till"),
    ]:
        shell.told("app", "costs", source, "--save", "--file", file)
        assert json.loads(Path(file).read_text())["Till"]["deploy"]["source"] == saved


def test_a_file_without_sources_still_fits(saved):
    costs = json.loads(saved)
    del costs["Poll"]["deploy"]["source"]
    FILE.write_text(json.dumps(costs))
    assert check() == (0, [])


SWAP = """
import grail

class Swap(grail.PooledApp):
    gold: grail.Token
    usd: grail.Token

    def start(self, tx):
        tx.pay_in(self.usd, 1_000_000)

    @grail.action
    def sell(self, tx, amount: grail.U64):
        tx.pay_in(self.gold, amount)
        tx.pay_out(self.usd, 2 * amount)
"""


@pytest.mark.parametrize(
    ("vbytes", "source", "code"), [(866, "", 0), (800, "", 1), (866, "two_tokens.py:Swap", 1)]
)
def test_a_file_of_0_4_0_is_checked_by_the_vbytes_of_that_version(vbytes, source, code):
    Path("two_tokens.py").write_text(SWAP)
    deploy = {"constraints": [606, 606], "vbytes": [697, 697], "source": source}
    sell = {"constraints": [1455, 1455], "vbytes": [vbytes, vbytes]}
    FILE.write_text(json.dumps({"Swap": {"deploy": deploy, "sell": sell}}))
    assert shell.grail("app", "costs", "two_tokens.py:Swap", "--check").returncode == code


POTTER = """\
import grail


class Jar(grail.PooledApp):
    @grail.action
    def put(self, tx):
        tx.mint(1)


class Potter(grail.PooledApp):
    @grail.action
    def make(self, tx):
        tx.deploy(Jar())
"""


@pytest.mark.parametrize(
    ("other", "code"), [({}, 0), ({"vbytes": [480, 480]}, 1), ({"children": 1}, 1)]
)
def test_a_file_of_0_6_0_is_checked_without_children(other, code):
    Path("potter.py").write_text(POTTER)
    deploy = {"constraints": [589, 589], "vbytes": [439, 439], "source": "potter.py:Potter"}
    make = {"constraints": [1201, 1201], "vbytes": [513, 513]} | other
    FILE.write_text(json.dumps({"Potter": {"deploy": deploy, "make": make}}))
    done = shell.grail("app", "costs", "potter.py:Potter", "--check")
    assert (done.returncode, "0.6.0" in done.stdout) == (code, not code)


def test_a_new_or_a_removed_action_fails(saved):
    FILE.write_text(saved.replace('"vote"', '"elect"'))
    assert check() == (1, [["elect:", "is"], ["vote:", "is"]])


@pytest.mark.parametrize("text", ["", "<<<<<<< HEAD", "[]", '{"Poll": {"vote": {"vbytes": 5}}}'])
@pytest.mark.parametrize("option", ["--check", "--save"])
def test_another_kind_of_file_is_named_and_left_alone(text, option):
    FILE.write_text(text)
    done = shell.grail("app", "costs", APP, option)
    assert (done.returncode, "costs.json" in done.stderr, FILE.read_text()) == (2, True, text)


@pytest.mark.parametrize("options", ["--check", "--check --save", "--tolerance nan"])
def test_a_check_that_cannot_be_made_is_an_error(options):
    assert shell.grail("app", "costs", APP, *options.split()).returncode == 2
    assert not FILE.exists()
