"""The rules of section 10, each taken out of the real code, and the small network that misses it."""

from __future__ import annotations

import functools
import inspect
import textwrap
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from types import FunctionType
from typing import Any, NamedTuple
from unittest.mock import patch

from grail.crypto import schnorr
from grail.protocol.rounds import certificates, stored
from grail.protocol.rounds.certificates import Decision
from grail.protocol.rounds.memory import Memory
from grail.protocol.rounds.messages import Scope
from grail.protocol.rounds.voting import Acceptor
from grail_enclave.group.group_key import GroupKeys
from grail_host.group import key_handover

from .network import Network
from .search import Found, Model, search
from .shares import Shares

TWO = {"A": "a", "B": "a"}

FOUR = {"n": 4, "quorum": 3}
"""Three good members, who can do without the liar."""

A_SIGNED = tuple(
    f"member {at} {done} A in round 0"
    for done in ("votes for", "locks, and commits to,")
    for at in (0, 1)
)

Change = tuple[Any, str, str]
"""A function, words of its source that stand there once, and what stands there without the rule."""


class Rule(NamedTuple):
    """What is taken out, where that is missed, and what happens there."""

    changes: tuple[Change, ...]
    network: Callable[[], Model]
    happens: str = "are both signed"


def _network(ballots: str, n: int = 2, quorum: int = 2, **more: Any) -> Callable[[], Model]:
    """Two members, of whom one lies. `ballots` has a letter for each round after 0."""
    rounds = [each for each in enumerate(ballots, 1) if each[1] != "-"]
    given = {"liars": 1, "live": False, "spends": TWO, **more}
    return partial(Network, f"n={n} q={quorum}", n, quorum, ballots=rounds, **given)


LOCKS_IN_TWO_ROUNDS = tuple(
    f"member {step}"
    for step in (
        "0 votes for B in round 0",
        "1 votes for B in round 0",
        "2 promises (1, A), and tells nothing",
        "0 promises (1, A), and tells nothing",
        "1 locks, and commits to, B in round 0",
        "1 votes for A in round 1",
        "1 promises (2, B), and tells (0, 'B')",
        "2 votes for A in round 1",
        "0 promises (2, B), and tells nothing",
        "2 votes for B in round 2",
        "2 promises (3, A), and tells nothing",
        "0 votes for B in round 2",
    )
)
"""One member has B locked in round 0, and another one can lock it in round 2."""

RULES: dict[str, Rule] = {
    "a quorum has more than two thirds": Rule(
        ((Scope.__post_init__, "2 * len(self.keys) < 3", "len(self.keys) < 3"),),
        _network("", n=3, quorum=2),
    ),
    "3: vote for what the highest lock is for": Rule(
        ((certificates.check_promises, "highest.family != proposal.family", "False"),),
        _network("A"),
    ),
    "3: a promise counts with the decisions that it tells": Rule(
        (
            (
                certificates.check_locks,
                "lock is None or entry.outpoint not in lock.outpoints or lock.ballot >= promised",
                "False",
            ),
        ),
        _network("A"),
    ),
    "3: a decision that is shown has a quorum's votes": Rule(
        (
            (
                Acceptor._check_promises,
                "proven(self.scopes, votes)",
                "Decision(self.scope.epoch, name.round, name.family, votes[0].outpoints, votes)",
            ),
        ),
        _network("-A"),
    ),
    "2: promise what is above all promises": Rule(
        ((Acceptor.promise, "state.promised >= ballot", "False"),), _network("AB")
    ),
    "2: a promise tells the locks": Rule(
        ((Acceptor.promise, "None if lock is None else lock.name", "None"),), _network("A")
    ),
    "4: lock nothing below a promise": Rule(
        ((Acceptor.lock, "state.promised > ballot", "False"),), _network("A")
    ),
    "4: a lock gives way to a higher decision": Rule(
        ((Acceptor.lock, "state.promised > ballot", "state.lock not in (None, proposal.family)"),),
        _network("A", live=True, **FOUR),
        "cannot be",
    ),
    "4: lock all outpoints at once": Rule(
        ((Memory.lock, "for state in places:", "for state in places[:1]:"),),
        _network("A", spends={"A": "ab", "B": "bc"}),
    ),
    "5: a package is of one ballot": Rule(
        (
            (certificates._require_same_ballot, "len(rounds) != 1", "False"),
            (Acceptor.check_package, "lock.ballot != expected", "lock.family != proposal.family"),
        ),
        _network("ABA", script=LOCKS_IN_TWO_ROUNDS, **FOUR),
    ),
    "the vote is sealed": Rule(((stored._encode_state, "state.voted", "None"),), _network("A")),
    "the promise is sealed": Rule(
        ((stored._encode_state, "*state.promised", "0, Family(bytes(32))"),), _network("A")
    ),
    "the lock is sealed": Rule(((stored._encode_state, "state.lock)", "None)"),), _network("A")),
    "what was forgotten counts as promised": Rule(
        (
            (
                Memory._evict_oldest,
                """- MAX_PLACES))):
        promised = self.outpoints.pop(outpoint).promised
        self.forgotten = max(self.forgotten, promised, AFTER_ROUND_0)
""",
                """))):  # it has room for no outpoint but those at hand
        self.outpoints.pop(outpoint)
""",
            ),
        ),
        _network("", spends={**TWO, "C": "b"}),
    ),
    "6: a lock holds until the next block": Rule(
        ((Decision.lapsed, "height > self", "height >= self"),), _network("A")
    ),
    "6: a lock holds no longer": Rule(
        ((Decision.lapsed, "height > self.height(scope.spare)", "False"),),
        _network("", live=True, **FOUR),
        "cannot be signed after a block",
    ),
    "6: liars cannot lower the height of a decision": Rule(
        ((certificates.reported_height, "heights[spare] if", "heights[-1] if"),),
        _network("B", block=True, script=A_SIGNED, **FOUR),
    ),
    "6: liars cannot raise the height of a decision": Rule(
        ((certificates.reported_height, "heights[spare] if", "heights[0] if"),),
        _network("", block=True, live=True, **FOUR),
        "cannot be signed after a block",
    ),
    "key: delete earlier shares when all hold the new one": Rule(
        ((GroupKeys.forget, "signatures, len(current.keys)", "signatures, 0"),),
        partial(Shares, "1 carrier", (1, 0), live=False),
        "nobody can sign any more",
    ),
    "key: a new share does not take the place of the last one": Rule(
        ((GroupKeys.take, "(*stored_shares, share)", "(share,)"),),
        partial(Shares, "2 carriers", (2, 0), lost=False, live=False),
        "cannot any more",
    ),
    "key: it comes from any roster that has it": Rule(
        ((key_handover._reshare_key, "reversed(rosters)", "reversed(rosters[-2:])"),),
        partial(Shares, "2 changes", (1, 1)),
        "does not go on",
    ),
}


@contextmanager
def changed(function: FunctionType, words: str, instead: str) -> Iterator[None]:
    """This process with other words in a function. Raises `LookupError` unless they stand there once.

    It gets other code and stays the same object, so that whoever imported it has the change, too.
    """
    source = textwrap.dedent(inspect.getsource(function))
    if source.count(words) != 1:
        raise LookupError(f"{function.__qualname__} has {words!r} {source.count(words)} times")
    made: dict[str, Any] = {}
    exec(source.replace(words, instead), function.__globals__, made)
    kept, function.__code__ = function.__code__, made[function.__name__].__code__
    try:
        yield
    finally:
        function.__code__ = kept


def found_without(name: str) -> Found | None:
    """Take a rule out, and search until something is wrong."""
    rule = RULES[name]
    with ExitStack() as stack:
        for change in rule.changes:
            stack.enter_context(changed(*change))
        return first_fault(rule.network())


def first_fault(model: Model) -> Found | None:
    """Search until something is wrong."""
    with verified_once():
        seen = search(model, first=True)
    return seen.found[0] if seen.found else None


def verified_once() -> AbstractContextManager[object]:
    """Verify each signature once: a search meets the same ones thousands of times."""
    return patch.object(schnorr, "verify", functools.cache(schnorr.verify))
