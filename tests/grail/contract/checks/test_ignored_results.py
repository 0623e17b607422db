"""A helper's yes or no that nobody reads stops a deploy, however it is spelled."""

import re

import pytest
from sample_apps.written_apps import write_app

import grail
from grail.contract.app_class.utxo_classes import collect_app_code
from grail.contract.checks.dead_rules import find_dead_rules
from grail.contract.pipeline import pooled_compiler
from grail.errors import InvalidInput
from grail.simulation import compiling

ABOVE = """
from grail import where

class Phase(enum.Enum):
    OPEN = 1
    CLOSED = 2

def limit(n):
    assert n > 0
    return 100

def is_small(n):
    if n > limit(n):
        return False
    return True

def iter_checks(n):
    yield n < 9

CHECKS = {"size": is_small}

def list_errors(n):
    return ["too large"] if n > limit(n) else []

def explain(n):
    return (False, "too large") if n > limit(n) else (True, "")

def quote(n):
    return (n, False) if n > limit(n) else (2 * n, True)

class Loan(NamedTuple):
    debt: U64
    def is_safe(self):
        return not self.debt > limit(self.debt)
"""

MEMBERS = """
is_open: bool = True
def _add(self, n):
    self.total += n
def _try_add(self, n):
    if n > 9:
        return False
    self.total += n
    return True
def _is_fine(self, tx, n){hint}:
"""

BRANCHES = "if n > limit(n):\n return False\nreturn True"

ANSWERS = [
    BRANCHES,
    "if n > limit(n):\n return False",
    "return False if n > limit(n) else True",
    "return all(k < limit(n) for k in (n, self.total))",
    "return any([n < limit(n), self.is_open])",
    "return bool(limit(n) - n)",
    "is_fine = n < limit(n)\nreturn is_fine",
    "is_fine = True\nfor k in (n, self.total):\n if k > limit(n):\n  is_fine = False\nreturn is_fine",
    "return is_small(n)",
    "return self.is_open and is_small(n)",
    "return 1 if n < limit(n) else 0",
    "if n > limit(n):\n return 'too large'\nreturn None",
    "if n > limit(n):\n return False, 'too large'\nreturn True, ''",
    "assert self.total < 9\nif tx.height > n:\n return False\nreturn True",
    "self._add(1)\n" + BRANCHES,
    "return is_small(n), n",
    "return [is_small(n), is_small(n + 1)]",
    "if n > limit(n):\n return False\nassert self.is_open\nreturn self.is_open",
    "seen = [0]\nseen[0] = limit(n)\nif n > seen[0]:\n return False\nreturn True",
    "if n > 9:\n return False\nself.total += n\nreturn True",
    "if n > 9:\n return False\ntx.pay_in(SATS, n)\nreturn True",
    "is_fine = n < 9\nif is_fine:\n self.total += n\nreturn is_fine",
    "if n > 9:\n return 'too large'\nself.total += n\nreturn None",
    "if n > limit(n):\n return n, False\nreturn n, True",
]

TRACED_ANSWERS = [
    "limit(n)\nreturn self.is_open",
    "if n < limit(n):\n return True",
    "if n > limit(n):\n return f'{n} is too large'",
    "if n > limit(n):\n return ValueError('too large')",
    "return [n < limit(n), self.is_open][0]",
    "self._add(n)\nreturn n, self.is_open",
    "return ValueError(f'over {limit(n)}')",
]

OTHER_RESULTS = [
    "assert n < 9\nreturn True",
    "if n > 9:\n raise ValueError\nreturn True",
    "if n > 9:\n assert self.is_open\n return True\nreturn True",
    "return limit(n) + n",
    "return limit(n) if n > 9 else 0",
    "self.total += n\nreturn True",
    "is_fine = n < 9\nassert is_fine\nreturn n, is_fine",
    "if n > 9:\n return\nself._add(n)",
    "assert self.is_open\nreturn self.is_open",
    "is_fine = n < 9\ntx.require(is_fine, 'too large')\nreturn is_fine",
    "is_fine = is_small(n)\nif not is_fine:\n raise ValueError\nreturn is_fine",
    "if n > limit(n):\n return 0, 0\nreturn 1, n",
    "def is_odd(k):\n return k % 2 == 1\nassert is_odd(n)\nreturn n",
]

IGNORING_CALLS = [
    "is_small(n) #!",
    "Loan(n).is_safe() #!",
    "loan = Loan(n)\nloan.is_safe() #!",
    "is_fine = self._is_fine(tx, n) #!",
    "is_fine: bool = is_small(n) #!",
    "for k in (n, n + 1):\n is_small(k) #!",
    "[is_small(k) for k in (n, n + 1)] #!",
    "is_small(n) if self.is_open else None #!",
    "self.is_open and Loan(n).is_safe() #!",
    "App._is_fine(self, tx, n) #!",
    "next((k for k in (1, 2) if k == n), None) #!",
    "next(filter(lambda k: k == n, (1, 2)), None) #!",
    "checks = iter_checks(n) #!",
    "iter_checks(n) if n else None #!",
    "if n > 9:\n error = ValueError(f'{n} is large') #!",
    "if n > 9:\n reason = f'{n} is large' #!",
    "errors = []\nif n > 9:\n errors.append(f'{n} is large') #!",
    "checks = []\nchecks.append(is_small(n)) #!",
    "is_fine = all(is_small(k) for k in (n, 1)) #!",
    "where(is_small(n), n, 0) #!",
    "CHECKS['size'](n) #!",
    "self._try_add(n) #!",
    "cost, is_fine = quote(n) #!\nself.total += cost",
    "is_fine, reason = explain(n) #!\nassert reason == '', 'too large'",
]

TRACED_CALLS = [
    "check = self._is_fine\ncheck(tx, n) #!",
    "def is_fine():\n return is_small(n)\nis_fine() #!",
    "is_fine = lambda: is_small(n)\nis_fine() #!",
    "next(is_small(k) for k in (n, 1)) #!",
    "list_errors(n) #!",
    "def add():\n if n > 9:\n  return False\n self.total += 1\n return True\nadd() #!",
    "for check in CHECKS.values():\n check(n) #!",
    "for check in (is_small, lambda k: is_small(k + 1)):\n check(n) #!",
    "functools.partial(is_small, n)() #!",
]

READING_CALLS = [
    "assert is_small(n)",
    "_ = is_small(n)",
    "is_fine = is_small(n)\ntx.require(is_fine)",
    "is_small(n) or self._add(n)",
    "print(is_small(n))",
    "assert all(iter_checks(n))",
    "text = f'got {n}'",
    "_, reason = explain(n)\nassert reason == '', 'too large'",
    "_ = self._try_add(n)",
    "cost, _ = quote(n)\nself.total += cost",
    "cost, is_fine = quote(n)\nassert is_fine",
    "for step in (self._try_add, self._try_add):\n step(n)",
    "errors = []\nif n > 9:\n errors.append(f'{n} is large')\nassert not errors, 'invalid'",
    "checks = []\nalias = checks\nalias.append(is_small(n))\nassert all(checks)",
    "return is_small(n)",
    "flags = iter([False, is_small(n)])\nnext(flags)\nassert next(flags)",
    "flags = [is_small(n), False]\nflags.pop()\nassert flags[0]",
]


def write(call="self._is_fine(tx, n) #!", answer=BRANCHES, *, hint="", is_merged=False):
    members = MEMBERS.format(hint=hint) + "".join(f" {line}\n" for line in answer.splitlines())
    members += "phase: Phase = Phase.OPEN" * is_merged  # all methods then merge
    return write_app(f"self.total += n\n{call}", ABOVE, members)


def format_places(findings):
    return [f"{file}:{line}" for (file, line), _ in findings]


def list_traced(app):
    return format_places(pooled_compiler._trace_unwatched(app).find_dead_rules())


def list_untraced(app):
    return format_places(find_dead_rules(collect_app_code(app), ["put"]))


@pytest.mark.parametrize("is_merged", [False, True])
@pytest.mark.parametrize("answer", ANSWERS + TRACED_ANSWERS)
def test_each_spelling_of_an_answer_is_reported(answer, is_merged):
    app, places = write(answer=answer, is_merged=is_merged)
    assert list_traced(app) == places
    assert list_untraced(app) == (places if answer in ANSWERS else [])


def test_without_a_trace_the_annotation_tells_an_answer():
    app, places = write(answer=TRACED_ANSWERS[0], hint=" -> bool")
    assert list_untraced(app) == places
    assert list_untraced(write(answer=OTHER_RESULTS[0], hint=" -> bool")[0]) == []


@pytest.mark.parametrize("is_merged", [False, True])
@pytest.mark.parametrize("answer", OTHER_RESULTS)
def test_a_helper_may_be_called_for_its_rules_or_its_writes(answer, is_merged):
    app, _ = write(answer=answer, is_merged=is_merged)
    assert list_traced(app) == list_untraced(app) == []


@pytest.mark.parametrize("is_merged", [False, True])
@pytest.mark.parametrize("call", IGNORING_CALLS + TRACED_CALLS + READING_CALLS)
def test_only_a_call_that_discards_the_answer_is_reported(call, is_merged):
    app, places = write(call, is_merged=is_merged)
    assert list_traced(app) == places
    assert list_untraced(app) == ([] if call in TRACED_CALLS else places)


def list_rejected(run, app):
    with pytest.raises(InvalidInput) as rejected:
        run(app)
    return re.findall(r"^\S+:\d+", str(rejected.value), re.MULTILINE)


RECORDS = """
class Item(NamedTuple):
 price: U64
@dataclass
class Bid:
 sats: U64
def check(value):
 match value:
  case Bid(sats=sats):
   assert sats < 9
"""


@pytest.mark.parametrize("is_merged", [False, True])
@pytest.mark.parametrize(
    ("subject", "case"),
    [
        ("n", "Item(price=k): #!"),
        ("(n,)", "Item(k): #!"),
        ("Bid(n)", "Item(price=k): #!"),
        ("self.bids", "Bid(sats=k): #!"),
        ("Bid(n)", "Bid(sat=k): #!"),
        ("Bid(n)", "Bid(sats=k):"),
        ("Bid(n)", "Item(k):\n  pass\n case Bid(k):"),
        ("self.bids[n]", "Bid(sats=k):"),
        ("self.bids.get(n)", "Bid(sats=k):"),
        ("self.best", "Item(price=k):"),
        ("self.last", "Bid(sats=k):"),
    ],
)
def test_a_case_with_a_record_is_reported_if_it_never_matches(subject, case, is_merged):
    members = "bids: Map[U64, Bid] = Map(capacity=1)\nbest: Item\nlast: Bid | None = None\n"
    members += "phase: Phase = Phase.OPEN" * is_merged
    body = f"check(n)\nmatch {subject}:\n case {case}\n  assert k < 9\nself.bids[n] = Bid(n)"
    app, places = write_app(body, ABOVE + RECORDS, members)
    assert list_traced(app) == places


@pytest.mark.parametrize("run", [pooled_compiler.describe_for_deploy, pooled_compiler.check_class])
def test_a_new_process_rejects_it_again_with_the_caches_on_disk(run, monkeypatch):
    for _ in range(3):
        monkeypatch.setattr(pooled_compiler, "_compiled_apps", {})
        app, places = write(answer=TRACED_ANSWERS[1])
        assert list_rejected(run, app) == places


@pytest.mark.parametrize("budget", [compiling.BUDGET, 0])
def test_a_simulated_deploy_also_rejects_a_class_beyond_its_budget(budget, monkeypatch):
    monkeypatch.setattr(compiling, "BUDGET", budget)
    monkeypatch.setattr(compiling, "_checked_versions", set())
    app, places = write()
    assert list_rejected(grail.simulate().wallet("alice").deploy, app) == places


def test_the_hint_to_ignore_an_answer_keeps_the_rules():
    ignored, assigned = (write(call)[0] for call in ("is_small(n)", "_ = is_small(n)"))
    assert pooled_compiler.trace_rules(ignored) == pooled_compiler.trace_rules(assigned)
