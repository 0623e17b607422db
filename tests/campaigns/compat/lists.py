"""Files and frames with the first entries of maps and sets, as a deploy reads them."""

# ruff: noqa: SIM905 -- lists of words

import grail
from compat import tables
from grail import U64, Map, Owner, Set, action

PEOPLE = "alice", "bob", "carol", "dave"
KEYS = "name address wallet owner account holder who employee key id label item Column1".split()
NUMBERS = (
    "amount value balance shares weight votes percent percentage pct time block height year rank "
    "level tier limit quota days bps number index deadline salary total sats Betrag position"
).split()
BEFORE = "unlock start max total vesting token airdrop".split()
TEXTS = {"email": "{}@example.org", "role": "staff", "note": "paid, thanks", "joined": "2024-03-01"}
TITLES = "# winners", "Round 2", "Payroll"


class Amounts(grail.PooledApp):
    entries: Map[Owner, U64] = Map(..., capacity=7)

    @action
    def has(self, tx):
        return tx.sender in self.entries


class Members(Amounts):
    entries: Set[Owner] = Set(..., capacity=7)


class Stock(grail.PooledApp):
    entries: Map[str, U64] = Map(..., capacity=7)

    @action
    def has(self, tx):
        return self.entries["tea"] > tx.height


APPS = {app.__name__: app for app in (Amounts, Members, Stock)}


def inputs(random):
    for _ in range(1_000):
        app, count = random.choice([*APPS, "Amounts"]), random.randint(2, 4)
        keys = random.sample(("tea", "Zürich", "a b", "x1") if app == "Stock" else PEOPLE, count)
        values = [random.randrange(1, 10 ** random.choice((2, 2, 6, 18))) for _ in keys]
        columns = [(tables.header(random, random.choice(KEYS)), keys)]
        if app != "Members":
            before = random.choice(BEFORE) * (random.random() < 0.3)
            style = random.choice((None, None, None, None, "{}", " {}", "{:_}", "{:,}", "{}.0"))
            cells = [*map(style.format, values)] if style else values
            columns.append((tables.header(random, before, random.choice(NUMBERS)), cells))
        for name in random.sample([*TEXTS], random.choice((0, 0, 1, 2))):
            columns.insert(random.randint(1, 2), (name, [*map(TEXTS[name].format, keys)]))
        if random.random() < 0.15:
            columns.insert(0, (random.choice(("no", "row", "#")), [*range(1, count + 1)]))
        if random.random() < 0.2:
            random.shuffle(columns)
        right = _entries(app, dict(zip(keys, values, strict=True)))
        yield tables.saved(random, columns, TITLES) | {"app": app, "right": right}


def _entries(app, entries):
    rows = (f"{key}" if app == "Members" else f"{key}={entries[key]}" for key in entries)
    return {"entries": " ".join(sorted(rows))}


def answer(form, table, app):
    alice, *_ = map(grail.simulate().wallet, PEOPLE)
    return _entries(app, alice.deploy(APPS[app], entries=tables.opened(form, table)).state.entries)
