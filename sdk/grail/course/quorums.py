"""Exercises of lessons 3 and 6: how many operators may fail, and how many may be bribed."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import grail
from grail.course.exercise import Exercise, Tried, describe_return_value, normalize_answer
from grail.errors import QuorumNotReached
from grail_devnet.local.connection import LocalConnection


def _can_operators_sign(net: LocalConnection) -> bool:
    """Whether the operators of a network can still sign. The network stays as it is."""
    with net.undo():
        alice = net.wallet("somebody")
        deposit = alice.deposit(100_000)
        net.mine(6)
        try:
            alice.peg_in(deposit)
        except QuorumNotReached:
            return False
        return True


def _can_steal_vault(net: LocalConnection, dishonest_count: int) -> bool:
    """Whether so many dishonest operators can steal zkBTC's bitcoin. The network stays as it is."""
    with net.undo():
        alice, mallory = net.wallet("somebody"), net.wallet("mallory")
        deposit = alice.deposit(1_000_000)
        net.mine(6)
        alice.peg_in(deposit)
        net.mine()
        net.corrupt(dishonest_count)
        return mallory.steal(net.zkbtc).succeeded


def _stop_operators(net: LocalConnection, count: int) -> None:
    for operator in list(net.network.operators)[:count]:
        net.network.kill(operator.name)


OUTAGE_CASES = ((4, 3, 1), (4, 3, 2), (5, 4, 0), (5, 5, 1))
"""Number of operators, number that must sign, and number that are switched off."""


def _survivals(survives: Callable[[int, int, int], object]) -> Iterator[Tried]:
    for count, quorum, stopped_count in OUTAGE_CASES:
        with grail.local(count, quorum, proofs=False) as net:
            _stop_operators(net, stopped_count)
            can_sign = _can_operators_sign(net)
        answer = normalize_answer(survives(count, quorum, stopped_count))
        label = f"{count} operators, {quorum} must sign, {stopped_count} switched off"
        outcome = "they signed" if can_sign else "they did not sign"
        expected = "" if type(answer) is bool else ", expected True or False"
        yield Tried(
            label,
            "" if answer is can_sign else f"{describe_return_value(answer)}{expected}; {outcome}",
        )


survives = Exercise(
    "3a survives",
    "Does the network still sign?",
    _survivals,
    (
        "How many operators are left?",
        "The function returns True or False: a comparison does that.",
    ),
    """
    def survives(operators, quorum, off):
        return operators - off >= quorum
    """,
)


def _dark(net: LocalConnection) -> Iterator[Tried]:
    operators = list(net.network.operators)
    stopped_names = [
        operator.name
        for operator in operators
        if operator.host is None or operator.line.enclave is None
    ]
    quorum = net.session.scope().quorum
    max_stopped = len(operators) - quorum
    can_sign = _can_operators_sign(net)
    label = f"with {len(stopped_names)} switched off nothing is signed"
    yield Tried(label, "they still sign" if can_sign else "")
    if can_sign:
        return
    yield Tried(
        "no more are switched off than needed",
        "fewer are enough" if len(stopped_names) > max_stopped + 1 else "",
    )


dark = Exercise(
    "3b dark",
    "Switch off as few operators as possible to stop the network.",
    _dark,
    (
        'net.network.kill("operator-02/host") switches one off; restart switches it on again.',
        "12 of the 16 must sign. How many must be off so that only 11 are left?",
    ),
    """
    for number in range(1, 6):
        net.network.kill(f"operator-{number:02}/host")
    """,
)

STATEMENTS = {
    "one_operator_steals": "one dishonest operator of 16 {} empty the vault",
    "eleven_operators_steal": "11 dishonest operators {} empty the vault",
    "twelve_operators_steal": "12 dishonest operators {} empty the vault",
    "five_switched_off_stop_it": "5 operators that are switched off {} stop the network",
}
"""Statements about a network of 16 operators. The keys are the keywords of `trust.check()`."""


def _beliefs(**beliefs: bool) -> Iterator[Tried]:
    for name in beliefs.keys() - STATEMENTS:
        yield Tried(name, f"expected one of {', '.join(STATEMENTS)}")
    with grail.local(16, 12, proofs=False) as net:
        outcomes = {
            "one_operator_steals": _can_steal_vault(net, 1),
            "eleven_operators_steal": _can_steal_vault(net, 11),
            "twelve_operators_steal": _can_steal_vault(net, 12),
        }
        _stop_operators(net, 5)
        outcomes["five_switched_off_stop_it"] = not _can_operators_sign(net)
    for name, statement in STATEMENTS.items():
        answer = beliefs.get(name)
        expected = outcomes[name]
        truth = statement.format("can" if expected else "cannot")
        if answer is expected:
            yield Tried(truth)
        else:
            yield Tried(f"{name}={answer}", f"the check tried it: {truth}")


trust = Exercise(
    "6a trust",
    "Whom do you have to trust?",
    _beliefs,
    (
        "12 of 16 must sign. Who can sign a theft?",
        "With 5 off, how many are left?",
    ),
    """
    course.trust.check(
        one_operator_steals=False,
        eleven_operators_steal=False,
        twelve_operators_steal=True,
        five_switched_off_stop_it=True,
    )
    """,
)

DESIGN_REQUIREMENTS = ((1, 2), (1, 3), (2, 2), (4, 11))
"""What a student's design must withstand: operators switched off, and dishonest operators."""


def _designs(design: Callable[[int, int], tuple[int, int]]) -> Iterator[Tried]:
    for off, thieves in DESIGN_REQUIREMENTS:
        label = f"{off} may be off, {thieves} thieves get nothing"
        answer = normalize_answer(design(off, thieves))
        if not isinstance(answer, list) or [type(item) for item in answer] != [int, int]:
            expected = "expected two whole numbers: operators, and how many must sign"
            yield Tried(label, f"{describe_return_value(answer)}, {expected}")
            continue
        count, quorum = answer
        choice = f"you chose {count} operators of whom {quorum} must sign"
        if not 1 <= quorum <= count <= 16 or 3 * quorum <= 2 * count:
            expected = "expected at most 16 operators, of whom more than two thirds sign"
            yield Tried(label, f"{choice}: {expected}")
            continue
        with grail.local(count, quorum, proofs=False) as net:
            is_stolen = _can_steal_vault(net, min(thieves, count))
            _stop_operators(net, min(off, count))
            is_stopped = not _can_operators_sign(net)
        problem = ""
        if is_stolen:
            problem = f"{choice}: {thieves} thieves emptied the vault"
        elif is_stopped:
            problem = f"{choice}: with {off} switched off, nothing was signed"
        elif count > max(thieves + 1, 2 * off + 1) + off:
            problem = f"{choice}: fewer operators are enough"
        yield Tried(label, problem)


design = Exercise(
    "6b design",
    "How many operators does it take?",
    _designs,
    (
        "The quorum must outnumber the thieves, and a quorum must be left when some are off.",
        "More than two thirds must sign: the quorum is more than twice the number that may be off.",
    ),
    """
    def design(off, thieves):
        quorum = max(thieves + 1, 2 * off + 1)
        return quorum + off, quorum
    """,
)
