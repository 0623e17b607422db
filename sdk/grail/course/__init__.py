"""The exercises of the course in `notebooks/course`. They check the students' answers.

    from grail import course

    course.fee.check(fee)    # what was tried, and what came out
    course.fee.hint()        # the next hint
    course.fee.solution()    # one way to do it

A check that sends transactions uses a separate network, so your network stays as it is.
`course.hand_in("Ann Lee")` makes a file for the teacher, and `course.collect("handed-in")` shows
him which student solved which exercise.
"""

from __future__ import annotations

from grail.course.bank import mend, promise, rob, withdraw
from grail.course.blocks import depth, vanish
from grail.course.coins import choose, fee
from grail.course.exchange import double, quote
from grail.course.loans import falls_at, open_bank, safe
from grail.course.locker import Locker, forge, witness
from grail.course.own_app import jar, stall
from grail.course.quorums import dark, design, survives, trust
from grail.course.raw import amounts, sats
from grail.course.ready import ready
from grail.course.results import collect, hand_in
from grail.course.signing import join, liars
from grail.course.thefts import fewest, locks

__all__ = [
    "Locker",
    "amounts",
    "choose",
    "collect",
    "dark",
    "depth",
    "design",
    "double",
    "falls_at",
    "fee",
    "fewest",
    "forge",
    "hand_in",
    "jar",
    "join",
    "liars",
    "locks",
    "mend",
    "open_bank",
    "promise",
    "quote",
    "ready",
    "rob",
    "safe",
    "sats",
    "stall",
    "survives",
    "trust",
    "vanish",
    "withdraw",
    "witness",
]
