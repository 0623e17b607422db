"""Bit operations, removed keys, long texts, own tokens and `allow_zero`: with a dishonest prover,
and with the other features."""

from collections import Counter
from contextlib import nullcontext
from itertools import product
from random import Random
from typing import Annotated

import pytest
from adversaries.forging import Gadget, deviations
from drivers.shell import told
from merged_methods import compare
from reference_models.two_meanings import HEAD, Compiled, app_of, by_circuit, some_state
from scenarios.page_world import Served

import grail
from grail import SATS, U64, Map, MaxBytes, OwnToken, PooledApp, Token, action
from grail.zk.gadgets.bitwise import apply_bitwise
from grail.zk.gadgets.integers import UInt
from grail.zk.gadgets.signed import SInt
from grail.zk.r1cs import MODULUS

Uri = Annotated[str, MaxBytes(48)]
URI = "https://example.org/a/text/of/over/31/bytes"


@pytest.mark.parametrize("sign", "&|^")
@pytest.mark.parametrize("bias", [0, 4])
def test_every_witness_of_a_bit_operation_has_pythons_result(sign, bias):
    def build(a, b):
        other = SInt.from_biased(b, 3) if bias else UInt.checked(b, 3)
        return [apply_bitwise(sign, UInt.checked(a, 2), other).field]

    def plain(a, b):
        return (eval(f"{a} {sign} {b - bias}") % MODULUS,) if a < 4 and b < 8 else None

    domain = [*product((*range(5), MODULUS - 1), (*range(9), MODULUS - 1))]
    assert deviations(Gadget(build, plain, domain)) == []


@pytest.mark.parametrize(
    "payment", ["pay_out(self.coin, ", "pay_out(grail.SATS, ", "mint(", "burn("]
)
def test_allow_zero_lets_no_prover_pay_a_negative_amount(payment):
    head = f"{HEAD}    @action\n    def go(self, tx, a: U64):\n"
    method = Compiled(f"{head}        tx.{payment}a, allow_zero=True)\n")
    state = some_state(Random(1)) | {"held": 9, "sats": 9, "shares": 9}
    proven = [by_circuit(method, state, {"a": a}) for a in (0, 9, 2**64, MODULUS - 1)]
    assert [each is not None for each in proven] == [True, True, False, False]


@pytest.mark.parametrize(
    "body",
    [
        "tx.mint(a & b, allow_zero=True); tx.burn(a % 2 ^ 1, allow_zero=True)",
        "tx.pay_out(self.coin, a % 3, allow_zero=True)",
        "del self.keys[a % 4]; self.text = text; return self.keys.after(b, 0), len(text)",
        "tx.mint(a % 5, token=self.more, allow_zero=True)",
    ],
)
def test_a_prover_has_no_free_value_in_an_action(body):
    app = app_of(f"""    import typing
    coin: Token
    more: Token = OwnToken()
    text: typing.Annotated[str, MaxBytes(40)] = ""
    keys: Map[U64, U64] = Map(capacity=3, removes=True)
    @action
    def run(self, tx, a: U64, b: U64, text: typing.Annotated[str, MaxBytes(48)]):
        tx.pay_in(self.coin, 2)
        if a % 7 < b % 9:
            {body}
""")
    compare(app, counts := Counter(), searched=4)
    assert counts["witnesses searched"] == 4


class Badges(PooledApp):
    point: Token = OwnToken()
    uris: Map[U64, Uri] = Map(capacity=7)

    @action
    def move(self, tx, old: U64, flags: U64, uri: Uri):
        had = old in self.uris
        del self.uris[old]
        self.uris[(flags ^ 1) & 3] = uri
        tx.pay_in(SATS, 100)
        tx.mint(flags & 12, token=self.point, allow_zero=True)
        return had, flags | 1, uri

    @grail.invariant
    def keys_and_points_follow(self, step) -> bool:
        """The old key has left, the new one has the text, and the flags are paid in points."""
        if step.action != "move":
            return True
        given, kept = step.args, {k: v for k, v in step.before.uris.items() if k != step.args.old}
        return (
            self.uris == kept | {(given.flags ^ 1) & 3: given.uri}
            and step.gets(step.sender, self.point) == given.flags & 12
            and self.holds(SATS) == step.before.holds(SATS) + 100
        )


class Agent(PooledApp):
    badges: Badges
    point: Token

    @action
    def move(self, tx, flags: U64, uri: Uri):
        tx.pay_in(SATS, 100)
        return tx.call(self.badges.move(0, flags, uri))


class Board(PooledApp):
    point: Token
    uri: Uri = ""

    @action
    def pin(self, tx, points: U64, uri: Uri):
        tx.pay_in(self.point, points)
        self.uri = uri


def story(net):
    alice = net.wallet("alice")
    app = alice.deploy(Badges, name="B")
    assert alice.use(app.move(0, 0, URI)).gets == {"sats": -100}
    preview = app.preview(alice, app.move(1, 5, URI))
    receipt = alice.use(preview)
    for each in (preview, receipt):
        assert (each.returned, each.gets["B.point"]) == ((True, 5, URI), 4)
        assert each.wrote == {"uris[1]": None, "uris[0]": URI}
    assert URI in net.trace(receipt).calls[0].returned

    agent = alice.deploy(Agent(badges=app, point=app.state.point), name="AGENT")
    assert alice.use(agent.move(10, URI[1:])).returned == (True, 11, URI[1:])
    assert (agent.state.holds["B.point"], dict(app.state.uris)) == (8, {3: URI[1:]})

    board = alice.deploy(Board(point=app.state.point), name="BOARD")
    with alice.together() as t:
        moved = t.use(app.move(3, 12, URI))
        t.use(board.pin(moved.gets["B.point"], moved.returned[2]))
    assert (board.state.holds["B.point"], board.state.uri) == (12, URI)
    assert (dict(app.state.uris), app.state.point_supply) == ({1: URI}, 24)


def test_in_a_simulation():
    story(grail.simulate())


def test_on_a_chain_in_the_shell_and_in_the_page(monkeypatch):
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        story(net)
        monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
        said = told("app", "use", "B", "move", "1", "4", URI, "-w", "alice")
        assert (said["returned"], said["gets"]["B.point"]) == ([True, 5, URI], 4)
        given = {"old": "1", "flags": "1", "uri": URI}
        found = served.post("apps/B/use/move", wallet="alice", arguments=given)
        assert found["wrote"] == {"uris[1]": None, "uris[0]": URI}
        assert told("app", "show", "B")["state"]["point_supply"] == 28


def test_in_the_audit():
    audit = Badges.audit(progress=False)
    assert audit.passed, str(audit)
    assert "del self.uris[old]" in str(audit)
