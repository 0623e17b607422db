"""What every result's card has in common: its styles, its row limit, and that it never raises."""

import re
import tomllib
from pathlib import Path

import pytest

import grail
from grail.display import Listed, Renderable
from grail.markup import card, page, styles

PACKAGE = Path(grail.__file__).parent


def test_an_output_has_only_the_rules_that_it_uses():
    assert ".notice{" in page(card.notice("Late."))
    assert "summary{" in page(card.section("State", "empty"))
    assert "summary{" not in page(card.notice('<details class="details">'))


def test_the_rules_of_one_output_match_no_other_output(monkeypatch):
    outputs = [page(card.notice("Late.")), page(card.notice("Lost."))]
    monkeypatch.setattr(styles, "_read_groups", lambda: {"base": "b{color:red}"})
    outputs.append(page(card.notice("Late.")))  # as another version has saved it
    classes = {re.match(r'<div class="(\S+)[^>]*><style>\.\1:', html)[1] for html in outputs}
    assert len(classes) == 3


def test_the_wheel_includes_every_style_sheet():
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text())
    patterns = project["tool"]["setuptools"]["package-data"]["grail"]
    assert set(PACKAGE.rglob("*.css")) <= {path for each in patterns for path in PACKAGE.glob(each)}


def test_pictures_use_only_the_colours_of_the_palette():
    sources = "".join(path.read_text() for path in PACKAGE.rglob("*.py"))
    assert set(re.findall(r"var\((--\w+)\)", sources)) <= set(re.findall(r"(--\w+):", page()))


@pytest.mark.parametrize(
    ("count", "shown"), [(20, list(range(20))), (21, [0, 1, 2, 16, 17, 18, 19, 20])]
)
@pytest.mark.parametrize("show", [repr, Listed._repr_html_])
def test_a_cell_formats_only_the_ends_of_a_long_table(count, shown, show):
    formatted = []
    table = Listed("numbers", ["n"], lambda n: formatted.append(n) or [n], range(count))
    assert ("13 more rows" in show(table)) == (count == 21)
    assert formatted == shown
    assert len(table.to_frame()) == len(str(table).splitlines()[3:]) == count


class BrokenPicture(Renderable):
    def _title(self):
        return "paid"

    def _rows(self):
        return [("fee", "7 sats")]

    def _picture(self):
        raise RuntimeError("<no ink>")


class BrokenRows(BrokenPicture):
    def _rows(self):
        raise RuntimeError("no rows")


def test_a_part_that_raises_becomes_a_notice_beside_the_others():
    html = BrokenPicture()._repr_html_()
    assert "RuntimeError: &lt;no ink&gt;" in html
    assert "7 sats" in html


def test_a_cell_never_raises_but_a_program_still_gets_the_error():
    assert "no rows" in BrokenRows()._repr_html_()
    assert "no rows" in repr(BrokenRows())
    with pytest.raises(RuntimeError):
        str(BrokenRows())
