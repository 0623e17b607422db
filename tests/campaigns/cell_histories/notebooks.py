"""Small apps as notebooks. `# %%` starts a cell, and an edit switches one `<<this ~ that>>`."""

import re
from typing import NamedTuple

IMPORTS = """import enum, functools, typing, grail
from dataclasses import dataclass
from grail import U64, PooledApp, action
"""
CHOICE = re.compile(r"<<(.*?) ~ (.*?)>>")


class Notebook(NamedTuple):
    """The cells that define the class `name`, and calls that tell its versions apart."""

    name: str
    text: str
    calls: tuple[str, ...]

    @property
    def cells(self):
        return self.text.strip().split("\n# %%\n")

    def list_edits(self):
        """Return each possible edit as its cell and its offset there."""
        numbered = enumerate(self.cells)
        return [(cell, each.start()) for cell, text in numbered for each in CHOICE.finditer(text)]

    def render(self, cell, edits):
        """Return a cell's source after these edits."""

        def choose(choice):
            return choice[2] if (cell, choice.start()) in edits else choice[1]

        return CHOICE.sub(choose, self.cells[cell])


NOTEBOOKS = [
    Notebook(
        "Vault",
        """
class Phase(enum.Enum):
    OPEN = 0
    PAUSED = <<1 ~ 2>>
# %%
class Paused(Exception): pass
# %%
UNIT = <<10 ~ 5>>
# %%
LIMIT = <<10 ~ 4>> * UNIT
# %%
class Vault(PooledApp):
    phase: Phase = Phase.OPEN
    taken: U64 = 0
    @action
    def take(self, tx, n: U64, then: Phase):
        if self.phase <<== ~ is>> Phase.PAUSED:
            raise Paused("wait")
        tx.require(n <= LIMIT, "too much")
        self.taken += n
        self.phase = then
""",
        (
            "take(30, Phase.OPEN)",
            "take(90, Phase.OPEN)",
            "take(1, Phase.PAUSED)",
            "take(1, Phase.OPEN)",
        ),
    ),
    Notebook(
        "Club",
        """
class Right(enum.Flag):
    READ = 1
    WRITE = <<2 ~ 4>>
# %%
class Tier(<<enum.Enum ~ enum.IntEnum>>):
    LOW = 0
    HIGH = 1
# %%
CAPS = {Tier.LOW: <<10 ~ 3>>, Tier.HIGH: 50}
# %%
class Club(PooledApp):
    used: U64 = 0
    @action
    def write(self, tx, tier: Tier, rights: Right, n: U64):
        tx.require(<<rights != Right.READ ~ Right.WRITE in rights>>, "read only")
        tx.require(n <= CAPS.get(tier, 99), "above the cap")
        self.used += n
""",
        (
            "write(Tier.LOW, Right.READ, 1)",
            "write(Tier.LOW, Right.WRITE, 5)",
            "write(Tier.HIGH, Right.WRITE, 60)",
        ),
    ),
    Notebook(
        "Desk",
        """
FLOOR = <<5 ~ 20>>
# %%
@dataclass(frozen=True)
class Quote:
    price: U64 = 0
    size: U64 = 0
    def cost(self): return self.price <<* ~ +>> self.size
# %%
def check(tx, n, minimum=FLOOR):
    tx.require(n <<>= ~ !=>> minimum, "too small")
# %%
class Desk(PooledApp):
    last: Quote = Quote()
    @action
    def post(self, tx, price: U64, size: U64):
        tx.require(self.last != Quote(price, size), "a repeat")
        self.last = Quote(price, size)
        check(tx, self.last.cost())
        tx.emit("<<Posted ~ Quoted>>", price=price)
""",
        ("post(2, 2)", "post(3, 4)", "post(6, 30)", "post(6, 30)"),
    ),
    Notebook(
        "Till",
        """
MAXIMUM = <<100 ~ 40>>
# %%
def at_most(maximum):
    def decorate(method):
        @functools.wraps(method)
        def checked(self, tx, n):
            tx.require(n <<<= ~ !=>> maximum, "too much")
            method(self, tx, n)
        return checked
    return decorate
# %%
class Closing:
    def before(self, tx): tx.require(self.total < <<500 ~ 50>>, "closed")
# %%
class Base(Closing, PooledApp):
    total: U64 = 0
    @action
    @at_most(MAXIMUM)
    def add(self, tx, n: U64):
        <<pass ~ assert n != 7, "unlucky">>
        self.total += n * self.RATE
# %%
class Till(Base):
    RATE = <<1 ~ 2>>
""",
        ("add(7)", "add(101)", "add(60)", "add(30)", "add(30)", "add(1)"),
    ),
    Notebook(
        "Locker",
        """
FEES = [1, <<2 ~ 9>>]
# %%
MINIMUM = <<1_000 ~ 3_000>>
# %%
def fee(plan): return FEES[plan] * <<1 ~ 3>>
# %%
class Lockable(grail.Interface):
    @action
    def lock(self, tx, n: U64, plan: <<U64 ~ grail.U128>>): ...
# %%
class Locker(PooledApp, Lockable):
    minimum: U64 = MINIMUM
    class Box(grail.Guarded):
        due: U64
    @action
    def lock(self, tx, n: U64, plan: U64):
        tx.require(n >= self.minimum, "too little")
        tx.open(self.Box(due=fee(plan)), {grail.SATS: n})
    @action
    def free(self, tx, box: Box):
        tx.require(box.due < <<5 ~ 7>>, "unpaid")
        tx.close(box)
""",
        ("lock(2_000, 1)", "lock(4_000, 1)", "free(app.positions[0])"),
    ),
    Notebook(
        "Sale",
        """
DIGITS = <<2 ~ 1>>
# %%
@functools.cache
def limit(): return <<5 ~ 3>> * 10**DIGITS
# %%
class SoldOut(<<Exception ~ ValueError>>): pass
# %%
STOCK = <<900 ~ 60>>
# %%
class Sale(PooledApp):
    SUPPLY = STOCK
    sold: U64 = 0
    @action
    def buy(self, tx, n: U64):
        tx.require(n <= limit(), "too much")
        self.sold += n
        if self.sold > <<self.SUPPLY ~ STOCK>>:
            raise SoldOut("none left")
""",
        ("buy(400)", "buy(40)", "buy(25)", "buy(25)", "buy(25)"),
    ),
    Notebook(
        "Toll",
        """
RATES = [1, <<2 ~ 4>>]
RATES.append(<<5 ~ 8>>)
# %%
BONUS = <<1 ~ 3>>
# %%
BONUS += 2
# %%
TABLE = {}
for axles in range(3):
    TABLE[axles] = RATES[axles] * <<10 ~ 7>>
# %%
class Toll(PooledApp):
    paid: U64 = 0
    @action
    def cross(self, tx, axles: U64):
        self.paid += TABLE[axles] <<+ ~ ->> BONUS
""",
        ("cross(0)", "cross(1)", "cross(2)"),
    ),
    Notebook(
        "Grant",
        """
class Config:
    unit = <<10 ~ 20>>
    cap = 50
    @classmethod
    def budget(cls): return cls.cap * ROUNDS
# %%
Config.cap = <<30 ~ 90>>
# %%
ROUNDS, IS_STRICT = <<3 ~ 2>>, <<True ~ False>>
# %%
if IS_STRICT:
    MINIMUM = Config.unit
else:
    MINIMUM = <<1 ~ 6>>
# %%
class Grant(PooledApp):
    left: U64 = Config.budget()
    @action
    def draw(self, tx, n: U64):
        tx.require(n >= MINIMUM, "too little")
        tx.require(n <= Config.cap, "too much")
        self.left -= n
""",
        ("draw(5)", "draw(15)", "draw(40)", "draw(30)", "draw(30)"),
    ),
    Notebook(
        "Meter",
        """
from math import <<floor ~ ceil>> as rounded
# %%
STEP = rounded(<<7 ~ 11>> / 2)
# %%
def make_meter(step):
    class Meter(PooledApp):
        reading: U64 = 0
        @action
        def tick(self, tx, n: U64):
            tx.require(n < MAXIMUM, "too fast")
            self.reading += n <<* ~ +>> step
    return Meter
# %%
MAXIMUM = <<9 ~ 4>>
# %%
Meter = make_meter(STEP)
""",
        ("tick(3)", "tick(5)"),
    ),
    Notebook(
        "Ballot",
        """
class Vote(enum.Enum):
    NO = 0
    YES = 1
    VETO = 2
# %%
class Weights(typing.NamedTuple):
    yes: int = <<2 ~ 3>>
    no: int = 1
# %%
WEIGHTS = Weights(no=<<1 ~ 5>>)
BANNED = {Vote.<<VETO ~ NO>>}
# %%
class Ballot(PooledApp):
    score: U64 = 100
    @action
    def cast(self, tx, vote: Vote):
        tx.require(vote not in BANNED, "banned")
        match vote:
            case Vote.YES:
                self.score += WEIGHTS.yes
            case _:
                self.score -= WEIGHTS.<<no ~ yes>>
""",
        ("cast(Vote.YES)", "cast(Vote.NO)", "cast(Vote.VETO)"),
    ),
]
