"""A correct subclass of a shipped app is not held to invariants about code that it overrides."""

import pytest

from grail import U64, Pool
from grail.apps.lending.bank import Bank
from grail.auditing.violations import InvariantChecker
from grail.contract.app_class.call import DEPLOY
from grail.contract.audit.invariant import list_invariants
from grail.contract.audit.named_values import OWNERS
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import StepInput
from grail.contract.datatypes.declarations.invariants import (
    explain_skipped_invariants,
    has_invariant,
)
from grail.simulation.invariants.checker import _list_class_invariants
from grail.verification.verify import list_invariant_names


class MoreShares(Pool):
    def start(self, tx, a: U64, b: U64):
        super().start(tx, a, b)
        tx.mint(1_000_000)


class CheapCollateral(Bank):
    def start(self, tx):
        self.last_price = 500
        self.priced = tx.height


class LowIndex(Bank):
    index: U64 = 10**9 - 1


class EarlyWarning(Bank):
    def liquidated_at(self, loan: Bank.Loan) -> U64:
        return super().liquidated_at(loan) + 1


class LabelledBank(Bank):
    label: U64 = 0


class LabelledPool(Pool):
    label: U64 = 0


def test_a_pool_may_start_with_more_shares():
    chain = AuditChain(MoreShares)
    asset_a, asset_b = chain.tokens
    arguments = {"asset_a": asset_a, "asset_b": asset_b, "fee": 30, "a": 10**6, "b": 10**6}
    state = chain.execute(StepInput(OWNERS[0], DEPLOY, arguments), None).state
    swap = StepInput(OWNERS[0], "swap", {"amount": 1_000, "a_to_b": True})
    result = chain.execute(swap, state)
    assert InvariantChecker(chain).find_failure(chain, state, swap, result) is None


def list_audited_names(app):
    return [invariant.name for invariant in list_invariants(app)]


@pytest.mark.parametrize(
    "list_names", [list_audited_names, list_invariant_names, _list_class_invariants]
)
@pytest.mark.parametrize(
    ("app", "skipped"),
    [
        (MoreShares, {"reserves_cover_the_shares"}),
        (CheapCollateral, {"the_first_price_is_precise", "the_index_is_at_least_one"}),
        (LowIndex, {"the_index_is_at_least_one"}),
        (EarlyWarning, {"the_liquidation_price_is_exact"}),
        (LabelledBank, set()),
        (LabelledPool, set()),
    ],
)
def test_a_subclass_skips_only_what_follows_from_overridden_members(list_names, app, skipped):
    assert set(list_names(app.__base__)) - set(list_names(app)) == skipped
    assert {line.split()[0] for line in explain_skipped_invariants(app)} == skipped


def test_an_authors_alias_of_a_lemma_is_never_skipped():
    class Aliased(Pool):
        mine = Pool.reserves_cover_the_shares

    class Restarted(Aliased):
        def start(self, tx):
            pass

    assert has_invariant(Restarted, "mine")
    assert not has_invariant(Restarted, "reserves_cover_the_shares")
