"""Each type works in each position, or is rejected at the deploy.

A cell's app has the type in one position only. In the other direction, the value travels as
scalars, so two mistakes cannot cancel out.
"""

from pathlib import Path
from typing import NamedTuple

import pytest
from generators.written_modules import import_source

import grail
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput

APP = """
class Tier(Enum):
    BASIC = 0
    GOLD = 5

class Right(Flag):
    BID = 1
    CLOSE = 4

class Named(NamedTuple):
    who: Owner
    n: I64

@dataclass(frozen=True)
class Frozen:
    who: Owner
    n: I64

@dataclass
class Mutable:
    who: Owner
    n: I64

@dataclass(frozen=True)
class Nested:
    inner: Named
    tier: Tier

class Wrap(NamedTuple):
    x: {annotation}
    n: U64

class App(PooledApp):
    {members}

    @action
    def go(self, tx, {parameters}):
        {body}
"""


class ValueType(NamedTuple):
    """Source code for a type. `join` builds a value from its `scalars`, and `split` undoes that."""

    annotation: str
    scalars: str
    join: str
    split: str
    samples: tuple[str, ...]


def scalar(annotation, *samples):
    return ValueType(annotation, f"a: {annotation}", "a", "v", samples)


def pair(annotation, join, split="v.who, v.n"):
    return ValueType(annotation, "a: Owner, b: I64", join, split, ("bob, -7",))


TYPES = {
    "U64": scalar("U64", "2**64 - 1"),
    "I64": scalar("I64", "-60"),
    "bool": scalar("bool", "True", "False"),
    "Owner": scalar("Owner", "bob"),
    "Token": scalar("Token", "gold"),
    "str": scalar("str", "'a: b, é'"),
    "enum": scalar("Tier", "Tier.GOLD"),
    "Flag": scalar("Right", "Right.BID | Right.CLOSE"),
    "optional": scalar("U64 | None", "0", "None"),
    "tuple": pair("tuple[Owner, I64]", "(a, b)", "v[0], v[1]"),
    "NamedTuple": pair("Named", "Named(a, b)"),
    "frozen": pair("Frozen", "Frozen(a, b)"),
    "mutable": pair("Mutable", "Mutable(a, b)"),
    "nested": ValueType(
        "Nested",
        "a: Owner, b: I64, c: Tier",
        "Nested(Named(a, b), c)",
        "v.inner.who, v.inner.n, v.tier",
        ("bob, -7, Tier.GOLD",),
    ),
    "list": ValueType(
        "Annotated[list[U64], Length(2)]", "a: U64, b: U64", "[a, b]", "v[0], v[1]", ("3, 4",)
    ),
}

# The members of the class, the action's parameters, and the statement that reads the value `v`.
INPUTS = {
    "field": ("x: {field}", "", "v = self.x"),
    "field-item": ("xs: list[{annotation}] = [...] * 1", "", "v = self.xs[0]"),
    "part": ("w: Wrap", "", "v = self.w.x"),
    "param": ("", "v: {annotation}", "pass"),
    "arg-item": ("", "vs: Annotated[list[{annotation}], Length(1)]", "[v] = vs"),
    "signed": ("signer: PublicKey", "m: Signed[Wrap]", "m.require_signed(self.signer); v = m.x"),
}
# The members of the class, and the statement that writes the value.
OUTPUTS = {
    "coin": (
        "class Box(Guarded): owner: Owner; x: {field}",
        "tx.open(self.Box(owner=tx.sender, x={join}))",
    ),
    "key": ("m: Map[{annotation}, U64] = Map(capacity=7)", "self.m[{join}] = 9"),
    "value": ("m: Map[U64, {annotation}] = Map(capacity=7)", "self.m[1] = {join}"),
    "result": ("", "return {join}"),
    "event": ("", "tx.emit('Seen', x={join})"),
}
REJECTED = [
    *(("mutable", position) for position in ("key", "part", "signed")),
    *(
        ("list", position)
        for position in ("key", "part", "signed", "arg-item", "field-item", "value")
    ),
]
CELLS = [
    (name, position)
    for name in TYPES
    for position in (*INPUTS, *OUTPUTS)
    if (name, position) not in REJECTED
]


def read_released_ids():
    _, *lines = Path(__file__).with_name("type_matrix_ids.txt").read_text().splitlines()
    return {(name, position): app_id for name, position, app_id in map(str.split, lines)}


RELEASED_IDS = read_released_ids()
CELLS_IN_CI = {("tuple", "param"), ("tuple", "value"), ("list", "event"), ("nested", "signed")}


def import_cell(name, position):
    type_ = TYPES[name]
    if position in INPUTS:
        members, parameters, statement = INPUTS[position]
        body = f"{statement}; return {type_.split}, 1"
    else:
        members, body = OUTPUTS[position]
        parameters = type_.scalars
    field = "list[U64] = [...] * 2" if name == "list" else type_.annotation
    template = APP.format(
        annotation=type_.annotation, members=members, parameters=parameters, body=body
    )
    return import_source(template.format(field=field, **type_._asdict()))


def pass_input(alice, module, position, value):
    """Give a value to a new app, and return the scalars that its method sees."""
    wrapped = module.Wrap(value, 9)
    fields = {"field": {"x": value}, "field-item": {"xs": [value]}, "part": {"w": wrapped}}.get(
        position, {}
    )
    if position == "signed":
        fields = {"signer": alice.public_key(module.App)}
    app = alice.deploy(module.App(**fields))
    assert {name: getattr(app.state, name) for name in fields} == fields
    arguments = {"param": [value], "arg-item": [[value]]}.get(position, [])
    if position == "signed":
        arguments = [alice.sign(app, wrapped)]
    return alice.use(app.go(*arguments)).returned[:-1]


def read_output(alice, module, position, scalars):
    """Let a new app build a value, and return it as a user sees it."""
    app = alice.deploy(module.App())
    receipt = alice.use(app.go(*scalars))
    match position:
        case "coin":
            return app.positions[0].x
        case "key":
            [key] = app.state.m
            assert app.state.m[key] == 9
            return key
        case "value":
            return app.state.m[1]
        case "event":
            return receipt.events[0].x
    return receipt.returned


def create_users(net):
    alice = net.wallet("alice")
    return {"alice": alice, "bob": net.wallet("bob"), "gold": alice.issue(1_000, "GOLD").token}


def check_cell(users, module, name, position):
    scope = vars(module) | users
    for sample in TYPES[name].samples:
        scalars = eval(f"({sample},)", scope)
        value = eval(TYPES[name].join, scope, dict(zip("abc", scalars, strict=False)))
        if position in INPUTS:
            assert pass_input(users["alice"], module, position, value) == scalars
            continue
        if name == "list" and position in {"result", "event"}:
            value = tuple(value)
        assert read_output(users["alice"], module, position, scalars) == value


@pytest.mark.parametrize(("name", "position"), CELLS)
def test_a_value_survives_a_simulation(name, position):
    check_cell(create_users(grail.simulate()), import_cell(name, position), name, position)


@pytest.mark.parametrize(("name", "position"), REJECTED)
def test_a_mutable_value_is_rejected_where_a_change_would_be_lost(name, position):
    with pytest.raises(InvalidInput, match=f"(?i){name}"):
        describe(import_cell(name, position).App)


@pytest.fixture(scope="module")
def users_on_chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield create_users(net)


@pytest.mark.parametrize(
    ("name", "position"),
    [
        pytest.param(*cell, marks=() if cell in CELLS_IN_CI else pytest.mark.nightly)
        for cell in CELLS
    ],
)
def test_a_value_survives_a_network_and_its_app_keeps_its_id(users_on_chain, name, position):
    module = import_cell(name, position)
    check_cell(users_on_chain, module, name, position)
    if released_id := RELEASED_IDS.get((name, position)):
        assert describe(module.App).compiled.vk.hex()[:16] == released_id
