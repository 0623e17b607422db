"""Classes that release 0.3 compiled to other rules than their Python says."""

# ruff: noqa: ARG002, RUF012 -- every action takes `tx`, and a list is a field

from grail import SATS, U64, Guarded, Owner, PooledApp, action

ZEROS = [0, 0]


class Swaps(PooledApp):
    a: list[U64] = [1, 2]
    b: list[U64] = [3, 4]

    @action
    def go(self, tx):
        self.a, self.b = self.b, self.a


class Loops(PooledApp):
    a: list[U64] = [1, 2, 3]

    class Box(Guarded):
        marks: list[U64] = [0, 0]

    @action
    def go(self, tx):
        for i, each in enumerate(self.a):
            self.a[(i + 1) % 3] += each
        marks = [self.a[0], 1]
        tx.open(self.Box(marks=marks))
        marks[1] = 2


class Shares(PooledApp):
    a: list[U64] = [1, 2]
    b: list[U64] = [3, 4]

    @action
    def go(self, tx):
        self.a[0] += 1
        self.b = self.a


class Resets(PooledApp):
    a: list[U64] = [1, 2]

    @action
    def go(self, tx):
        self.a = ZEROS
        self.a[0] += 1


class Opens(PooledApp):
    n: U64 = 10

    class Box(Guarded):
        owner: Owner

    @action
    def go(self, tx):
        tx.open(self.Box(owner=tx.sender), {SATS: self.n * 100 // 3})


class Divides(PooledApp):
    n: U64 = 1

    @action
    def go(self, tx):
        self.n = (self.n + 5) // (self.n * self.n * self.n)
