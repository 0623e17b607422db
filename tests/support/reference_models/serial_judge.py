"""Runs apps as ordinary Python objects that call each other, one action at a time.

It imports nothing of Grail Pro. An app's source runs here with these few names in place of ours.
"""

import copy
import itertools
from functools import partial

SATS, NOBODY = "sats", None
U64 = Token = object


class Refused(Exception):
    pass


class Map(dict):
    def __init__(self, **_):
        super().__init__()

    def __missing__(self, key):
        return 0


class Interface:
    pass


class PooledApp:
    def __init__(self, **fields):
        defaults = {name: getattr(self, name, None) for name in type(self).__annotations__}
        vars(self).update(copy.deepcopy(defaults), **fields, held=Map())

    def holds(self, token):
        return self.held[token]


class action:
    """`app.name(..)` gives a function of `tx`, which `tx.call` runs."""

    def __init__(self, method):
        self.method = method

    def __get__(self, app, _):
        return lambda *given: partial(self.run, app, given)

    def run(self, app, given, sender):
        return self.method(app, Tx(app, sender), *given)


class Tx:
    def __init__(self, app, sender):
        self.app, self.sender = app, sender

    def require(self, condition, message=""):
        if not condition:
            raise Refused(message)

    def pay_in(self, token, amount):
        self.app.held[token] += amount
        if self.sender is not None:
            self.require(self.sender.held[token] >= amount)
            self.sender.held[token] -= amount

    def open(self, coin):
        self.app.coin = coin

    def call(self, pending, pay=None):
        """With `pay`, the callee may take that much, and nothing else."""
        before = copy.deepcopy(self.app.held)
        result = pending(self.app)
        for token in () if pay is None else before:
            self.require(before[token] - self.app.held[token] <= pay.get(token, 0))
        return result

    def deploy(self, child, **given):
        child.start(Tx(child, self.app), **given)
        return child


class Guarded:
    def __init__(self, **fields):
        vars(self).update(fields)


NAMES = {
    each: globals()[each]
    for each in (
        *("NOBODY", "SATS", "U64", "Token"),
        *("Guarded", "Interface", "Map", "PooledApp", "action"),
    )
}


def deployed(app):
    app.start(Tx(app, None))
    return app


def outcomes(apps, steps):
    """Yield the apps after each order of the steps that all of them accept.

    A step is the name of an app, that of its action, and a function from the apps to the arguments.
    """
    for order in itertools.permutations(steps):
        after = copy.deepcopy(apps)
        try:
            for app, name, given in order:
                getattr(after[app], name)(*given(after))(None)
        except Refused:
            continue
        yield after
