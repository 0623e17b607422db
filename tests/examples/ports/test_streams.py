"""Streams of any token."""

from scenarios.ports import funded, run, with_and_without_proofs

from grail import U64, Guarded, Owner, PooledApp, Token, action


class Streams(PooledApp):
    class Stream(Guarded):
        to: Owner
        token: Token
        rate: U64
        end: U64

    @action
    def create(self, tx, to: Owner, token: Token, rate: U64, blocks: U64) -> U64:
        stream = self.Stream(to=to, token=token, rate=rate, end=tx.height + blocks)
        return tx.open(stream, {token: rate * blocks}).serial

    @action
    def withdraw(self, tx, stream: Stream):
        tx.require(tx.sender == stream.to, "only its recipient may")
        tx.leave(stream.token, stream.rate * (stream.end - min(tx.height, stream.end)), stream)


def story(net):
    alice, bob, usd = funded(net, "USD")
    streams = alice.deploy(Streams(), name="STREAMS")
    serial = alice.use(streams.create(bob, usd, rate=10, blocks=100)).returned
    net.mine(9)
    assert bob.use(streams.withdraw(serial)).gets == {"USD": 100}


@with_and_without_proofs
def test_it_runs_as_its_author_wrote_it(proofs):
    run(story, proofs=proofs)
