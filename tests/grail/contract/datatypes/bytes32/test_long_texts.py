"""Texts of a stated size mean the same in a simulation and on a chain."""

import pickle
from contextlib import nullcontext
from typing import Annotated, NamedTuple

import pytest
from drivers.shell import told
from reference_models.two_meanings import app_of
from scenarios.page_world import Served

import grail
from grail import U64, Guarded, Hash, Map, MaxBytes, Owner, PooledApp, action, where
from grail.contract.datatypes.bytes32.halves import split_into_pieces
from grail.contract.datatypes.bytes32.long_texts import make_text_class
from grail.contract.datatypes.values import Text
from grail.contract.language.texts import text_of
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import InvalidInput, Unsatisfied
from grail.zk.circuit import Circuit
from grail.zk.r1cs import MODULUS

Uri = Annotated[str, MaxBytes(93)]
URI = "ipfs://bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi/größe.json"
FIRST = "a constant of more than thirty-one bytes"


class Item(NamedTuple):
    owner: Owner
    uri: Uri


class Gallery(PooledApp):
    base: Uri
    motto: Annotated[str, MaxBytes(40)] = FIRST
    tag: Annotated[str, MaxBytes(4)] = ""
    short: str = ""
    last: Hash = 0
    items: Map[U64, Item] = Map(capacity=7)
    taken: Map[Annotated[str, MaxBytes(48)], U64] = Map(..., capacity=7)

    class Card(Guarded):
        text: Uri

    def uri(self, item: U64):
        return self.items[item].uri

    @action
    def mint(self, tx, item: U64, uri: Uri):
        self.items[item] = Item(tx.sender, where(uri == "", self.base, uri))
        self.last = grail.hash(uri)
        return len(uri), uri == self.base, self.short == uri, tx.open(self.Card(text=uri)).text

    @action
    def rename(self, tx, text: Uri = FIRST):
        self.motto = text
        self.taken[text] += 1
        tx.emit("Renamed", to=self.motto)

    @action
    def copy(self, _tx, card: Card, tag: str):
        self.short, self.tag = card.text, tag
        return FIRST


class Agent(PooledApp):
    gallery: Gallery

    @action
    def mint(self, tx, uri: Uri):
        return tx.call(self.gallery.mint(5, uri))[0], self.gallery.base


def story(net):
    alice = net.wallet("alice")
    app = alice.deploy(Gallery(base=URI, taken={FIRST: 4}), name="ART")
    cards = []
    for item, uri in enumerate((URI, "", "x" * 93, "f" * 64, "y" * 31, "z" * 32)):
        receipt = alice.use(app.mint(item, uri))
        assert receipt.returned == (len(uri), uri == URI, uri == "", uri)
        assert (app.uri(item), app.state.last) == (uri or URI, grail.hash(uri))
        cards += receipt.opened
    assert (app.state.base, app.state.motto, cards[0].text) == (URI, FIRST, URI)
    receipt = alice.use(app.rename())
    assert (receipt.events[0].to, dict(app.state.taken)) == (FIRST, {FIRST: 5})
    assert net.trace(receipt).calls[0].arguments == {"text": repr(FIRST)}
    assert alice.use(app.copy(cards[4], "äö")).returned == FIRST
    assert (app.state.short, app.state.tag) == ("y" * 31, "äö")
    for call in (app.rename("x" * 41), app.copy(cards[5], ""), app.copy(cards[4], "äöu")):
        with pytest.raises(Unsatisfied, match="the text has more than"):
            alice.use(call)
    with pytest.raises(InvalidInput, match="94 bytes"):
        alice.use(app.mint(0, "x" * 94))
    agent = alice.deploy(Agent(gallery=app), name="AGENT")
    assert alice.use(agent.mint(URI)).returned == (len(URI), URI)
    assert app.state.items[5].uri == URI


def test_in_a_simulation_and_its_replay():
    story(sim := grail.simulate())
    assert pickle.loads(pickle.dumps(sim)).app("ART").state.base == URI
    with grail.local(1, 1, proofs=False, automine=True) as net:
        sim.replay(net)


def test_on_a_chain_in_the_shell_and_in_the_page(monkeypatch):
    with grail.local(1, 1, proofs=False, automine=True) as net, Served(net) as served:
        story(net)
        monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
        assert told("app", "use", "ART", "mint", "1", URI, "-w", "alice")["returned"][3] == URI
        assert told("app", "show", "ART")["state"]["taken"] == {FIRST: 5}
        call = {"wallet": "alice", "arguments": {"text": FIRST[1:]}}
        assert served.post("apps/ART/use/rename", **call)["wrote"] == {f"taken[{FIRST[1:]}]": "1"}


class Notes(PooledApp):
    text: Annotated[str, MaxBytes(40)] = ""
    seen: Map[Annotated[str, MaxBytes(40)], U64] = Map(capacity=7)
    count: U64 = 0

    @action
    def note(self, _tx, text: Uri, flags: U64):
        for bit in (1, 2, 4):
            if flags & bit:
                self.count += bit
        if flags & 8:
            self.text = text
            self.seen[text] += 1


def test_a_side_that_is_not_taken_does_not_refuse_a_longer_text():
    alice = (sim := grail.simulate()).wallet("alice")
    app = alice.deploy(Notes)
    for text, flags in ((URI, 5), (FIRST, 9), (URI, 2)):
        alice.use(app.note(text, flags))
    assert (app.state.text, dict(app.state.seen)) == (FIRST, {FIRST: 1})
    assert len(describe(Notes).get_method("note").paths) == 1
    with grail.local(1, 1, proofs=False, automine=True) as net:
        sim.replay(net)


def test_the_audit_sees_whole_texts():
    class Board(PooledApp):
        text: Uri = ""

        @action
        def write(self, tx, text: Uri):
            self.text = FIRST if text == "gold" else text
            tx.emit("Wrote", text=text)

        @grail.invariant
        def is_not_first(self, _step) -> bool:
            """The board never shows the constant."""
            return self.text != FIRST

    assert "never shows" in Board.audit(progress=False).broken


def test_a_prover_has_one_form_of_a_text_and_none_of_a_longer_one():
    circuit = Circuit()
    text, short = (
        make_text_class(40).argument("text", circuit.private),
        Text(circuit.private("short")),
    )
    (text == short).yes.assert_true("differs")
    text.compute_hash_input()
    native = grail.native.Circuit(circuit.r1cs().serialize(), circuit.program())
    number = int.from_bytes(b"x" * 20)
    top, high, low = split_into_pieces(number, 3)
    assert native.run([top, high, low, number])[1] is None
    assert circuit.free_signals([top, high, low, number]) == ()
    for pieces in ([0, high - 1, low + (1 << 128)], [0, high + 1, (low - (1 << 128)) % MODULUS]):
        assert native.run([*pieces, number])[1] is not None

    circuit = Circuit()
    _ = make_text_class(40).argument("text", circuit.private).pieces
    native = grail.native.Circuit(circuit.r1cs().serialize(), circuit.program())
    assert [native.run([top, 0, 0])[1] is None for top in (2**64 - 1, 2**64)] == [True, False]


def test_no_short_text_has_the_hash_of_a_long_one():
    """A text of 31 bytes stands for itself, and one Poseidon hash in 48 is that small."""
    for i in range(200):
        stands_for = make_text_class(93).assigned(f"{'x' * 40}{i}").compute_hash_input().value
        assert make_text_class(93).constant(stands_for).compute_hash_input().value != stands_for


@pytest.mark.parametrize("raw", [b"\xff", b"a\0b", b"x" * 41])
def test_a_number_that_is_no_text_cannot_pass_for_one(raw):
    assert len(text_of(int.from_bytes(raw), 40)) > 40


@pytest.mark.parametrize("type_", ["str, MaxBytes(0)", "str, MaxBytes(257)", "U64, MaxBytes(9)"])
def test_a_wrong_size_is_refused(type_):
    with pytest.raises(InvalidInput, match="MaxBytes"):
        describe(app_of(f"    import typing\n    a: typing.Annotated[{type_}]\n"))
