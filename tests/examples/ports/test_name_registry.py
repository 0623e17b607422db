"""A registry of names like ENS's: a short name costs more, and its owner can give it up."""

from scenarios.ports import run, with_and_without_proofs

from grail import SATS, U64, Map, Owner, PooledApp, action, where


def fee(size, count):
    """Each byte below 8 doubles the fee. It also grows with the square of the names so far."""
    return (1_000 << (8 - where(size < 8, size, 8))) + (count**2 * 1_000 >> 2)


class Registry(PooledApp):
    count: U64 = 0
    owners: Map[str, Owner] = Map(capacity=60)

    @action
    def register(self, tx, label: str):
        tx.require(len(label) >= 3, "3 letters at least")
        tx.require(label not in self.owners, "the name is taken")
        sats = fee(len(label), self.count)
        tx.pay_in(SATS, sats)
        self.owners[label] = tx.sender
        self.count += 1
        return sats

    @action
    def release(self, tx, label: str):
        tx.require(self.owners[label] == tx.sender, "only its owner may")
        del self.owners[label]


def story(net):
    alice, bob = net.wallet("alice"), net.wallet("bob")
    app = alice.deploy(Registry)
    net.mine()
    labels = ["abc", "seven77", "eight888", "x" * 31]
    for count, label in enumerate(labels):
        expected = 1_000 * 2 ** max(8 - len(label), 0) + count * count * 250
        assert alice.use(app.register(label)).returned == expected
    alice.use(app.release("abc"))
    assert "abc" not in app.state.owners
    assert bob.use(app.register("abc")).returned == 32_000 + 4 * 4 * 250
    assert dict(app.state.owners) == {**dict.fromkeys(labels, "alice"), "abc": "bob"}


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
