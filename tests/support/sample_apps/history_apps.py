"""Apps whose rules or ids once depended on the version of Python, or on what ran earlier.

Each function returns new classes, as a new process imports them.
"""

# ruff: noqa: ARG002 -- every action takes `tx`
import pickle
from enum import IntEnum, IntFlag

import cloudpickle

from grail import U64, PooledApp, action


def copy_to_worker(app):
    """Return the copy of a class that a joblib or Dask worker gets."""
    job = cloudpickle.dumps(app)
    cloudpickle.cloudpickle._DYNAMIC_CLASS_TRACKER_BY_ID.clear()  # as in another process
    return pickle.loads(job)


def define_fees():
    class Standard(IntEnum):
        LOW = 500
        CHEAP = 500
        MIDDLE = 3_000

    class Fees(PooledApp):
        custom: U64 = 0

        @action
        def go(self, tx, n: U64):
            assert n not in Standard, "this fee is reserved"
            self.custom = n

    return Fees


def define_club():
    class Right(IntFlag):
        TRADE = 1
        BORROW = 2

    class Club(PooledApp):
        rights: U64 = 0
        points: U64 = 0

        @action
        def go(self, tx, n: U64):
            for cap in (10, 100, 1_000):
                self.points += min(n, cap)
            rights = Right(0)
            for right in Right:
                if n & right:
                    rights |= right
            self.rights = rights

    return Club


def define_printer():
    class Base(PooledApp):
        total: U64 = 0

        @action
        def go(self, tx, n: U64):
            print("large" if n > 5 else "small")
            self.total += n

    class Capped(Base):
        @action
        def go(self, tx, n: U64):
            assert n < 100, "too much"
            super().go(tx, n)

    return Capped
