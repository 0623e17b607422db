"""Notebooks run from top to bottom, show what they promise, and give no secret away."""

from __future__ import annotations

import asyncio
import difflib
import json
import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from notebook_pictures import has_inline_pictures
from notebook_run import FOLDER, executed, news

from grail_devnet.network.roster_change import PAYER

if TYPE_CHECKING:
    import nbformat

AMM = FOLDER / "04_your_own_amm.ipynb"
"""Its whole run is long, so it has tests of its own."""

V3 = FOLDER / "06_uniswap_v3.ipynb"
MARKET = FOLDER / "07_a_market.ipynb"
STUDY = FOLDER / "08_a_risk_study.ipynb"
"""These have only a simulation, and so no keys that they could show."""

NOTEBOOKS = sorted({*FOLDER.glob("*.ipynb")} - {AMM, V3, MARKET, STUDY})


@pytest.mark.parametrize("path", [*NOTEBOOKS, AMM, V3, MARKET, STUDY], ids=lambda path: path.stem)
def test_outputs_are_there_and_tell_nothing_of_the_machine(path: Path) -> None:
    book = json.loads(path.read_text())
    cells = [cell for cell in book["cells"] if cell["cell_type"] == "code"]
    assert [cell["execution_count"] for cell in cells] == list(range(1, len(cells) + 1))
    assert sum(bool(cell["outputs"]) for cell in cells) > len(cells) // 2
    for cell in cells:
        shown = json.dumps([o.get("data", o.get("text")) for o in cell["outputs"]])
        assert not re.search(r"[\"' ](/\w+){2}|127\.0\.0\.1|localhost", shown), cell["source"]
        assert "<script" not in shown


@pytest.mark.parametrize("path", [*NOTEBOOKS, AMM, V3, MARKET, STUDY], ids=lambda path: path.stem)
def test_stored_pictures_need_no_inline_svg(path: Path) -> None:
    assert not has_inline_pictures(json.loads(path.read_text())), "run `make notebooks`"


def secrets_in(folder: Path) -> list[str]:
    """Every key and token of the network."""
    keys = [json.loads(p.read_text())["secret"] for p in folder.rglob("wallets/*.json")]
    payers = [folder / name for name in ("faucet.json", PAYER)]
    keys += [json.loads(path.read_text())["secret"] for path in payers if path.exists()]
    return [*keys, json.loads((folder / "network.json").read_text())["token"]]


@dataclass(frozen=True)
class Run:
    """What a notebook showed, and every key and token that its network had."""

    book: nbformat.NotebookNode
    outputs: dict[str, str]
    """All that the cells showed, by type."""
    errors: list[str]
    secrets: list[str]

    @classmethod
    async def of(cls, path: Path, folder: Path) -> Run:
        """Run it in this folder."""
        kept = folder / "kept"
        book = await executed(path, folder, kept)
        secrets = []
        if path not in (V3, MARKET, STUDY):
            secrets = secrets_in(kept)
            shutil.rmtree(kept)
        outputs, errors = dict[str, str](), list[str]()
        for output in (each for cell in book.cells for each in cell.get("outputs", [])):
            if output.get("name") == "stderr":
                errors.append(output.text)
            for kind, text in output.get("data", {"text/plain": output.get("text", "")}).items():
                outputs[kind] = outputs.get(kind, "") + str(text)
        return cls(book, outputs, errors, secrets)


@pytest.fixture(scope="module")
def shown(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Run]:
    """What a notebook showed. An error that ended it is its own tests' alone.

    All are run at the same time: a good part of each is waiting.
    """

    async def all_of_them() -> list[Run | BaseException]:
        runs = (Run.of(path, tmp_path_factory.mktemp("n")) for path in NOTEBOOKS)
        return await asyncio.gather(*runs, return_exceptions=True)

    ended = dict(zip([path.stem for path in NOTEBOOKS], asyncio.run(all_of_them()), strict=True))

    def one(name: str) -> Run:
        found = ended[name]
        if isinstance(found, BaseException):
            raise found
        return found

    return one


@pytest.mark.docs
@pytest.mark.parametrize("name", [path.stem for path in NOTEBOOKS])
def test_D6_a_notebook_shows_no_secret_and_nothing_beside_its_outputs(
    shown: Callable[[str], Run], name: str
) -> None:
    run = shown(name)
    assert not run.errors, "progress and warnings stay in the page that somebody reads"
    assert len(run.secrets) >= 4
    assert not [secret for secret in run.secrets if secret in json.dumps(run.book)]


@pytest.mark.docs
@pytest.mark.parametrize("path", NOTEBOOKS, ids=lambda path: path.stem)
def test_a_notebook_holds_what_it_shows_now(shown: Callable[[str], Run], path: Path) -> None:
    assert_holds(path, shown(path.stem))


def assert_holds(path: Path, run: Run) -> None:
    """Else `make notebooks` writes it again."""
    import nbformat  # it takes seconds to load, and every worker of every tier reads this file

    kept, now = news(nbformat.read(path, as_version=4)), news(run.book)
    if kept != now:  # only the lines that differ: pytest would print both notebooks whole
        lines = [re.split(r"\\n|(?=<)", repr(each)) for each in (kept, now)]
        pytest.fail("\n".join(difflib.unified_diff(*lines, "kept", "now", n=1, lineterm="")))


@pytest.mark.docs
def test_first_swap(shown: Callable[[str], Run]) -> None:
    outputs = shown("01_first_swap").outputs
    assert "refused by 16 of 16" in outputs["text/plain"]
    assert "ProofInvalid" in outputs["text/plain"]
    assert "LimitMissed" in outputs["text/plain"]
    assert "of zkBTC would buy 6.372549 USD" in outputs["text/plain"]
    assert "<svg" in outputs["text/html"]
    assert "sats under charms" not in outputs["text/plain"]
    assert "zkBTC" in outputs["text/html"]


@pytest.mark.docs
def test_operators(shown: Callable[[str], Run]) -> None:
    outputs = shown("02_operators").outputs
    text = outputs["text/plain"]
    assert "operator-06 runs a deliberately faulty build" in text
    assert "emulated, no isolation" in text
    assert "rejected by operator-01: PcrUnaccepted" in text
    assert "ViewStale" in text
    assert "operator-06 signed two conflicting rosters of epoch 0" in text
    assert "operator-06 (zone-b): expelled: signed two conflicting rosters" in text
    assert (
        "operator-08 joined, operator-06 left; the group key and all addresses are unchanged"
        in text
    )
    assert len(re.findall(r"^operator-0[1-57-8] .*synced$", text, re.MULTILINE)) >= 7
    assert outputs["text/html"].count("synced") >= 14
    assert "image/png" in outputs
    assert outputs["text/html"].count('role="img"') == 2  # two graphs
    assert outputs["text/html"].count('class="transfers"') == 1  # a peg-in


@pytest.mark.docs
def test_lending(shown: Callable[[str], Run]) -> None:
    text = shown("03_lending").outputs["text/plain"]
    assert "too little collateral for this loan: " in text
    assert "0.86 (below 1)" in text
    assert "this loan is healthy" in text
    totals = re.findall(r"120 liquidations, bad debt ([\d,]+) USD", text)
    prompt, late, later = (int(total.replace(",", "")) for total in totals)
    assert 0 == prompt < late < later
    assert "12 of 16 operators" in text


@pytest.mark.docs
def test_the_four_parts(shown: Callable[[str], Run]) -> None:
    run = shown("05_the_four_parts")
    results_in_order = [
        "PcrUnaccepted",
        "11 of 16 operators can sign",
        "not signed: QuorumNotReached",
        "12 of 16 operators can sign",
        "AccessDeniedException",
        "signed by 3 operators",
        "no wallets",
        "the same address: True",
        "Bob has 40,000 sats of zkBTC",
        "operator-01 +down +active",
        "operator-01 +standby +active",
    ]
    assert re.search(".*".join(results_in_order), run.outputs["text/plain"], re.DOTALL)
    assert has_inline_pictures(run.book)
    assert "image/png" in run.outputs


@pytest.mark.nightly
def test_each_cell_of_the_four_parts_runs_twice_and_leaves_no_devnet(tmp_path: Path) -> None:
    import nbformat
    from nbclient import NotebookClient

    book = nbformat.read(FOLDER / "05_the_four_parts.ipynb", as_version=4)
    sources = [cell.source for cell in book.cells if cell.cell_type == "code"]
    # An edited cell without an id counts as a new one, so the SDK does not close its networks.
    sources = [f"{source}\n# run {run}" for source in sources for run in (1, 2)]
    sources.append(
        "import os\n"
        "from grail_devnet.network.listing import list_devnets\n"
        "assert os.getpid() not in [entry.pid for entry in list_devnets()]"
    )
    book.cells = [nbformat.v4.new_code_cell(source) for source in sources]
    resources = {"metadata": {"path": str(tmp_path)}}
    NotebookClient(book, timeout=300, kernel_name="python3", resources=resources).execute()


@pytest.mark.docs
def test_uniswap_v3(tmp_path: Path) -> None:
    run = asyncio.run(Run.of(V3, tmp_path))
    assert not run.errors
    assert_holds(V3, run)


@pytest.mark.docs
def test_market(tmp_path: Path) -> None:
    run = asyncio.run(Run.of(MARKET, tmp_path))
    assert not run.errors
    assert_holds(MARKET, run)


@pytest.mark.docs
def test_risk_study(tmp_path: Path) -> None:
    run = asyncio.run(Run.of(STUDY, tmp_path))
    assert not run.errors
    assert_holds(STUDY, run)


def amm_with(trades: int, folder: Path) -> Run:
    """Run the AMM's notebook, and check what it shows with any number of trades."""
    path = folder / AMM.name
    source = AMM.read_text().replace("TRADES = 100_000", f"TRADES = {trades:_}")
    path.write_text(source.replace("RUNS = 40", f"RUNS = {max(trades // 2_500, 2)}"))
    run = asyncio.run(Run.of(path, folder))
    text = run.outputs["text/plain"]
    assert [re.sub(r"^100%\|.*\]\n$", "a bar", each) for each in run.errors] == ["a bar"] * 2
    assert not [secret for secret in run.secrets if secret in json.dumps(run.book)]
    assert re.search(r"Zoe began without tokens, and has \d", text)
    assert re.search(r"Surge: fees 0?[.\d]*[1-9]\d* %, loss -", text)
    assert "Surge earns most with a base fee of" in text
    assert "the network agrees with the simulation on 20 calls" in text
    losses = re.findall(r"Surge's .*: measured (\S+)%, in theory (\S+)%", text)
    assert len(losses) == 2
    if trades >= 100_000:  # after a few steps, they are too small for the digits shown
        for (measured, theory), tolerance in zip(losses, (0.01, 0.05), strict=True):
            assert float(measured) == pytest.approx(float(theory), rel=tolerance)
    assert len(re.findall(r"dynamic against fixed .*: \w+, \S+% \(\S+% to \S+%\)", text)) == 2
    assert re.search(r"the treasury collects 1\.00 GOLD", text)
    assert re.search(r"(?m)^oracle +[\d,]+\.\d\d .* %$", text)
    assert "NaN" not in text
    assert "image/png" in run.outputs
    return run


@pytest.mark.docs
def test_your_own_amm_with_a_few_trades(tmp_path: Path) -> None:
    amm_with(600, tmp_path)


@pytest.mark.nightly
def test_your_own_amm_holds_what_it_shows_now(tmp_path: Path) -> None:
    assert_holds(AMM, amm_with(100_000, tmp_path))
