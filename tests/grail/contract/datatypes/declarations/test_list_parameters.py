"""Lists as parameters mean what Python says, in circuits and in a simulation."""

# ruff: noqa: ARG002 -- every action takes `tx`

import inspect
from random import Random
from typing import Annotated

import pytest
from reference_models.two_meanings import app_of

import grail
from grail import I64, U64, Hash, Length, Owner, PooledApp, Token, action, where
from grail.commands.app_arguments import parse_method_arguments as from_shell
from grail.contract.compiled import app_bytes
from grail.contract.compiled.execution_paths import ExecutionPath
from grail.contract.datatypes.abi.parsing import parse_parameter_type
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied
from grail.page.api.arguments import describe_parameters as on_page
from grail.page.api.arguments import parse_json_arguments as from_page
from grail.page.app_forms import _render_parameter_field


class Lists(PooledApp):
    token: Token
    root: Hash
    count: U64 = 0

    def start(self, tx, first: Annotated[list[U64], Length(2)]):
        self.count = sum(first)

    @action
    def send(self, tx, payments: Annotated[list[tuple[Owner, U64]], Length(0, 2)]):
        total = sum(amount for _, amount in payments)
        tx.pay_in(self.token, total)
        for to, amount in payments:
            tx.pay_out(self.token, amount, to=to)
        self.count += len(payments)
        return total

    def has(self, node: Hash, path: Annotated[list[tuple[Hash, bool]], Length(2)]):
        for other, is_left in path:
            node = grail.hash(where(is_left, other, node), where(is_left, node, other))
        return node == self.root

    def mixed(self, a: Annotated[list[I64], Length(1, 3)], b: Annotated[list[bool], Length(0, 1)]):
        return mixed(a, b)

    def last(self, owners: list[Owner]):
        return owners[-1]


def mixed(a, b):
    a.append(7)
    return min(a[:2]) * len(a) + sum(a[::-2]) + (1_000 if all(b) else 0)


LEAVES = [grail.hash(n) for n in range(4)]
NODES = [grail.hash(*LEAVES[:2]), grail.hash(*LEAVES[2:])]


def deployed(net):
    alice, _ = net.wallet("alice"), net.wallet("bob")
    gold = alice.issue(10**6, "GOLD").token
    return alice.deploy(Lists(token=gold, root=grail.hash(*NODES), first=[3, 4]), name="L")


@pytest.fixture(scope="module")
def real():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        deployed(net)
        yield net


@pytest.fixture(params=["circuits", "simulation"])
def net(request, real):
    if request.param == "simulation":
        deployed(sim := grail.simulate())
        yield sim
    else:
        with real.undo():
            yield real


def test_an_action_pays_each_item_and_counts_no_others(net):
    app, alice, bob = net.app("L"), net.wallet("alice"), net.wallet("bob")
    for amounts in ([], [5], [20, 300]):
        receipt = alice.use(app.send([(bob, n) for n in amounts]))
        assert receipt.returned == sum(amounts)
    assert (bob.balance().units("GOLD"), app.state.count) == (325, 7 + 3)
    assert "[(bob, 20), (bob, 300)]" in str(net.trace(receipt))


def test_random_lists_give_what_python_gives(net):
    random, app = Random(1), net.app("L")
    for _ in range(30):
        a = [random.randint(-9, 9) for _ in range(random.randint(1, 3))]
        b = [random.random() < 0.5 for _ in range(random.randint(0, 1))]
        assert app.mixed(a, b) == mixed([*a], b)
    assert app.last([net.wallet("alice"), net.wallet("bob")]) == net.wallet("bob")


def test_a_merkle_path_holds_only_for_its_leaf_and_its_sides(net):
    has, path = net.app("L").has, [(LEAVES[3], False), (NODES[0], True)]
    assert has(LEAVES[2], path)
    assert not has(LEAVES[1], path)
    assert not has(LEAVES[2], [(other, not side) for other, side in path])


@pytest.mark.parametrize(
    "given", [[("bob", 1)] * 3, [("bob", -1)], [("bob",)], [("bob", 1.5)], {("bob", 1)}, "bob", 5]
)
def test_a_wrong_list_is_refused_with_its_parameter(given):
    app = deployed(sim := grail.simulate())
    with pytest.raises(InvalidInput, match="send: payments: "):
        sim.wallet("alice").use(app.send(given))


def test_once_tells_lists_apart(net):
    app, alice, bob = net.app("L"), net.wallet("alice"), net.wallet("bob")
    for _ in range(2):
        alice.use(app.send([(bob, 1)]), once="wages")
    with pytest.raises(InvalidInput):
        alice.use(app.send([(bob, 2)]), once="wages")
    assert bob.balance().units("GOLD") == 1


def test_a_shell_a_form_and_a_file_give_the_same_list(real, tmp_path):
    app, bob = real.app("L").inner, real.wallet("bob")
    method, file = app.description.get_method("send"), tmp_path / "wages.csv"
    file.write_text("address;amount\nbob;5\nbob;7\n")
    forms = [
        from_shell(method, ["payments=bob:5, bob:7"])[1],
        from_shell(method, [f"payments=@{file}"])[1],
        from_page(app, method, {"payments": "bob:5,bob:7"}),
        from_page(app, method, {"payments": [["bob", "5"], ["bob", 7]]}),
    ]
    wanted = app.reader.read(method, [[(bob, 5), (bob, 7)]], {})
    assert [app.reader.read(method, (), each) for each in forms] == [wanted] * 4
    with pytest.raises(InvalidInput):  # a page reads no files
        app.reader.read(method, (), from_page(app, method, {"payments": f"@{file}"}))
    assert "wallet or address: number" in str(_render_parameter_field(*on_page(app, method), ()))
    assert "0 to 2 items" in str(inspect.signature(real.app("L").send))


def test_a_prover_cannot_choose_another_length_or_an_item_out_of_range():
    described = describe(Lists)
    methods = app_bytes.parse(app_bytes.serialize(described), described.compiled.bundle).methods
    ways = [way for way in methods["send"].paths if isinstance(way, ExecutionPath)]
    for length, way in enumerate(ways):
        for claimed in range(4):
            _, failed = way.run({}, {"len(payments)": claimed}, ())
            assert (failed in way.branch_constraints) == (claimed != length)
    assert methods["send"].follow({}, {"len(payments)": 1, "payments[0][1]": 2**64 - 1})
    for wrong in ({"len(payments)": 3}, {"len(payments)": 1, "payments[0][1]": 2**64}):
        with pytest.raises(Unsatisfied):
            methods["send"].follow({}, wrong)
    assert methods["has"].follow({}, {"len(path)": 2, "path[0][1]": 1})
    with pytest.raises(Unsatisfied):  # a side of 2 would mix the two hashes
        methods["has"].follow({}, {"len(path)": 2, "path[0][1]": 2})


def test_a_simulation_with_lists_replays():
    app = deployed(sim := grail.simulate())
    sim.wallet("alice").use(app.send([(sim.wallet("bob"), 5), (sim.wallet("alice"), 6)]))
    with grail.local(1, 1, proofs=False) as net:
        sim.replay(net)
        assert net.wallet("bob").balance().units("GOLD") == 5


class Tally(PooledApp):
    total: U64 = 0

    @action
    def add(self, tx, votes: Annotated[list[tuple[U64, bool]], Length(1, 3)]):
        self.total = sum(where(counts, n, 0) for n, counts in votes[:2])

    @grail.invariant
    def all_votes_count(self, step):
        """The total has all votes."""
        return step.action != "add" or self.total == sum(n * yes for n, yes in step.args.votes)


def test_the_audit_finds_a_fault_that_only_the_longest_list_shows():
    audit = Tally.audit(progress=False)
    assert "all votes" in audit.broken
    assert audit.counterexample[-1].count("), (") == 2
    assert not audit.doubt  # the circuits confirm the story


@pytest.mark.parametrize(
    ("parameters", "body", "facts"),
    [
        ("a: list[float]", "a[0]", "parameter a"),
        ("a: list", "a[0]", "parameter a"),
        ("a: list[list[U64]]", "a[0][0]", "parameter a"),
        ("a: list[tuple[U64, ...]]", "a[0][0]", "parameter a"),
        ("a: Annotated[list[U64], Length(65)]", "a[0]", "64"),
        ("a: Annotated[list[U64], Length(3, 2)]", "a[0]", "parameter a"),
        ("a: Annotated[list[U64], Length(0, 16)]", "sum(a)", "17"),
        ("a: list[U64], b: list[U64], c: list[U64]", "sum(a + b + c)", "512"),
        ("a: list[U64]", "a[1]", r"len\(a\) is 1"),
        ("a: list[U64] = 0", "sum(a)", "default"),
    ],
)
def test_a_list_that_cannot_work_is_refused(parameters, body, facts):
    source = (
        "    from typing import Annotated\n    from grail import Length\n    n: U64 = 0\n"
        f"    @action\n    def run(self, tx, {parameters}):\n        self.n = {body}\n"
    )
    with pytest.raises(InvalidInput, match=facts):
        describe(app_of(source))


@pytest.mark.parametrize("text", ["1,000", "5,2,050", "1,500, 2,500", "-1,000,000"])
def test_a_number_with_commas_is_not_read_as_several_items(text):
    with pytest.raises(InvalidInput):
        parse_parameter_type("list[Number][1..8]").from_text(text)


@pytest.mark.parametrize("text", ["100,200", "1, 500, 0", "1000,0,2000", "5,0"])
def test_commas_separate_plain_numbers(text):
    assert [*map(int, parse_parameter_type("list[Number][1..8]").from_text(text))] == [
        *map(int, text.split(","))
    ]
