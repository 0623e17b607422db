"""A condition means the same in `tx.require` and in an invariant, or gets a message at its line."""

from itertools import product
from random import Random

import pytest
from sample_apps.proved_apps import module_of

from grail.contract.audit.invariant import Step
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput, StepRejected
from grail.contract.audit.vacuity.monitor import InvariantMonitor
from grail.errors import InvalidInput

APP = """import dataclasses, enum, functools, typing, grail
from grail import *
class Phase(enum.Enum):
    NEW = 0
    OPEN = 1
class Pair(typing.NamedTuple):
    who: Owner
    name: str
@dataclasses.dataclass
class Loan:
    debt: U64 = 3
    closed: bool = False
    @property
    def is_open(self):
        return ~self.closed
def negate(condition):
    return ~condition
class Negation:
    def __call__(self, condition):
        return ~condition
NEGATIONS = {"function": negate}
negation = Negation()
negate_partial = functools.partial(negate)
class App(PooledApp):
    gold: Token
    n: U64 = 7
    ref: U64 = 2
    change: I64 = -3
    yes: bool = True
    no: bool = False
    admin: Owner = NOBODY
    unset: Owner = NOBODY
    buyer: Owner | None = None
    seller: Owner | None = None
    name: str = "gold"
    uri: typing.Annotated[str, MaxBytes(48)] = "u" * 40
    digest: Bytes32 = bytes(32)
    phase: Phase = Phase.OPEN
    votes: list[U64] = [1, 7]
    credit: Map[Owner, U64] = Map()
    loans: Map[I64, Loan] = Map()
    nested: Map[str, Map[Phase, U64]] = Map()
    pairs: Map[tuple[Token, bool], U64] = Map()
    records: Set[Pair] = Set()
    digests: Set[Bytes32] = Set()
    members: Set[Owner] = Set()
    @action
    def fill(self, tx):
        self.admin = tx.sender
        self.buyer = NOBODY
        self.credit[tx.sender] = self.credit[self] = 7
        self.loans[-3] = Loan(1, True)
        self.nested["gold"][Phase.OPEN] = self.pairs[self.gold, True] = 2
        self.records.add(Pair(tx.sender, "gold"))
        self.digests.add(self.digest)
        self.members.add(NOBODY)
        self.members.add(tx.sender)
        self.members.remove(tx.sender)
    @property
    def _state(self):
        return ~self.yes
    def total(self):
        return self.n
"""
# For each type: its leaves, and its forms. A `bit` is a condition that is not Python's own bool.
GRAMMAR = {
    "number": (
        "self.n;self.ref;self.change;self.votes[0];self.total();U64(2)",
        ("({number} + {number});(I64({number}) - {number});({number} // 2);max({number}, {number});"
        "where({bit}, {number}, {number});self.credit[{owner}];self.credit.get({owner}, 2);"
        "self.loans[{number}].debt;self.nested[{text}][{phase}];self.pairs[{token}, {bit}];"
        "ceil_div({number}, 2);(~{number});({number} >> self.ref);U64(len({text}));self.holds(self.gold)"),
    ),
    "owner": ("self.admin;self.unset;tx.sender;NOBODY;self;(self.buyer or tx.sender);(self.seller or NOBODY)", ""),
    "token": ("self.gold;self.token", ""),
    "text": ("self.name;self.name;'gold';''", ""),
    "phase": ("self.phase;Phase.NEW;Phase.OPEN", ""),
    "bytes": ("self.digest;sha256(self.digest)", "where({bit}, {bytes}, {bytes})"),
    "hash": ("grail.hash(self.uri);grail.hash('u' * 40)", "grail.hash({number});grail.hash({text});where({bit}, {hash}, {hash})"),
    "bit": (
        "self.yes;self.no;self._state",
        ("(~{bit});({bit} & {bit});({bit} | {bit});({bit} ^ {bit});({number} < {number});"
        "({number} == {number});(self.admin != {owner});(self.name == {text});({hash} == {hash});"
        "({bytes} == {bytes});self.loans[{number}].is_open;negate({bit});negation({bit});"
        "negate_partial({bit});NEGATIONS['function']({bit});self.members.has({owner})"),
    ),
    "condition": (
        "self.yes",
        ("{bit};{bit};{bit};(not {condition});({condition} and {condition});({bit} or {condition});"
        "({owner} in self.credit);(Pair({owner}, {text}) in self.records);({bytes} in self.digests);"
        "({number} in self.votes);({phase} is Phase.OPEN);({number} <= {number} <= {number});"
        "all(map(negate, [{bit}, {bit}]));any(~each for each in [{bit}]);(self.unset in ({owner}, {owner}))"),
    ),
}  # fmt: skip


class Expressions:
    """Gives a random expression for the name of a type."""

    def __init__(self, random, depth):
        self.random = random
        self.depth = depth

    def __getitem__(self, type_):
        leaves, forms = GRAMMAR[type_]
        choices = forms if forms and self.depth else leaves
        inner = Expressions(self.random, max(0, self.depth - self.random.choice((1, 1, 2))))
        return self.random.choice(choices.split(";")).format_map(inner)


def fill_app(app):
    chain = AuditChain(app)
    state = chain.execute(StepInput(OWNERS[0], "deploy", {"gold": chain.tokens[0]}), None).state
    fill = StepInput(OWNERS[0], "fill")
    result = chain.execute(fill, state)
    return chain, Step(chain, fill, state, result.state, result)


def evaluate_both(conditions):
    """Yield each condition with its results in an action and in an invariant, or "message"."""
    actions = "".join(
        f"    @action\n    def go{index}(self, tx): tx.require({condition}, 'false')\n"
        for index, condition in enumerate(conditions)
    )
    checks = "".join(f"def go{at}(self, tx): return {each}\n" for at, each in enumerate(conditions))
    module = module_of(APP + actions + checks)
    chain, step = fill_app(module.App)
    for index, condition in enumerate(conditions):
        name = f"go{index}"
        try:
            in_action = bool(chain.execute(StepInput(OWNERS[0], name), step.state))
        except StepRejected as error:
            in_action = False if error.message == "false" else "message"
        yield condition, in_action, evaluate_invariant(chain, getattr(module, name), step)


def evaluate_invariant(chain, function, step):
    monitor = InvariantMonitor(chain, {"check": function})
    line = function.__code__.co_firstlineno
    try:
        holds, _ = monitor.evaluate("check", step)
    except InvalidInput as error:
        return "message" if f":{line}:" in str(error) else error
    return (
        "message" if any(each.line[1] == line for each in monitor.list_doubts("check")) else holds
    )


@pytest.fixture(autouse=True)
def skip_tracing(monkeypatch):
    """Other tests compare circuits with plain Python."""
    monkeypatch.setattr("grail.contract.audit.simulation.trace_if_needed", lambda _: None)


@pytest.mark.parametrize("seed", range(2))
def test_a_condition_of_an_action_has_the_same_result_and_no_warning(seed):
    expressions = Expressions(Random(seed), 4)
    rows = list(evaluate_both([expressions["condition"] for _ in range(150)]))
    assert [row for row in rows if row[1] != row[2]] == []
    assert {in_action for _, in_action, _ in rows} == {True, False}


def test_operands_of_different_types_get_a_message():
    fields = ["self.n", "self.admin", "self.gold", "self.name", "self.digest"]
    others = [*fields, "self.phase", "self.total", "self.votes"]
    forms = ["{} != {}", "{} not in [{}]", "(1, {}) != (1, {})"]
    conditions = [form.format(a, b) for form, a, b in product(forms, fields, others)]
    maps = ["self.credit", "self.loans", "self.pairs", "self.digests"]
    conditions += [f"{key} not in {name}" for key, name in product(others, maps)]
    rows = list(evaluate_both(conditions))
    assert [row for row in rows if row[2] not in {row[1], "message"}] == []
    assert {in_invariant for *_, in_invariant in rows} == {True, False, "message"}


def test_numbers_strings_and_maps_are_ordinary_python():
    conditions = [
        "U64(self.n) - 9 == -2 and int(I64(self.n)) / 2 == 3.5",
        "{mul_div(self.n, 2, 2), isqrt(49)} == {7}",
        "f'{self.name}!' == str(self.name) + '!' == 'gold!' and self.name < self.uri",
        "isinstance(self.credit, dict) and isinstance(self.members, frozenset)",
        "__import__('collections').defaultdict(int, self.credit) == self.credit == {**self.credit}",
        "self.credit | {} == {} | self.credit == self.credit | self.credit == self.credit.copy()",
        "self.members - {NOBODY} == {NOBODY} - self.members == set() < self.members.union([])",
        "(own := self.credit).pop(tx.sender) == 7 and len(own) == 1 and own[tx.sender] == 0",
        "(own := self.loans)[-3] is next(iter(own.values()))",
        "self.nested == {'gold': self.nested['gold']} and not self.nested['salt']",
    ]
    chain, step = fill_app(module_of(APP).App)
    for condition in conditions:
        function = module_of(f"from grail import *\ndef check(self, tx): return {condition}").check
        assert evaluate_invariant(chain, function, step) is True, condition


HELPERS = """    @action
    def give(self, tx, to: Owner):
        tx.require(to == self, "not the app")
import json, operator
RULES = {negate: negate_partial}
def dump_all(*maps):
    return json.dumps(maps)
def collect(members):
    found = alias = set()
    found |= members
    return alias
class Config(Negation):
    def __call__(self, condition):
        return super().__call__(condition)
    @property
    def fee(self):
        raise AttributeError
    def __getattr__(self, name):
        return 4
"""


@pytest.mark.parametrize(
    "condition",
    [
        "json.dumps(self.credit) == json.dumps(obj=self.credit) == json.dumps(dict(self.credit))",
        "json.dumps([self.credit, {'a': self.credit, 'b': 1}, {self.name: self.credit}])",
        "json.dumps([app.credit for app in [self]]) == dump_all(self.credit)",
        "json.dumps(list(app.credit for app in [self])) == dump_all(*[self.credit], **{})",
        "json.dumps(operator.attrgetter('credit')(self))",
        "dict.get(self.nested['gold'], Phase.OPEN) == 2 and issubclass(type(self.credit), dict)",
        "type(set() | self.members) is set and collect(self.members) == {NOBODY}",
        "negate in RULES and RULES[negate] is RULES.get(negate) is negate_partial",
        "not RULES[negate](self.yes) and not RULES[negate](*[self.yes])",
        "not any(any(map(rule, [self.yes])) for rule in [*RULES, negate_partial, operator.inv])",
        "not functools.partial(negate)(self.yes) and not next(filter(negate, [self.yes]), 0)",
        "not operator.invert(self.yes) and not Config()(self.yes)",
        "Config().fee == 4 and self.n is not NotImplemented",
        "self.name.text == 'gold' and self.name > 0",
        "self.seller is None and self.buyer is not None",
        "tx.allows(tx.sender, 'give', to=self) and not tx.allows(tx.sender, 'give', to=NOBODY)",
    ],
)
def test_a_correct_condition_holds_without_a_warning(condition):
    module = module_of(f"{APP}{HELPERS}def check(self, tx): return bool({condition})")
    chain, step = fill_app(module.App)
    assert evaluate_invariant(chain, module.check, step) is True
