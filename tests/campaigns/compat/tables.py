"""Saves a generated table in one of the ways that users do, and opens it again."""

import csv
import io
import json

import pandas as pd


def saved(random, columns, titles):
    """`columns` are pairs of a name and cells. Returns the arguments of `opened`."""
    head, rows = [name for name, _ in columns], [*zip(*(c for _, c in columns), strict=True)]
    form = random.choice(["csv"] * 6 + ["frame", "frame", "indexed", "to_csv", "json", "records"])
    if form != "csv":
        return {"form": form, "table": dict(columns)}
    text, end = io.StringIO(), random.choice(("\n", "\r\n"))
    if random.random() < 0.15:
        text.write(random.choice(titles) + end)
    quoting = csv.QUOTE_ALL if random.random() < 0.1 else csv.QUOTE_MINIMAL
    writer = csv.writer(
        text, delimiter=random.choice(",,,;\t"), lineterminator=end, quoting=quoting
    )
    writer.writerows([head] * (len(head) > 2 or random.random() < 0.8) + rows)
    return {
        "form": random.choice(("utf-8", "utf-8", "utf-8-sig", "utf-16")),
        "table": text.getvalue(),
    }


def opened(form, table):
    if isinstance(table, str):
        return io.BytesIO(table.encode(form))
    frame = pd.DataFrame(table)
    return {
        "frame": lambda: frame,
        "indexed": lambda: frame.set_index(frame.columns[0]) if len(table) > 1 else frame.squeeze(),
        "to_csv": lambda: io.StringIO(frame.to_csv()),
        "json": lambda: io.StringIO(json.dumps(frame.to_dict("records"))),
        "records": lambda: frame.to_dict("records"),
    }[form]()


def header(random, *words):
    """The words as one name, in some style."""
    words = [word for word in words if word]
    styled = map(random.choice((str, str, str, str.title, str.upper)), words)
    return random.choice(" _").join(styled)
