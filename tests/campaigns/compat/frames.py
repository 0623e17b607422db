"""Expressions of pandas and NumPy on a frame `f`, its column `c`, and a number `n` out of it."""

# ruff: noqa: SIM905 -- lists of words

import json
import math
import statistics
from decimal import Decimal
from fractions import Fraction
from functools import cache

import msgspec
import numpy as np
import pandas as pd
import yaml

from compat import worlds
from compat.facts import facts_of

NAMES = {"np": np, "pd": pd, "Decimal": Decimal, "Fraction": Fraction}
NAMES |= {each.__name__: each for each in (json, math, statistics, msgspec, yaml)}

NUMBERS = "c.iloc[0]", "c.max()", "c.sum()", "c.values[1]", "c.tolist()[2]", "f.at[1, 'x']"
COLUMNS = "c", "c", "c.values", "c.to_numpy()", "c.diff()", "(c * 2)", "f[['x']]"
OPERATORS = "+", "-", "*", "/", "//", "%", ">", "=="
TYPES = "int64", "uint64", "int32", "float64", "object"
OF_NUMBERS = (
    "{}.item();{}.bit_length();int({});float({});round({}, -2);str({});format({}, ',');math.isqrt({});"
    "json.dumps({});yaml.safe_dump({});msgspec.json.encode({});Decimal({});Fraction({}, 3);np.log({});"
    "statistics.mean([{}, c.mean()]);np.array([{}]);pd.Series([{}]);isinstance({}, int);c.clip({});"
    "np.full(2, {});c.isin([{}]);divmod({}, 7);f.assign(z={}).z"
).split(";")
METHODS = (
    "sum() mean() std() min() cumsum() median() describe() pct_change() rank() tolist() argmax() "
    "astype(float) astype('int64') astype(str) rolling(2).mean() shift() quantile(0.5) round(-3) "
    "to_json() to_csv() unique() value_counts() fillna(0) abs() groupby(f.y%2).sum() reshape(2,2)"
).split()
FUNCTIONS = (
    "np.cumsum np.diff np.log np.sqrt np.mean np.sum np.sort np.asarray np.unique np.median np.abs "
    "np.isnan np.gradient sum max sorted statistics.mean statistics.median pd.to_numeric pd.Series"
).split()


def inputs(random):
    pick = random.choice

    def operand():
        kind = pick(TYPES)
        large = 2**60 + 1 if "64" in kind else 5
        return pick(("3", "0.5", "n", "c", f"np.array([{large}] * 4, '{kind}')", "np.int64(7)"))

    forms = (
        lambda: f" {pick(OPERATORS)} ".join(random.sample([pick(("n", "c")), operand()], 2)),
        lambda: pick(OF_NUMBERS).format(pick(("n", "n", "(n + 1)", "(n / 2)"))),
        lambda: f"{pick(COLUMNS)}.{pick(METHODS)}",
        lambda: f"{pick(FUNCTIONS)}({pick(COLUMNS)})",
        lambda: f"f.eval('{pick('xy2')} {pick(OPERATORS)} {pick(('@n', 'x'))}')",
        lambda: f"f.query('x > {pick(('@n', 'y'))} {pick(OPERATORS[:6])} 2').x",
    )
    for expression in dict.fromkeys(pick(forms)() for _ in range(4_000)):
        yield {"n": pick(NUMBERS), "expression": expression}


@cache
def _frame():
    with worlds.market("simulation") as net:
        frame = net.app("POOL").history().to_frame()
    return pd.DataFrame({"x": frame["holds A"], "y": range(1, 5)})


def answer(n, expression):
    names = NAMES | {"f": (frame := _frame().copy()), "c": frame.x}
    return facts_of(eval(expression, names | {"n": eval(n, names)}), 0)
