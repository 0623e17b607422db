"""`raise` refuses a call, and a message reads the same in a simulation and on a chain."""

import linecache
import traceback

import pytest

import grail
from grail import U64, Seal, Secret, action
from grail.errors import Unsatisfied


class SoldOut(Exception):
    def __init__(self, left):
        super().__init__(f"only {left} are left")
        self.left = left


class Stall(grail.PooledApp):
    stock: U64 = 40

    class Offer(grail.Guarded):
        seal: Seal

    def _take(self, n):
        if n > self.stock:
            raise SoldOut(self.stock)
        self.stock -= n

    @action
    def forked(self, _, n: U64):
        self._take(n)

    @action
    def merged(self, _, n: U64):
        for step in range(4):
            if n == step:
                self.stock += 1
        self._take(n)

    @action
    def required(self, tx, n: U64):
        tx.require(n <= self.stock, f"only {self.stock} are left")

    @action
    def asserted(self, _, n: U64):
        assert n <= self.stock, f"only {self.stock} are left"

    @action
    def offer(self, tx, seal: Seal):
        tx.open(self.Offer(seal=seal))

    @action
    def show(self, tx, offer: Offer, secret: Secret):
        assert secret.opens(offer.seal)
        if secret.number == 1:
            raise ValueError(("rock", "paper")[secret.number])
        need = tx.require
        need(secret.number != 3, ("rock", "paper")[secret.number % 2])
        if secret.number == 2:
            raise SoldOut(secret.number)
        if secret.number > 5:
            raise ValueError(f"{secret.number:x} is too high")


@pytest.fixture(scope="module", params=["simulation", "chain"])
def stall(request):
    is_chain = request.param == "chain"
    with grail.local(1, 1, automine=True, proofs=False) if is_chain else grail.simulate() as net:
        alice = net.wallet("alice")
        yield alice, alice.deploy(Stall())


@pytest.mark.parametrize("name", ["forked", "merged"])
def test_raise_refuses_with_the_authors_exception_as_the_cause(stall, name):
    alice, app = stall
    assert app.preview(alice, getattr(app, name)(40)).state.stock == 0
    with pytest.raises(Unsatisfied, match="SoldOut: only 40 are left") as refusal:
        alice.use(getattr(app, name)(41))
    error = refusal.value
    assert (type(error.__cause__), error.__cause__.left) == (SoldOut, 40)
    assert "raise SoldOut" in linecache.getline(error.file, error.line)


@pytest.mark.parametrize("name", ["required", "asserted"])
def test_a_message_has_its_values(stall, name):
    alice, app = stall
    with pytest.raises(Unsatisfied, match=": only 40 are left"):
        alice.use(getattr(app, name)(41))


def test_no_message_shows_a_secret(stall):
    (alice, app), secret = stall, Secret(0xFACADE)
    [offer] = alice.use(app.offer(secret)).opened
    with pytest.raises(Unsatisfied, match=r"ValueError: \.\. is too high") as refusal:
        alice.use(app.show(offer, secret))
    shown = "".join(traceback.format_exception(refusal.value)).replace(",", "")
    assert refusal.value.__cause__ is None
    assert not [each for each in ("facade", str(0xFACADE)) if each in shown]


@pytest.mark.parametrize(("number", "name"), [(1, "ValueError"), (2, "SoldOut")])
def test_a_text_that_is_computed_from_a_secret_is_hidden_whole(stall, number, name):
    (alice, app), secret = stall, Secret(number)
    [offer] = alice.use(app.offer(secret)).opened
    with pytest.raises(Unsatisfied, match=rf"{name}: \.\.$"):
        alice.use(app.show(offer, secret))


def test_a_rule_under_another_name_hides_its_text_too():
    alice, secret = grail.simulate().wallet("alice"), Secret(3)
    app = alice.deploy(Stall())
    with pytest.raises(Unsatisfied, match=r"\d: \.\.$"):
        alice.use(app.show(alice.use(app.offer(secret)).opened[0], secret))


@pytest.mark.usefixtures("unchecked_deploys")
def test_an_error_of_python_is_a_mistake_and_no_refusal():
    class Typo(grail.PooledApp):
        n: U64 = 0

        @action
        def run(self, _):
            self.n = int("seven")

    alice = grail.simulate().wallet("alice")
    app = alice.deploy(Typo())
    with pytest.raises(ValueError, match="seven"):
        alice.use(app.run())
