"""An invariant sees what a method sees, also through the methods that it calls."""

from dataclasses import dataclass
from enum import Enum, IntEnum

import pytest

from grail import U64, Map, PooledApp, action
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput
from grail.contract.audit.views import get_state_view


class Role(Enum):
    ADMIN = 1
    GUEST = 2


class Level(IntEnum):
    HIGH = 5
    NONE = 0


class Club(PooledApp):
    roles: Map[U64, Role] = Map()
    teams: Map[U64, Map[U64, Role]] = Map()
    levels: Map[U64, Level] = Map()
    fees: Map[U64, U64] = {}  # noqa: RUF012

    @action
    def join(self, _tx):
        self.roles[1] = self.teams[1][1] = Role.GUEST
        self.fees[1] = 7 + sum(self._since(self))

    def _since(self, earlier):
        return self.height - earlier.height, earlier.fees.get(1, 0)

    def is_five(self, n: U64 | None):
        return n == 5

    def is_zero(self, level: Level):
        return level == 0


@pytest.fixture(scope="module")
def views():
    chain = AuditChain(Club)
    state = chain.execute(StepInput(OWNERS[0], "deploy"), None).state
    state = chain.execute(StepInput(OWNERS[0], "join"), state).state
    return get_state_view(chain, state), get_state_view(
        chain, state.copy_at_height(state.height + 3)
    )


def test_a_stranger_does_not_have_the_first_role(views):
    club, _ = views
    assert (club.roles[1], club.roles.get(2), club.levels[2]) == (Role.GUEST, None, Level.NONE)
    for roles in club.roles, club.teams[1], club.teams[2]:
        with pytest.raises(KeyError):
            roles[2]


def test_a_view_as_an_argument_keeps_its_height_and_its_maps(views):
    earlier, club = views
    assert club._since(earlier) == (3, 7)


def test_an_argument_is_not_taken_for_a_stored_number(views):
    assert (views[0].is_five(5), views[0].is_zero(0)) == (True, True)


@dataclass
class Loan:
    debt: U64 = 0


class Ledger(PooledApp):
    allowed: Map[U64, Map[U64, U64]] = Map()
    loans: Map[U64, Loan] = Map()

    @action
    def lend(self, _tx):
        self.allowed[1][1] = 1
        self.loans[1] = Loan(1)


def test_an_edit_below_a_missing_key_shows_under_no_other_key():
    chain = AuditChain(Ledger)
    ledger = get_state_view(chain, chain.execute(StepInput(OWNERS[0], "deploy"), None).state)
    allowed, loans = ledger.allowed, ledger.loans
    allowed[2][9] = loans[2].debt = 5
    assert (allowed[2][9], allowed[3][9]) == (5, 0)
    assert (loans[2].debt, loans[3].debt) == (5, 0)
