"""The search for departures reads calls of helpers that have no `__name__`."""

import grail


class Doubler:
    """`inspect` takes it for a routine, as it does a `functools.partial` on Python 3.14."""

    def __get__(self, instance, owner=None):
        return self

    def __call__(self, number):
        return 2 * number


double = Doubler()


class Toll(grail.PooledApp):
    @grail.action
    def pay(self, tx: grail.Call, sats: grail.U64):
        tx.pay_in(grail.SATS, double(sats // 3))


def test_an_app_with_a_callable_descriptor_deploys():
    alice = grail.simulate().wallet("alice")
    assert alice.use(alice.deploy(Toll()).pay(3_000)).gets[grail.SATS] == -2_000
