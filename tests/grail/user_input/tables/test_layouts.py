"""However a table is saved, the reader returns its names and cells, and where each row is."""

import csv
import io
import json
import random

import pandas as pd
import pytest

from grail.errors import InvalidInput, TooLarge
from grail.user_input.tables import sources
from grail.user_input.tables.sources import read_table
from grail.user_input.tables.table import TableSpec

NAMES = ["item", "amount", "note"]
SPEC = TableSpec(
    "stock",
    width=3,
    is_valid_row=lambda cells: len(cells) == 3 and cells[1].isdigit(),
    is_name=NAMES.__contains__,
)


def make_rows(rng):
    def make_text():
        return "x" + "".join(rng.choices(",;\t|\"'\n =é漢", k=rng.randint(0, 5))) + "y"

    return [[make_text(), rng.randrange(10**15), make_text()] for _ in range(rng.randint(2, 40))]


def read_columns(table):
    return [table.read_column(table.find_column(name.upper(), "column")) for name in NAMES]


@pytest.mark.parametrize("seed", range(40))
def test_csv_keeps_its_cells_and_their_lines(seed):
    rng = random.Random(seed)
    rows = [list(map(str, row)) for row in make_rows(rng)]
    file = io.StringIO(newline="")
    writer = csv.writer(file, delimiter=rng.choice(",;\t|"), quoting=rng.choice([0, csv.QUOTE_ALL]))
    writer.writerows([*rng.choice([[], [["Stock of May"]], [["Stock", "", ""], []]]), NAMES])
    lines = []
    for row in rows:
        writer.writerows(rng.choice([[], [[]], [["", "", ""]]]))
        lines.append(f"line {file.getvalue().count(chr(10)) + 1}")
        writer.writerow(row)
    raw = file.getvalue().encode(rng.choice(["utf-8", "utf-8-sig", "utf-16", "utf-32"]))
    table = read_table(io.BytesIO(raw), SPEC).split_header(range(2), SPEC.is_name)
    assert read_columns(table) == list(map(list, zip(*rows, strict=True)))
    assert list(map(table.locate, range(len(rows)))) == lines


@pytest.mark.parametrize("seed", range(10))
def test_every_layout_of_pandas_and_of_an_api_gives_the_same_columns(seed):
    rng = random.Random(seed)
    frame = pd.DataFrame(make_rows(rng), columns=NAMES)[rng.sample(NAMES, 3)]
    texts = [
        frame.to_json(orient=name) for name in ("split", "table", "index", "columns", "records")
    ]
    texts += [json.dumps({"status": "ok", "result": {"data": json.loads(text)}}) for text in texts]
    texts.append(frame.to_json(orient="records", lines=True))
    dicts = [
        frame.to_dict(name) for name in ("dict", "list", "series", "tight", "index", "records")
    ]
    for source in (frame, *dicts, *map(io.StringIO, texts)):
        assert read_columns(read_table(source, SPEC)) == [list(frame[name]) for name in NAMES]


def test_a_file_above_the_limit_is_rejected(monkeypatch):
    monkeypatch.setattr(sources, "MAX_FILE_BYTES", 10)
    with pytest.raises(TooLarge):
        read_table(io.BytesIO(b"axe,1,x\nbow,2,y"), SPEC)


def test_an_open_quote_is_reported_at_its_line():
    with pytest.raises(InvalidInput, match="line 2"):
        read_table(io.StringIO('axe,1,x\n"bow,2,y\ncup,3,z'), SPEC)
