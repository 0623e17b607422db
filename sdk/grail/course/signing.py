"""Exercises of lesson 12: how signature shares add up, and why no double-spend gets signed."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

import grail
from grail.course.exercise import Exercise, Tried, describe_return_value, normalize_answer
from grail.user_input.short_repr import format_input
from grail.views.signature_shares import ORDER, shortened


def _joined(join: Callable[[Sequence[int], int], object]) -> Iterator[Tried]:
    for count, quorum in ((4, 3), (16, 12)):
        with grail.local(count, quorum, proofs=False) as net:
            alice = net.wallet("alice")
            deposit = alice.deposit(1_000_000)
            net.mine(6)
            signing = net.shares(alice.peg_in(deposit))
        answer = join(list(signing.shares.values()), ORDER)
        expected = int.from_bytes(signing.signature[32:], "big")
        mismatch = (
            f"your function returns {_format_scalar(answer)}; "
            f"the right answer is {_format_scalar(expected)}"
        )
        problem = "" if answer == expected else mismatch
        yield Tried(f"the shares of {quorum} operators", problem)


def _format_scalar(number: object) -> str:
    """The number as the table of the lesson shows it."""
    if type(number) is not int or number < 1 << 64:
        return format_input(number, 40)
    return shortened(number) + (", which is not below order" if number >= ORDER else "")


join = Exercise(
    "12a join",
    "Combine the shares into one signature.",
    _joined,
    (
        "sum(shares) adds them up. Is the sum too large?",
        "The sum wraps around to 0 at `order`: take the remainder, number % order.",
    ),
    """
    def join(shares, order):
        return sum(shares) % order
    """,
)


def _can_both_reach_quorum(count: int, quorum: int, liars: int) -> bool:
    """Whether two conflicting transactions can get a quorum if `liars` operators vote for both.

    Each honest operator votes for one of the two. The function tries each split of these votes.
    """
    honest = count - liars
    return any(
        first_votes + liars >= quorum and honest - first_votes + liars >= quorum
        for first_votes in range(honest + 1)
    )


def _lied(liars: Callable[[int, int], int]) -> Iterator[Tried]:
    for count, quorum in ((16, 12), (4, 3), (7, 5), (5, 5)):
        label = f"{count} operators, {quorum} must vote"
        answer = normalize_answer(liars(count, quorum))
        problem = ""
        if type(answer) is not int or not 0 <= answer <= count:
            problem = f"{describe_return_value(answer)}, expected 0 to {count}"
        elif not _can_both_reach_quorum(count, quorum, answer):
            problem = f"if {answer} vote for both transactions, one of the two has too few votes"
        elif answer and _can_both_reach_quorum(count, quorum, answer - 1):
            problem = f"your function returns {answer}, but {answer - 1} are enough"
        yield Tried(label, problem)


liars = Exercise(
    "12b liars",
    "How many have to vote twice?",
    _lied,
    (
        "Both transactions need 2 * quorum votes in total. How many are there if all vote once?",
        "Each operator that votes twice adds one vote.",
    ),
    """
    def liars(operators, quorum):
        return 2 * quorum - operators
    """,
)
