"""Exercises of lesson 8: five thefts, and the rules that stop them."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager

import grail
from grail.course.exercise import Exercise, Tried
from grail.errors import InvalidInput
from grail.thefts.attempt import HALF, NO_PROOF, Theft
from grail.user_input.name_checks import suggest_nearest_name
from grail_devnet.local.connection import LocalConnection

RULES = ("ProofMissing", "ProofInvalid", "RowPayee", "RowShort", "TurnstileBroken")
"""The rules of this lesson, in the order in which operators check them."""

Thefts = Mapping[str, Callable[[], Theft]]


@contextmanager
def start_theft_scenario() -> Iterator[tuple[LocalConnection, Thefts]]:
    """A network with something to steal, and five thefts by name."""
    with grail.local(proofs=False) as net:
        alice, mallory = net.wallet("alice"), net.wallet("mallory")
        served, waiting = alice.deposit(2_000_000), alice.deposit(1_000_000)
        net.mine(6)
        alice.peg_in(served)
        token = alice.issue(1_000_000, "TOK").token
        net.mine()
        pool = alice.create_pool(net.zkbtc, 500_000, token, 500_000, name="POOL").pool
        net.mine()
        yield (
            net,
            {
                "pool": lambda: mallory.steal(pool),
                "pool_without_proof": lambda: mallory.steal(pool, NO_PROOF),
                "deposit": lambda: mallory.steal(waiting),
                "half_a_deposit": lambda: mallory.steal(waiting, HALF),
                "vault": lambda: mallory.steal(net.zkbtc),
            },
        )


def _find_successful_thefts(
    net: LocalConnection, thefts: Thefts, disabled_rules: Collection[str]
) -> list[str]:
    """Return the thefts that succeed if operators skip `disabled_rules`. Each theft is undone."""
    names = []
    for name, attempt in thefts.items():
        with net.undo(), net.without(*disabled_rules):
            if attempt().succeeded:
                names.append(name)
    return names


def _validate_rule_names(answer: Collection[str]) -> list[str]:
    """The rules that a student named, alone or in a list. Raises `InvalidInput`."""
    names = [answer] if isinstance(answer, str) else answer
    for name in names:
        if name not in RULES:
            raise InvalidInput(
                f"{name!r} is not a rule of this lesson",
                hint=suggest_nearest_name(str(name), RULES) or f"choose from {', '.join(RULES)}",
            )
    return sorted(set(names))


def _locks(**locks: Collection[str]) -> Iterator[Tried]:
    answers = {name: _validate_rule_names(answer) for name, answer in locks.items()}
    with start_theft_scenario() as (net, thefts):
        for name in locks.keys() - thefts.keys():
            yield Tried(name, f"expected one of {', '.join(thefts)}")
        for name in thefts:
            disabled_rules, single_theft = answers.get(name, []), {name: thefts[name]}
            label = f"{name}, with {' and '.join(disabled_rules) or 'no rule'} switched off"
            if not _find_successful_thefts(net, single_theft, disabled_rules):
                yield Tried(label, "it is rejected")
                continue
            needless = [
                rule
                for rule in disabled_rules
                if _find_successful_thefts(net, single_theft, {*disabled_rules} - {rule})
            ]
            problem = f"{needless[0]} can stay on" if needless else ""
            yield Tried(f"{label}: it succeeds", problem)


locks = Exercise(
    "8a locks",
    "Which rules stand in the way of each theft?",
    _locks,
    (
        "A failed theft names the rule that rejected it. Switch that rule off, and try again.",
        "Two of the five thefts are each stopped by two rules.",
    ),
    """
    course.locks.check(
        pool=["ProofInvalid"],
        pool_without_proof=["ProofMissing"],
        deposit=["RowPayee"],
        half_a_deposit=["RowShort", "ProofInvalid"],
        vault=["TurnstileBroken", "ProofInvalid"],
    )
    """,
)


def _fewest(rules: Collection[str]) -> Iterator[Tried]:
    rules = _validate_rule_names(rules)
    with start_theft_scenario() as (net, thefts):
        successes = _find_successful_thefts(net, thefts, set(RULES) - set(rules))
    label = f"with {', '.join(rules) or 'no rule'} switched on, all five thefts are rejected"
    yield Tried(label, f"{', '.join(successes)}: succeeded" if successes else "")
    if not successes:
        yield Tried(
            "you chose as few rules as possible", "fewer are enough" if len(rules) > 3 else ""
        )


fewest = Exercise(
    "8b fewest",
    "Which rules would be enough against all five?",
    _fewest,
    (
        "Which rule did you have to switch off for more than one theft?",
        "Three are enough.",
    ),
    """
    course.fewest.check(["ProofMissing", "ProofInvalid", "RowPayee"])
    """,
)
