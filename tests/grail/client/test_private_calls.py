"""A private call hides its caller or warns, and its private arguments stay out of all output."""

import logging
import pickle
import traceback
from dataclasses import dataclass
from functools import partial
from typing import Annotated

import pytest
from scenarios.page_world import Served
from scenarios.risks import rejected, send_despite_risk

import grail
from grail import SATS, U64, Hash, Note, Private, Set, action
from grail.commands.map_arguments import parse_arguments_with_notes
from grail.errors import GrailError, InvalidInput, Unsatisfied

SECRET = 918_273_645_546
NOTE = Note(3**150)
SIBLING = grail.hash(1)
ROOT = grail.hash(grail.hash(NOTE), SIBLING)


class Vouchers(grail.PooledApp):
    root: Hash
    spent: Set[Hash] = Set(capacity=3)

    def start(self, tx):
        tx.pay_in(SATS, 200_000)

    def _redeem(self, tx, note, sibling, sats):
        assert grail.hash(grail.hash(note), sibling) == self.root
        self.spent.add(grail.hash(note, "spent"))
        tx.pay_out(SATS, sats, allow_zero=True)

    @action
    def withdraw(self, tx, note: Note, sibling: Hash, sats: U64):
        self._redeem(tx, note, sibling, sats)


class PrivateVouchers(Vouchers):
    @action
    def withdraw(self, tx, note: Note, sibling: Private[Hash], sats: U64):
        self._redeem(tx, note, sibling, sats)


class Gifts(grail.PooledApp):
    @action
    def give(self, tx, to: grail.Owner):
        tx.pay_in(SATS, 5_000)
        tx.pay_out(SATS, 5_000, to=to)


TwoHashes = Annotated[list[Hash], grail.Length(2)]


class Commitments(grail.PooledApp):
    last: Hash = 0
    fees: grail.Map[U64, U64] = grail.Map(capacity=1)
    paid: grail.Map[Hash, U64] = grail.Map(capacity=3)

    @action
    def set_fee(self, _tx, kind: U64, fee: U64):
        self.fees[kind] = fee

    @action
    def commit(self, _tx, name: Hash, salt: Note):
        assert grail.hash(name, salt) not in self.paid
        self.paid[grail.hash(name, salt)] = 1

    @action
    def commit_for_a_fee(self, _tx, kind: U64, salt: Note):
        self.paid[grail.hash(salt)] = self.fees[kind]

    @action
    def commit_list(self, _tx, names: Private[TwoHashes]):
        self.last = grail.hash(*names)


class Posts(grail.PooledApp):
    root: Hash
    count: U64 = 0

    @action
    def post(self, _tx, path: Private[TwoHashes]):
        assert grail.hash(*path) == self.root
        self.count += 1


class Members(grail.PooledApp):
    root: Hash
    count: U64 = 0
    spent: grail.Set[Hash] = grail.Set(capacity=3)

    @action
    def count_member(self, _tx, note: Note, sibling: Private[Hash]):
        is_member = grail.reveal(grail.hash(grail.hash(note), sibling) == self.root)
        self.count += 1 if is_member else 0
        self.spent.add(grail.hash(note, "counted"))

    @action
    def enter(self, _tx, key: Private[grail.U128], salt: Note, tag: Hash):
        assert grail.hash(key) == self.root
        self.spent.add(grail.hash(key, salt, tag))


@dataclass
class Pair:
    low: U64
    high: U64


class Gate(grail.PooledApp):
    calls: U64 = 0
    scores: grail.Map[U64, U64] = grail.Map(capacity=3)

    def start(self, tx, pin: Private[U64]):
        assert pin > 0
        tx.pay_in(SATS, 100_000)

    @action
    def enter(self, tx, n: Private[U64], case: U64):
        copy = n
        if case == 1:
            assert copy < 10, f"{copy} is too large"
        if case == 2:
            assert self.calls - n > 0
        if case == 3:
            assert self.scores[n] > 0
        if case == 4:
            assert n // self.calls > 0
        if case == 5 and n > 10:
            raise ValueError(f"got {n}")
        self.calls += 1
        tx.pay_out(SATS, 5_000)

    @action
    def show(self, _tx, pair: Private[Pair], items: Private[Annotated[list[U64], grail.Length(2)]]):
        assert pair.high == items[0] * items[1]

    @action
    def branch(self, _tx, age: U64):
        assert age < 18 or age > 65


@pytest.fixture(scope="module")
def shared_chain():
    with grail.local(1, 1, proofs=False, automine=True) as chain:
        yield chain


@pytest.fixture
def chain(shared_chain):
    with shared_chain.undo():
        yield shared_chain


@pytest.fixture(params=["simulation", "chain", "chain without the class"])
def launch(request):
    """A function that deploys a class, and returns the network and the app."""
    net = grail.simulate() if request.param == "simulation" else request.getfixturevalue("chain")

    def deploy(app_class, **arguments):
        app = net.wallet("alice").deploy(app_class, **arguments)
        if "without" in request.param:
            app = net.app(app.contract)
            assert app.inner.description.python is None
        return net, app

    return deploy


def shows_secret(data):
    raw = data if isinstance(data, bytes) else data.encode()
    forms = [format(SECRET, spec).encode() for spec in ("", ",", "_", "x")]
    forms += [SECRET.to_bytes(5, order) for order in ("big", "little")]
    return any(form in raw or form.hex().encode() in raw for form in forms)


# ---- the caller


@pytest.mark.parametrize(
    ("app_class", "sats", "sender"),
    [(Vouchers, 50_000, "bob"), (PrivateVouchers, 50_000, None), (PrivateVouchers, 0, "bob")],
)
def test_a_merkle_proof_hides_its_caller_or_needs_a_preview(launch, app_class, sats, sender):
    net, app = launch(app_class, root=ROOT)
    bob, call = net.wallet("bob"), app.withdraw(NOTE, SIBLING, sats)
    if sender:
        send_despite_risk(bob, app, call)
    else:
        bob.use(call)
    assert app.history()[-1].sender == sender


def test_a_private_step_beside_one_that_needs_a_coin_needs_the_blocks_preview(launch):
    net, app = launch(PrivateVouchers, root=ROOT)
    gifts, bob = net.wallet("alice").deploy(Gifts), net.wallet("bob")
    with net.undo(), bob.together() as block:  # the withdrawal pays for the gift
        block.use(app.withdraw(NOTE, SIBLING, 50_000))
        block.use(gifts.give(net.wallet("alice")))
    block = bob.together()
    block.use(app.withdraw(NOTE, SIBLING, 0))
    block.use(gifts.give(net.wallet("alice")))
    with rejected(match="shares its transaction"):
        block.send()
    with pytest.warns(grail.PrivacyWarning):
        block.preview()
    with pytest.warns(grail.PrivacyWarning):
        block.send()
    assert len(app.history()) == 2


def test_an_anonymous_call_warns_of_an_address_that_the_chain_has_seen(launch):
    net, app = launch(PrivateVouchers, root=ROOT)
    alice, bob = net.wallet("alice"), net.wallet("bob")
    gold = alice.issue(1_000, "GOLD").token
    other_app = alice.deploy(Gifts)
    call = partial(app.withdraw, NOTE, SIBLING, 50_000)
    net.faucet(bob, 70_000)
    app.preview(bob, call())  # the faucet pays everybody, so this gives no warning
    for use_address in (
        lambda: bob.pay(50_000, alice),
        lambda: alice.pay(50_000, bob),
        lambda: alice.transfer(gold, 5, bob),
        lambda: alice.use(other_app.give(bob)),
        lambda: bob.use(other_app.give(alice)),
        lambda: bob.use(call()),
    ):
        with net.undo():
            use_address()
            with pytest.warns(grail.PrivacyWarning, match="address"):
                app.preview(bob, call())
    bob.use(call())


def test_the_api_rejects_a_call_from_an_address_that_only_other_apps_know(chain):
    chain.wallet("alice").deploy(PrivateVouchers, root=ROOT, name="V")
    chain.wallet("bob").pay(50_000, "alice")
    arguments = {"note": {"secret": str(NOTE.secret)}, "sibling": repr(SIBLING), "sats": "50000"}
    with Served(chain) as api:
        call = {"wallet": "bob", "arguments": arguments}
        api.post("apps/V/use/withdraw", 409, **call)
        assert api.post("apps/V/use/withdraw", **call, accept_warnings=True)["warnings"]


def test_a_commitment_has_no_caller_to_hide(launch):
    net, app = launch(Commitments)
    alice = net.wallet("alice")
    alice.use(app.set_fee(1, 5))
    alice.use(app.commit(SIBLING, Note()))
    alice.use(app.commit_for_a_fee(1, Note()))
    alice.use(app.commit_list([SIBLING, ROOT]))
    assert [call.sender for call in app.history()] == ["alice"] * 5


def test_a_proof_with_a_private_hash_as_its_secret_is_still_private(launch):
    net, app = launch(Posts, root=grail.hash(SIBLING, ROOT))
    with rejected():
        net.wallet("bob").use(app.post([SIBLING, ROOT]))


def test_a_proof_that_only_changes_a_result_is_still_private(launch):
    net, app = launch(Members, root=grail.hash(grail.hash(NOTE), SIBLING))
    with rejected():
        net.wallet("bob").use(app.count_member(NOTE, SIBLING))


def test_a_proof_with_a_wide_number_as_its_secret_is_still_private(launch):
    net, app = launch(Members, root=grail.hash(2**100))
    with rejected():
        net.wallet("bob").use(app.enter(2**100, NOTE, SIBLING))


def test_the_api_and_the_form_mark_private_parameters(chain):
    chain.wallet("alice").deploy(PrivateVouchers, root=ROOT, name="V")
    with Served(chain) as api:
        [action] = api.get("apps/V")["actions"]
        assert [each["name"] for each in action["parameters"] if each.get("private")] == ["sibling"]
        assert "Private: sibling." in api.http.get(f"{api.url}apps/V").text


def test_an_action_with_a_private_number_pays_its_own_fee(launch):
    net, app = launch(Gate, pin=1)
    net.wallet("bob").use(app.enter(SECRET, 0))
    assert app.history()[-1].sender is None


@pytest.mark.parametrize("app_class", [Vouchers, PrivateVouchers])
def test_the_api_rejects_a_shown_caller(chain, app_class, monkeypatch):
    monkeypatch.setattr("grail.wallet.account.Account.note_secret", lambda *_: NOTE.secret)
    chain.wallet("alice").deploy(app_class, root=ROOT, name="V")
    arguments = {"note": "0", "sibling": repr(SIBLING), "sats": "0"}
    with Served(chain) as api:
        reply = api.post("apps/V/use/withdraw", 409, wallet="alice", arguments=arguments)
    assert reply["error"] == "WarningNotAccepted"


class Lock(grail.PooledApp):
    digest: Hash = 0

    @action
    def lock(self, _tx, note: Note):
        self.digest = grail.hash(note)


def test_the_api_takes_a_note_of_another_wallet(chain):
    alice, bob = chain.wallet("alice"), chain.wallet("bob")
    app = alice.deploy(Lock, name="LOCK")
    with Served(chain) as api:
        for text, owner in (("alice:1", alice), (" alice : 1", alice), ("1", bob)):
            api.post("apps/LOCK/use/lock", wallet="bob", arguments={"note": text})
            assert app.state.digest == grail.hash(owner.note(app, 1))
        for text, status in (("nobody:0", 404), ("alice:", 400), ("alice", 400), ("alice:-1", 400)):
            api.post("apps/LOCK/use/lock", status, wallet="bob", arguments={"note": text})


def test_the_api_takes_a_random_note_and_never_repeats_its_secret(chain):
    app = chain.wallet("alice").deploy(Lock, name="LOCK")
    with Served(chain) as api:
        for secret, note in ((3**150, f' {{"secret": {3**150}}}'), (7, {"secret": "7"})):
            api.post("apps/LOCK/use/lock", wallet="alice", arguments={"note": note})
            assert app.state.digest == grail.hash(Note(secret))
        for note in (f'{{"secret": {SECRET}', {"secret": f"-{SECRET}"}, {"salt": f"{SECRET}"}):
            reply = api.post("apps/LOCK/use/lock", 400, wallet="alice", arguments={"note": note})
            assert not shows_secret(str(reply))


def test_a_secret_in_place_of_a_notes_number_is_not_repeated(chain):
    app = chain.wallet("alice").deploy(Lock, name="LOCK")
    secret = str(3**159)
    with Served(chain) as api:
        for note in (f'"{secret}"', f"grail.Note({secret})", f"{secret}:0", [secret]):
            reply = api.post("apps/LOCK/use/lock", 400, wallet="alice", arguments={"note": note})
            assert secret[:12] not in str(reply)
    with pytest.raises(InvalidInput) as caught:
        parse_arguments_with_notes(chain, app, app.lock.method, [f"{secret}:0"])
    assert secret[:12] not in f"{caught.value} {caught.value.hint}"


def test_a_proof_shows_who_is_paid_even_if_the_call_has_no_sender(chain):
    app = chain.wallet("alice").deploy(Gate, pin=1)
    bob = chain.wallet("bob")
    proof = chain.proof(bob.use(app.enter(SECRET, 0)))
    assert (proof.payers, proof.payees) == ((), ("bob",))
    assert "bob" in str(proof)
    assert chain.proof(bob.use(app.branch(9))).payers == ("bob",)


def test_a_proof_shows_its_circuit(chain):
    alice = chain.wallet("alice")
    app = alice.deploy(Gate, pin=1)
    child, other_child, senior = (chain.proof(alice.use(app.branch(age))) for age in (9, 10, 70))
    assert child.circuit == other_child.circuit != senior.circuit
    assert child.circuit in str(child)
    assert child.what == "Gate branch"


# ---- the arguments


def describe_error(net, error):
    texts = [*traceback.format_exception(error), repr(vars(error)), error._repr_html_()]
    if isinstance(error, Unsatisfied):
        texts += [error.call.explanation, str(net.trace(error))]
    return "\n".join(texts)


def test_rejections_hide_private_values(launch):
    net, app = launch(Gate, pin=1)
    calls = [app.enter(SECRET, case) for case in range(1, 6)]
    calls += [app.show(Pair(1, SECRET), [1, 2]), app.show(Pair(1, 2), [1, SECRET])]
    for call in calls:
        with pytest.raises(Unsatisfied) as caught:
            net.wallet("alice").use(call)
        assert not shows_secret(describe_error(net, caught.value))
        assert not shows_secret(pickle.dumps(caught.value))
        assert not shows_secret(str(caught.getrepr(funcargs=True, style="long")))


def test_errors_about_arguments_hide_only_private_values(launch):
    net, app = launch(Gate, pin=1)
    for method, arguments, is_shown in (
        (app.enter, (-SECRET, 0), False),
        (app.enter, (f"{SECRET} NOPE", 0), False),
        (app.show, ((1, -SECRET), [1, 2]), False),
        (app.show, ((1, 2), [1, -SECRET]), False),
        (app.enter, (0, -SECRET), True),
    ):
        with pytest.raises(GrailError) as caught:
            net.wallet("alice").use(method(*arguments))
        assert shows_secret(describe_error(net, caught.value)) == is_shown


def test_results_traces_and_logs_hide_private_values(launch, caplog):
    caplog.set_level(logging.DEBUG)
    net, app = launch(Gate, pin=SECRET)
    alice = net.wallet("alice")
    for call in (app.enter(SECRET, 0), app.show(Pair(1, SECRET), [1, SECRET])):
        preview = app.preview(alice, call)
        receipt = alice.use(preview)
        results = call, preview, receipt, net.trace(receipt), app.history()
        assert not shows_secret(f"{results} {[*map(str, results)]} {caplog.text}")
        assert not shows_secret(pickle.dumps(receipt))


def make_calls(net):
    alice = net.wallet("alice")
    app = alice.deploy(Gate, pin=SECRET, name="GATE", once="deploy")
    alice.deploy(Gate, pin=SECRET)
    alice.use(app.enter(SECRET, 0))
    alice.use(app.show(Pair(1, SECRET), [1, SECRET]))
    for once in (None, "block"):
        with alice.together(once=once) as block:
            block.use(app.enter(SECRET, 0))
    assert not alice.use(app.enter(SECRET, 0), once="key").earlier
    assert alice.use(app.enter(SECRET, 0), once="key").earlier
    with pytest.raises(InvalidInput, match="once="):
        alice.use(app.enter(SECRET + 1, 0), once="key")


def test_a_wallet_stores_no_private_value_and_recognizes_repeats(chain, monkeypatch):
    written = []
    store_class = type(chain.session.store)
    write = store_class.write

    def record(store, name, data, **options):
        written.append(data)
        return write(store, name, data, **options)

    monkeypatch.setattr(store_class, "write", record)
    make_calls(chain)
    assert any(b"GATE enter" in data for data in written)
    assert not [data for data in written if shows_secret(data)]


def test_only_the_original_simulation_has_the_private_values(chain):
    sim = grail.simulate()
    make_calls(sim)
    raw = pickle.dumps(sim)
    assert not shows_secret(raw)
    loaded = pickle.loads(raw)
    assert loaded.wallet("alice").use(loaded.app("GATE").enter(SECRET, 0), once="key").earlier
    with chain.undo(), pytest.raises(InvalidInput, match="pin"):
        loaded.replay(chain)
    sim.replay(chain)
    assert chain.app("GATE").state.calls == 4
