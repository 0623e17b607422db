"""A `Bytes32` keeps all 256 bits wherever an app can have one."""

# ruff: noqa: RUF012 -- a list field has its first values in the class

import hashlib
import json
from random import Random
from typing import Annotated, NamedTuple

import pytest
from reference_models.two_meanings import Compiled, app_of

import grail
from grail import U64, Bytes32, Guarded, Length, Map, PooledApp, Set, action, where
from grail.auditing.random_steps import StepGenerator
from grail.contract.audit.circuits import Circuits
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepRejected
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied
from grail.web.hints import rewrite_hint_for_api

A, B, ZERO = bytes(range(255, 223, -1)), b"\xff" * 32, bytes(32)
NEAR_A = [bytes([A[0] ^ 0x80]) + A[1:], A[:-1] + bytes([A[-1] ^ 1])]


class Entry(NamedTuple):
    count: U64
    word: Bytes32
    last: U64


class Shelf(PooledApp):
    first: Bytes32
    words: list[Bytes32] = [ZERO, B]
    entries: Map[tuple[Bytes32, U64], Entry] = Map(capacity=7)
    known: Set[Bytes32] = Set(..., capacity=7)

    class Box(Guarded):
        word: Bytes32
        n: U64

    def has(self, word: Bytes32):
        return word in self.known

    def hashed(self, word: Bytes32):
        return grail.hash(word, 1)

    @action
    def put(self, tx, key: Bytes32, word: Bytes32):
        old = self.entries[key, 5]
        self.entries[key, 5] = Entry(old.count + 1, word, 9)
        tx.emit("Put", old=old.word, fixed=B)
        tx.open(self.Box(word=word, n=3))

    @action
    def swap(self, tx, box: Box, at: U64, pair: Annotated[list[Bytes32], Length(2)]):
        tx.require(box.word != pair[0], "the same word")
        box.word, self.words[at] = self.words[at], box.word
        self.first = where(self.first == pair[1], ZERO, pair[1])


def story(net):
    alice = net.wallet("alice")
    shelf = alice.deploy(Shelf(first=A, known=[A, B.hex()]))
    net.mine()
    assert (shelf.state.first, shelf.state.words, {*shelf.state.known}) == (A, [ZERO, B], {A, B})
    assert [shelf.has(each) for each in (A, *NEAR_A)] == [True, False, False]
    assert shelf.hashed(A) == grail.hash(A, 1) != grail.hash(NEAR_A[0], 1)
    for key, word, old in [(A, B, ZERO), (NEAR_A[0], A, ZERO), (f"0x{A.hex()}", A, B)]:
        receipt = alice.use(shelf.preview(alice, shelf.put(key, word)))
        assert receipt.events[0].values == {"old": old, "fixed": B}
    net.mine()
    assert dict(shelf.state.entries) == {(A, 5): (2, A, 9), (NEAR_A[0], 5): (1, A, 9)}
    assert [box.word for box in shelf.positions] == [B, A, A]
    with pytest.raises(Unsatisfied, match="the same word"):
        alice.use(shelf.swap(2, 0, [A, B]))
    for near in NEAR_A:
        receipt = alice.use(shelf.swap(2, 1, [near, near]))
        assert shelf.state.first == near
    assert (shelf.state.words, shelf.positions[1].word) == ([ZERO, B], A)
    assert {*shelf.positions[0].fields} == {"serial", "word", "n"}
    trace = str(net.trace(receipt))
    assert net.trace(receipt).calls[0].fields["first"] == (NEAR_A[0].hex(), NEAR_A[1].hex())
    assert "_high" not in trace
    shown = [shelf.state.as_dict(), *(each.as_dict() for each in shelf.history())]
    assert json.loads(json.dumps(shown))[0]["words"] == [ZERO.hex(), B.hex()]
    assert NEAR_A[1].hex() in str(shelf.state)
    return shelf


def test_all_bits_count_in_a_simulation():
    story(grail.simulate())


def test_all_bits_count_in_circuits():
    with grail.local(1, 1, proofs=False) as net:
        story(net)


@pytest.mark.nightly
def test_all_bits_count_with_real_proofs_and_a_simulation_replays():
    story(simulated := grail.simulate())
    with grail.local(1, 1, automine=True) as net:
        assert len(simulated.replay(net).receipts) == 5


def test_the_audit_and_the_circuits_agree_on_random_steps():
    chain = AuditChain(Shelf)
    players, steps = StepGenerator(chain, Random(1)), []
    deed = players.choose_deployment()
    steps.append((deed, chain.execute(deed, None)))
    for name in ("put", "put", *["swap"] * 12):
        deed = players.choose_call(name, steps[-1][1].state)
        try:
            steps.append((deed, chain.execute(deed, steps[-1][1].state)))
        except StepRejected:
            continue
    assert steps[-1][0].action == "swap"
    assert Circuits(chain).find_mismatch(steps) == ""


@pytest.mark.parametrize("wrong", [A[:31], A + b"\0", A.hex()[1:], "z" + A.hex()[1:], 7, None])
def test_another_argument_is_refused_and_not_repeated(wrong):
    alice = grail.simulate().wallet("alice")
    shelf = alice.deploy(Shelf(first=A, known=[A]))
    with pytest.raises(InvalidInput, match="put: word: ") as refusal:
        alice.use(shelf.put(A, wrong))
    assert A.hex()[2:12] not in str(refusal.value)


def source_of(line):
    return f"    w: Bytes32 = bytes(32)\n    @action\n    def go(self, tx, a: Bytes32):\n        {line}\n"


@pytest.mark.parametrize(
    "line",
    [
        "self.w = b'short'",
        "self.w = 0",
        "tx.require(a == grail.hash(1))",
        "self.w = a + a",
        "self.w = a[:16]",
        "self.w = grail.sha256(a, 5)",
        "self.w = grail.sha256(a, 'text')",
        "self.w = grail.sha256(*[a] * 17)",
        "return a",
    ],
)
@pytest.mark.usefixtures("unchecked_deploys")
def test_a_misuse_is_refused_with_its_line_in_both_ways(line):
    with pytest.raises(InvalidInput, match=r"written\d+\.py:[35]: "):
        Compiled(source_of(line))
    alice = grail.simulate().wallet("alice")
    with pytest.raises(InvalidInput, match=r"written\d+\.py:[35]: "):
        alice.use(alice.deploy(app_of(source_of(line))).go(A))


def test_an_unused_parameter_is_named():
    with pytest.raises(InvalidInput, match=r"does not use a\b(?!#)"):
        describe(app_of(source_of("self.w = bytes(32)")))


def test_Z1_a_prover_cannot_give_a_half_beyond_128_bits():
    [(way, _, _)] = Compiled(source_of("tx.require(a != self.w)")).paths
    for half in ("a#high", "a#low"):
        assert way.run({}, {half: 2**128 - 1}, ())[1] is None
        assert way.run({}, {half: 2**128}, ())[1] is not None


@pytest.mark.parametrize(
    "constant", ["bytes(32)", "b'\\0' * 32", "bytes.fromhex('00' * 32)", "Bytes32(bytes(32))"]
)
def test_a_method_may_write_a_constant(constant):
    [(way, _, _)] = Compiled(source_of(f"tx.require({constant} == a)")).paths
    assert [way.run({}, {"a": n}, ())[1] is None for n in (0, 1, 1 << 255)] == [True, False, False]


def test_sha256_joins_its_parts_outside_an_app_and_in_a_simulation():
    expected = hashlib.sha256(b"tag" + A + hashlib.sha256(A).digest()).digest()
    assert grail.sha256(b"tag", Bytes32(A), grail.sha256(A)) == expected
    alice = grail.simulate().wallet("alice")
    app = alice.deploy(app_of(source_of("self.w = grail.sha256(b'tag', a, grail.sha256(a))")))
    alice.use(app.go(A))
    assert app.state.w == expected


def test_a_form_keeps_the_advice_about_a_wrong_item_apart_from_that_about_a_header():
    alice = grail.simulate().wallet("alice")
    shelf = alice.deploy(Shelf(first=A, known=[A]))
    alice.use(shelf.put(A, B))
    with pytest.raises(InvalidInput) as refusal:
        alice.use(shelf.swap(1, 0, ["wrong", B]))
    assert "give 64" in rewrite_hint_for_api(refusal.value.hint)
