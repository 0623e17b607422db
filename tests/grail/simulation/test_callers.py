"""A simulated deploy checks a class that uses other apps, and compiles none of them."""

import pytest
from generators.written_modules import import_source
from sample_apps.private_actions import find_marked_place

import grail
from grail.contract.pipeline import pooled_compiler
from grail.errors import InvalidInput
from grail.simulation import compiling

SOURCE = """
class Counter(PooledApp):
    apps_may_read = True
    count: U64 = 0
    @action
    def add(self, tx, n: U64):
        if n > 5:  # the callee's branch
            self.count += n
class Closed(PooledApp):
    count: U64 = 0
class Adder(grail.Interface):
    @action
    def add(self, tx, n: U64) -> None: ...
class App(PooledApp):
    boss: Owner
    total: U64 = 0
    {members}
    @action
    def run(self, tx, n: U64):
        {body}
"""

USES = {
    "call": ("counter: Counter", "tx.call(self.counter.add(n))"),
    "read": ("counter: Counter", "self.total = self.counter.count + n"),
    "own token": ("coin: Token = grail.OwnToken()", "tx.mint(n, token=self.coin)"),
    "child": ("", "tx.deploy(Counter); self.total = n"),
}


def deploy(members, *lines):
    module = import_source(SOURCE.format(members=members, body="\n        ".join(lines)))
    alice = grail.simulate().wallet("alice")
    fields = (field.split(": ") for field in members.split("; ") if field and "=" not in field)
    callees = {name: alice.deploy(getattr(module, type_)) for name, type_ in fields}
    return module.App, lambda: alice.deploy(module.App, boss=alice, name="APP", **callees)


@pytest.fixture
def _no_compiled_callees(monkeypatch):
    monkeypatch.setattr(
        pooled_compiler, "_compile_callee", lambda *_, **__: pytest.fail("compiled")
    )


@pytest.mark.usefixtures("_no_compiled_callees")
@pytest.mark.parametrize("budget", [compiling.BUDGET, 1], ids=["small", "large"])
@pytest.mark.parametrize(("members", "use"), USES.values(), ids=USES)
def test_a_rule_that_never_rejects_is_found(monkeypatch, budget, members, use):
    monkeypatch.setattr(compiling, "BUDGET", budget)
    monkeypatch.setattr(compiling, "_checked_versions", set())
    app, run = deploy(members, use, "assert tx.sender == tx.sender  # here")
    with pytest.raises(InvalidInput, match=find_marked_place(app)):
        run()
    _, run = deploy(members, use, "assert tx.sender == self.boss")
    assert run().state.total == 0


@pytest.mark.usefixtures("_no_compiled_callees")
@pytest.mark.parametrize(
    ("members", "line"),
    [
        ("counter: Counter", "tx.call(self.counter.add(7))"),
        ("closed: Closed", "self.total = self.closed.count + n"),
    ],
    ids=["an unused parameter", "a read that is not allowed"],
)
def test_a_mistake_of_an_action_is_found(members, line):
    app, run = deploy(members, line)
    with pytest.raises(InvalidInput, match=find_marked_place(app)):
        run()


def test_too_many_circuits_name_the_branch_of_the_callee():
    members = "; ".join(f"{name}: Counter" for name in "abcd")
    app, run = deploy(members, *(f"tx.call(self.{name}.add(n))" for name in "abcd"))
    with pytest.warns(compiling.DeployWarning) as caught:
        run()
    code = app.__annotations__["a"].add.__code__
    for part in "Counter", f"{code.co_filename}:{code.co_firstlineno + 2}", "Interface":
        assert part in str(caught[0].message)
