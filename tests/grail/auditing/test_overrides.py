"""The override that a report prints names all the actions that the next audit would flag."""

import grail
from grail import SATS, U64, Call, Owner, action
from grail.auditing import locked_funds, search


class Vault(grail.PooledApp):
    admin: Owner
    fee_count: U64 = 0

    @action
    def deposit(self, tx: Call, sats: U64):
        tx.buy_shares(SATS, sats, of=self.holds(SATS))

    @action
    def take_fee(self, tx: Call):
        assert tx.sender == self.admin
        tx.pay_out(SATS, self.holds(SATS) // 10)
        self.fee_count += 1

    @action
    def take_bonus(self, tx: Call):
        assert tx.sender == self.admin
        tx.pay_out(SATS, self.holds(SATS) // 20)

    @action
    def wind_up(self, tx: Call):
        assert tx.sender == self.admin
        assert self.fee_count >= 5
        tx.pay_out(SATS, self.holds(SATS) // 2)


def test_an_override_also_names_an_action_that_only_a_later_seed_reaches(monkeypatch):
    monkeypatch.setattr(locked_funds, "STEPS_PER_GAME", 0)
    monkeypatch.setattr(search, "DEPLOYMENT_SAMPLES", 1)
    monkeypatch.setattr(search, "GAMES", 3)
    monkeypatch.setattr(search, "RARE", 0)
    monkeypatch.setattr(search, "REPEATS", 0)

    [alarm] = Vault.audit(quick=True, progress=False, seed=3).all_broken
    for name in ("take_fee", "take_bonus", "wind_up"):
        assert f'"{name}"' in alarm.declaration
