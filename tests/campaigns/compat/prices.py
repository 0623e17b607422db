"""Files and frames of prices, as `compare` plays them."""

# ruff: noqa: SIM905 -- lists of words

from datetime import UTC, datetime, timedelta
from functools import cache

import grail
from compat import tables

NAMES = "price price close close last mid rate value ETH btc-usd Kurs Nikkei index quote".split()
BEFORE = "adj spot tick mark pool oracle avg open market swap unit daily block".split()
AFTER = "usd (EUR) 225 2024 0 24h 1".split()
TIMES = "date date time timestamp day datetime created_at when period ts".split()
HOURS = " %H:%M", "T%H:%M:%S", "-%H:%M", " %I:%M %p", " %H:%M:%S UTC", "T%H:%M:%SZ", "_%H:%M"
OTHERS = "id n volume reserve liquidity tvl supply trades fee amount gas count nonce".split()
TITLES = "# prices", "# daily since 2021", "Exported prices", "Report 7", "# source: our node"


def _times(random, count):
    start = datetime(2021, 1, 1, tzinfo=UTC) + timedelta(days=random.randrange(1_500))
    hours = random.choice((1, 7, 24, 24, 24 * 7, 24 * 13))
    times = [start + timedelta(hours=hours * at) for at in range(count)]
    if random.random() < 0.2:
        unit = random.choice((1, 1_000))
        return [int(each.timestamp()) * unit for each in times]
    year, gap = random.choice(("%Y", "%Y", "%y")), random.choice(("", " "))
    parts = random.choice((("%Y", "%m", "%d"), ("%d", "%m", year), ("%m", "%d", year)))
    named = f"%b %d,{gap}%Y", f"%d-%b-{year}", "%d %B %Y", "%Y%m%d", "%Y-%m-%d"
    form = random.choice("-/.").join(parts) if random.random() < 0.6 else random.choice(named)
    form += random.choice(HOURS) * (hours < 24)
    return [each.strftime(form) for each in times]


def inputs(random):
    for _ in range(1_500):
        count, scale = random.randint(3, 5), random.choice((0.01, 1, 1, 17.5, 600))
        prices = [round(each * scale, 2) for each in random.sample(range(95, 110), count)]
        before, after = (random.choice(of) * (random.random() < 0.3) for of in (BEFORE, AFTER))
        name = tables.header(random, before, random.choice(NAMES), after)
        style = random.choice((None, None, None, "{:.2f}", "{:,.2f}", "${:,.2f}", "{:.6e}"))
        columns = [(name, [*map(style.format, prices)] if style else prices)]
        for other in random.sample(OTHERS, random.choice((0, 0, 1, 1, 2))):
            first = int(random.uniform(1, 3) * 1_000 ** random.randrange(5)) + count
            step = random.choice((-1, 1)) * max(1, first // 200)
            columns.append((other, [first + step * at for at in range(count)]))
        random.shuffle(columns)
        order = [*range(count)]
        if random.random() < 0.6:
            columns.insert(0, (tables.header(random, random.choice(TIMES)), _times(random, count)))
            order = random.choice((order, order, order[::-1], random.sample(order, count)))
        columns = [(label, [cells[at] for at in order]) for label, cells in columns]
        column = name if random.random() < 0.2 else None
        yield tables.saved(random, columns, TITLES) | {"column": column, "right": _played(prices)}


def _played(prices):
    return {"prices": " ".join(f"{each / prices[0] + 1e-9:.4f}" for each in prices)}


@cache
def _pool():
    alice = grail.simulate().wallet("alice")
    a, b = (alice.issue(10**15, name).token for name in "AB")
    # With this fee no arbitrage pays, which saves the time of its search.
    return alice.deploy(grail.Pool(asset_a=a, asset_b=b, fee=1_000), a=10**9, b=10**9)


def answer(form, table, column):
    source = tables.opened(form, table)
    result = grail.compare({"pool": _pool()}, source, traders=None, column=column, progress=False)
    times = {"times": " ".join(map(str, result.times))} if result.times else {}
    return _played(result.measured["pool"]["market"]) | times
