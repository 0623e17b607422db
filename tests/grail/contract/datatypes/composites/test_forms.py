"""Records, enums, `X | None`, nested maps and properties, as authors and users meet them."""

# ruff: noqa: ARG002 -- every action takes `tx`
import json
import pickle
from contextlib import nullcontext
from dataclasses import asdict, dataclass, make_dataclass, replace
from enum import Enum, Flag, IntEnum, auto
from typing import Annotated, ClassVar, Final, NamedTuple, NewType

import pytest
from drivers.shell import told
from generators import random_records
from harness.scale import scale_count
from hypothesis import given
from hypothesis import strategies as st
from reference_models import unique_apps
from scenarios.page_world import Served

import grail
from grail import I64, U64, Guarded, Length, Map, Owner, PooledApp, Set, action, invariant
from grail.contract.app_class.utxo_classes import get_fields
from grail.contract.datatypes.abi import defined
from grail.contract.datatypes.abi.scalars import find_scalar, get_scalar
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.pipeline import pooled_compiler
from grail.errors import InvalidInput, Unsatisfied

Amount = NewType("Amount", U64)


class Stage(IntEnum):
    NEW = 1
    OPEN = 2
    DONE = 3

    @property
    def is_last(self):
        return False if self is Stage.NEW else self is Stage.DONE


class Role(Flag):
    READ = 1
    WRITE = 4


class Side(Enum):
    BUY = auto()
    SELL = auto()


@dataclass(frozen=True)
class Terms:
    to: Owner
    amount: Amount

    def __post_init__(self):
        assert self.amount > 0, "no amount"


@dataclass(slots=True)
class Account:
    balance: I64 = -5
    stage: Stage = Stage.OPEN
    heir: Owner | None = None


class Pair(NamedTuple):
    side: Side
    size: U64


class Desk(PooledApp):
    STEP: Final = 2
    SIZES: ClassVar[list[int]] = [1, 2]
    apps_may_read = True

    terms: Final[Terms]
    limit: Amount | None
    stage: Stage = Stage.NEW
    main: Account = Account()
    accounts: Map[Owner, Account] = Map(capacity=7)
    seen: Map[Side, Set[Pair]] = Map(capacity=7)

    class Ticket(Guarded):
        pair: Pair
        holder: Owner | None = None

    @property
    def next_stage(self):
        return Stage(self.stage + 1)

    @property
    def name(self):
        return "hidden by the handle"

    def account(self, who: Owner) -> Account:
        return self.accounts[who]

    @action
    def advance(self, tx) -> Stage:
        self.stage = self.next_stage
        tx.emit("Advanced", stage=self.stage, is_last=self.stage.is_last, limit=self.limit)
        return self.stage

    @action
    def book(self, tx, terms: Terms, side: Side = Side.BUY) -> Account:
        account = self.accounts[tx.sender]
        account.balance += terms.amount * self.STEP if side is Side.BUY else 0
        account.heir = terms.to
        self.main.balance += 1
        if (limit := self.limit) is not None:
            assert limit + 1 > terms.amount
        tx.emit("Booked", terms=terms, **asdict(terms))
        return account

    @action
    def note(self, tx, pairs: Annotated[list[Pair], Length(1)]):
        for pair in pairs:
            self.seen[pair.side].add(pair)
            tx.give(tx.open(self.Ticket(pair=pair)), holder=tx.sender)

    @invariant
    def heirs_are_noted(self, step):
        if step.action == "note":
            return all(pair in self.seen[pair.side] for pair in step.args.pairs)
        return step.action != "book" or self.accounts[step.sender].heir == step.args.terms.to


class Agent(PooledApp):
    desk: Desk

    def sees(self, who: Owner):
        desk = self.desk
        is_open = desk.accounts[who].stage is desk.next_stage is desk.account(who).stage
        has_pair = Pair(Side.SELL, 3) in desk.seen[Side.SELL]
        return is_open, desk.stage is Stage.NEW, desk.main.balance, desk.limit, has_pair

    @action
    def book(self, tx):
        return tx.call(self.desk.book(replace(self.desk.terms, amount=4))).balance


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    desk = alice.deploy(Desk(terms=Terms(bob, 9), limit=None), name="DESK")
    assert (desk.state.terms, desk.state.limit, desk.name) == (Terms(bob, 9), None, "DESK")
    assert desk.account(bob) == desk.state.accounts[bob] == Account()
    receipt = alice.use(desk.book(Terms(bob, 10)))
    assert receipt.returned == desk.state.accounts[alice] == Account(15, Stage.OPEN, bob)
    assert (receipt.events[0].terms.to, receipt.events[0].amount) == (bob, 10)
    assert alice.use(desk.book({"to": alice, "amount": 1}, "SELL")).returned.balance == 15
    with pytest.raises(Unsatisfied, match="no amount"):
        alice.use(desk.book((bob, 0)))
    bob.use(desk.note([Pair(Side.SELL, 3)]))
    assert [*desk.state.seen[Side.SELL]] == [Pair(Side.SELL, 3)]
    assert (desk.positions[0].pair.side, desk.positions[0].holder) == (Side.SELL, bob)
    agent = alice.deploy(Agent(desk=desk))
    assert agent.sees(bob) == (True, True, -3, None, True)
    assert alice.use(agent.book()).returned == 3
    assert desk.next_stage is alice.use(desk.advance()).returned is desk.state.stage is Stage.OPEN
    [event] = alice.use(desk.advance()).events
    assert event.as_dict()["values"] == {"stage": "DONE", "is_last": True, "limit": None}
    with pytest.raises(Unsatisfied, match="no member of Stage"):
        alice.use(desk.advance())
    assert json.loads(json.dumps(receipt.as_dict()))["returned"]["stage"] == "OPEN"
    assert [*desk.state.accounts.to_frame().stage] == ["OPEN", "OPEN"]
    assert [*desk.history().to_frame().stage][-2:] == ["OPEN", "DONE"]
    shown = f"{desk.state} {receipt} {desk.history()} {net.trace(receipt)} {desk.book.__doc__}"
    assert defined.PREFIX not in shown
    assert shown.count("<Stage") == shown.count("=<Stage")  # only inside a record, as in Python
    return desk


def test_all_forms_in_a_simulation():
    state = story(sim := grail.simulate()).state
    assert pickle.loads(pickle.dumps(sim)).app("DESK").state.main == state.main


def test_all_forms_on_a_chain(monkeypatch):
    with grail.local(1, 1, automine=True, proofs=False) as net, Served(net) as served:
        story(net)
        monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
        monkeypatch.setattr(defined, "enum_classes", {})
        booked = told("app", "use", "DESK", "book", "alice:5", "buy", "-w", "bob")
        assert booked["returned"] == {"balance": 5, "stage": "OPEN", "heir": "alice"}
        assert told("app", "use", "DESK", "note", "BUY:2", "-w", "bob")["wrote"]
        assert told("app", "show", "DESK")["state"]["stage"] == "DONE"
        call = {"wallet": "bob", "arguments": {"terms": {"to": "bob", "amount": "1"}}}
        assert served.post("apps/DESK/use/book", **call)["returned"]["balance"] == "7"
        assert served.post("apps/DESK/use/note", wallet="bob", arguments={"pairs": [["BUY", "4"]]})
        page = served.http.get(served.url + "apps/DESK").text
        assert 'value="SELL"' in page
        assert 'name="arguments.terms.amount"' in page
        assert (
            defined.PREFIX not in f"{page} {served.get('apps/DESK')} {told('app', 'show', 'DESK')}"
        )


def test_invariants_see_records_and_inner_maps():
    audit = Desk.audit(progress=False)
    assert not audit.broken
    needed = {each.rule.text for each in audit.findings if each.noticed}
    assert needed >= {"account.heir = terms.to", "self.seen[pair.side].add(pair)"}


@pytest.mark.parametrize("seed", range(3))
def test_a_random_method_does_what_real_dataclasses_do(seed):
    assert random_records.judge(seed) == ("forked", "merged", "enums")[seed]


@pytest.mark.nightly
@pytest.mark.parametrize("first", range(0, scale_count(300), 20))
def test_many_random_methods_do_and_have_one_witness(first):
    forms = {random_records.judge(n, unique=n % 10 == 0) for n in range(first, first + 20)}
    assert forms >= {"merged", "enums"}


class Chooser(PooledApp):
    side: Side = Side.BUY
    role: Role = Role.READ
    terms: Terms | None = None

    @action
    def choose(self, tx, side: Side, role: Role):
        self.side, self.role = side, role

    @action
    def offer(self, tx, terms: Terms | None):
        if Role.WRITE in self.role:
            self.terms = terms


def test_a_prover_has_no_choice():
    assert unique_apps.choices(Chooser) == []


@pytest.mark.parametrize("wrong", [{"side": 2}, {"role": 2}, {"role": 8}])
def test_the_circuit_refuses_a_number_that_is_no_member(wrong):
    method, right = pooled_compiler.describe(Chooser).get_method("choose"), {"side": 1, "role": 5}
    method.follow({}, right)
    with pytest.raises(Unsatisfied, match="no member"):
        method.follow({}, right | wrong)


@pytest.mark.parametrize(
    ("hint", "text", "shown"),
    [
        (Side, "sell", "SELL"),
        (Role, "WRITE | READ", "READ|WRITE"),
        (Role, "0", "0"),
        (I64 | None, "none", None),
        (I64 | None, "0", 0),
        (Pair, "BUY:7", ("BUY", 7)),
        (Pair, '{"size": 7, "side": "SELL"}', ("SELL", 7)),
    ],
)
def test_a_user_without_the_class_gives_and_sees_names(hint, text, shown, monkeypatch):
    type_ = get_scalar(FIELD_CLASSES[hint].__name__)
    monkeypatch.setattr(defined, "enum_classes", {})
    number = type_.from_python(type_.from_text(text), None)
    assert type_.to_python(number) == shown
    assert type_.from_python(type_.from_json(type_.to_json(number)), None) == number


def test_two_enums_with_the_same_names_keep_their_own_members():
    enums = [IntEnum("Fee", {"LOW": low, "HIGH": high}) for low, high in ((5, 30), (1, 5))]
    first, second = [FIELD_CLASSES[each].ABI for each in enums]
    assert (first.from_python(5), second.from_python(5)) == (0, 1)
    assert first.to_python(0) is enums[0].LOW


class Task(NamedTuple):
    stage: Stage = Stage.OPEN

    def is_open(self):
        return self.stage is Stage.OPEN


@dataclass(slots=True)
class Job:
    stage: Stage = Stage.OPEN

    def is_open(self):
        return self.stage is Stage.OPEN


def test_the_methods_of_all_records_know_the_members_of_an_int_enum():
    class Board(PooledApp):
        FIRST = Task()
        job: Job = Job()

        def are_open(self, task: Task):
            return [each.is_open() for each in (task, Task(), self.FIRST, self.job, Job())]

    assert grail.simulate().wallet("alice").deploy(Board).are_open(Task()) == (True,) * 5


def test_a_negative_member_of_an_int_enum_is_a_signed_number():
    sign = IntEnum("Sign", {"SHORT": -1})

    class Book(PooledApp):
        def profit(self, n: U64):
            return sign.SHORT * n

    sim = grail.simulate()
    assert sim.wallet("alice").deploy(Book).profit(3) == -3
    sim.check()


class Rank(Enum):
    CHIEF = 1
    NONE = 0


class Badge(NamedTuple):
    rank: Rank
    score: I64


class Card(NamedTuple):
    badge: Badge
    n: U64


class Club(PooledApp):
    terms: Terms
    heir: Owner | None = None
    sides: Map[Owner, Side] = Map(capacity=7)

    cards: Map[U64, Map[U64, Card]] = Map(capacity=7)

    def badge(self, n: U64):
        return self.cards.get(n, {})[n].badge

    def is_heir(self, who: Owner, n: U64, text: str, yes: bool):
        return who == self.heir, None in (n, text, yes), n != None  # noqa: E711

    @action
    def enter(self, tx):
        assert self.sides[tx.sender] is Side.BUY


def test_a_stranger_is_neither_none_nor_the_first_member():
    alice = (sim := grail.simulate()).wallet("alice")
    club = alice.deploy(Club(terms=(alice, 1)))
    assert club.is_heir(alice, 0, "", False) == (False, False, True)
    with pytest.raises(Unsatisfied, match="not in sides"):
        alice.use(club.enter())
    assert club.badge(1) == club.state.cards[1][1].badge == (Rank.NONE, 0)
    with pytest.raises(KeyError) as missing:
        club.state.sides[alice]
    assert missing.value.args == ("alice",)
    assert ".get(" in missing.value.__notes__[0]
    sim.check()


def test_a_deployer_cannot_skip_the_check_of_a_record():
    alice = grail.simulate().wallet("alice")
    with pytest.raises(Unsatisfied, match="no amount"):
        alice.deploy(Club(terms=(alice, 0)))


NAMES = st.sampled_from(["a", "b", "__class__", "<b>", "Number", "Condition", "Owner"])
DEFINITIONS = st.recursive(
    NAMES | st.integers(-1, 4) | st.none(),
    lambda inner: st.tuples(
        st.sampled_from(["enum", "flag", "record", "optional"]),
        NAMES | st.just("Optional"),
        st.dictionaries(NAMES, inner, max_size=2),
    ).map(lambda each: each + ("", True) * (each[0] in {"enum", "flag"})),
    max_leaves=5,
)


@given(DEFINITIONS, st.integers(0, 1 << 300))
def test_a_strangers_type_is_unknown_or_shows_any_number(definition, number):
    name = defined.PREFIX + json.dumps(definition, separators=(",", ":")).encode().hex()
    if (type_ := find_scalar(name)) is not None:
        assert "<" not in f"{type_.written} {type_.to_python(number)} {type_.to_json(number)}"


@dataclass
class Deed:
    owner: Owner
    side: Side = Side.BUY

    def __bool__(self):
        return self.side is Side.BUY


@dataclass
class Doubled:
    n: U64

    def __post_init__(self):
        self.double()

    def double(self):
        self.n *= 2


@dataclass
class Untyped:
    n: U64
    fee = 0

    def __post_init__(self):
        self.fee = self.n


@dataclass(frozen=True)
class Loose:
    n: U64

    def __eq__(self, other):
        return True

    __hash__ = None


@pytest.mark.parametrize(
    "hint",
    [
        Map[Loose, U64],
        Map[Deed, U64],
        make_dataclass("Unique", [("n", U64)], eq=False),
        make_dataclass("Outer", [("deed", Deed)]),
        Enum("Right", "A", type=type("Readable", (), {"read": False})),
    ],
)
def test_a_type_whose_meaning_no_chain_keeps_is_refused(hint):
    with pytest.raises(InvalidInput, match=r"no key|identity|in place|'read'"):
        get_fields(type("Wrong", (PooledApp,), {"__annotations__": {"value": hint}}))


@pytest.mark.parametrize(
    ("parameter", "line", "cause"),
    [
        ("n: U64", "del self.deep[n]", "inner map"),
        ("n: U64", "self.deep[n] = {}", "inner map"),
        ("n: U64", "assert len(self.deep[n]) < 3", "inner map"),
        ("n: U64", "assert n in self.deep", "inner map"),
        ("n: U64", "self.deep.get(n, {})[n] = Deed(tx.sender)", "lose this write"),
        ("box: Box", "object.__setattr__(box.deed, 'side', Side.SELL)", "lose a write"),
        ("box: Box", "box.deed.__dict__['side'] = Side.SELL", "lose a write"),
        ("box: Box", "box.deed.__dict__.update(side=Side.SELL)", "lose a write"),
        ("n: U64", "self.fixed = n", "Final"),
        ("n: U64", "self.deep[n][n].side = n", "expected a Side"),
        ("n: U64", "self.deep[n][n].sides = n", "not a field"),
        ("n: U64", "assert self.deep[n][1] is not self.deep[1][n]", "identity"),
        ("n: U64", "assert n is not self.fixed", "identity"),
        ("n: U64", "assert not self.deep[n][n]", "identity"),
        ("box: Box", "box.deed.owner = tx.sender", "fixed when"),
        ("box: Box", "box.deed = Deed(tx.sender)", "fixed when"),
        ("n: U64", "tx.emit('E', value=Untyped(n))", "not be stored"),
        ("value: Doubled", "assert value.n", "__post_init__"),
    ],
)
def test_what_cannot_keep_its_meaning_is_refused_with_its_line(parameter, line, cause, tmp_path):
    (file := tmp_path / "wrong.py").write_text(f"""
class Wrong(PooledApp):
    fixed: Final[U64]
    deep: Map[U64, Map[U64, Deed]] = Map(capacity=7)
    class Box(Guarded):
        deed: Deed
    @action
    def act(self, tx, {parameter}):
        {line}
""")
    exec(compile(file.read_text(), str(file), "exec"), scope := {**globals()})
    with pytest.raises(InvalidInput, match=rf"\.py:\d+: .*{cause}"):
        pooled_compiler.check_without_keys(scope["Wrong"])
