"""Publishes the next roster (list of operators), and shows what the operators guard.

Anybody may publish a roster. The quorum signs the transaction only if the operators agreed on that
roster. A new roster does not move the guarded coins.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from grail.apps.zkbtc.roster import draft_roster
from grail.bitcoin.addresses import Roster
from grail.client.results.reserves import Reserves
from grail.codec import encode
from grail.display import Renderable
from grail.errors import InvalidInput
from grail.payments import coin_selection, hints, recovery
from grail.payments.receipt import Receipt
from grail.payments.session import Session
from grail.protocol.charms.app import units
from grail.protocol.requests.roster import next_roster_fields
from grail.wallet.account import Account


async def publish_roster(
    session: Session,
    account: Account,
    roster: Roster,
    *,
    give_up: bool = False,
    fee_rate: int | None = None,
) -> Receipt:
    """Publish the next roster on the chain, signed by the quorum. `account` pays the fee.

    The operators must have agreed on exactly this roster. It takes effect k blocks after its
    transaction is confirmed. Raises `QuorumNotReached`. Raises `InvalidInput` if an earlier
    roster's transaction is still unconfirmed.

    A repeated call finishes the transaction of the first one. With `give_up`, this may spend the
    coins of the account's other unfinished transactions, such as that of a roster that was refused.
    """
    intent = encode(["roster", *next_roster_fields(roster)])
    if (receipt := await recovery.resume_call(session, account.script, intent)) is not None:
        return receipt
    nft_coins = [
        coin for coin in session.ledger.holders(session.zkbtc.nft) if coin.height is not None
    ]
    if len(nft_coins) != 1:
        raise InvalidInput(
            "a spend of the Grail NFT is not in a block yet", hint="wait for the next block"
        )
    funding = session.purse(account.script, intent=intent, give_up=give_up, fee_rate=fee_rate)
    build = partial(draft_roster, session.context(), session.apps.zkbtc, nft_coins[0], roster)
    built = build(coin_selection.protect_payments(session, funding, build))
    hints.notify_of_dropped_conflicts(session, account.script, built)
    return await session.complete("roster", built, account, intent=intent, give_up=give_up)


async def read_reserves(session: Session) -> Reserves:
    """The present reserves, including unconfirmed coins."""
    await session.refresh()
    ledger = session.ledger
    zkbtc = session.zkbtc
    script_sets = (
        ledger.record.guarded(contract, session.network) for contract in ledger.list_contracts()
    )
    guarded_scripts = {script for scripts in script_sets for script in scripts}
    coins = [
        coin
        for coin in ledger.list_coins_at_scripts(guarded_scripts)
        if zkbtc.nft not in coin.charms
    ]
    supply = sum(units(coin.charms, zkbtc.token) for coin in ledger.holders(zkbtc.token))
    vault_scripts = ledger.record.guarded(zkbtc, session.network)
    vault = tuple(coin for coin in coins if not coin.charms and coin.output.script in vault_scripts)
    app_coins = tuple(coin for coin in coins if coin.charms)
    epoch = ledger.record.epochs[-1]
    return Reserves(supply, vault, app_coins, epoch.number, epoch.start)


@dataclass(frozen=True, repr=False)
class RosterChanged(Renderable):
    """The result of a roster change: its spell, and the guarded amounts before and after it.

    `left` has the operators that are no longer in the roster. They run until `retire()` ends them.
    `moves` is always empty: no coins have to move, because their addresses stay valid.
    """

    _may_omit_rows = False

    epoch: int
    spell: Receipt
    moves: tuple[Receipt, ...]
    joined: tuple[str, ...]
    left: tuple[str, ...]
    before: Reserves
    after: Reserves

    @property
    def difference(self) -> int:
        """The sum of all differences in `lines`, in sats. It is 0 if nothing was lost."""
        return sum(abs(after - before) for _, before, after in self.lines[:3])

    @property
    def lines(self) -> tuple[tuple[str, int, int], ...]:
        """The name of each reserve, with its amount before and after the change."""
        before = self.before
        after = self.after
        return (
            ("sats of zkBTC outside", before.supply, after.supply),
            ("sats in the vault", before.vault, after.vault),
            ("sats under apps", before.port_sats, after.port_sats),
        )

    def as_dict(self) -> dict[str, Any]:
        """Return the fields as values for JSON."""
        return {
            "epoch": self.epoch,
            "joined": list(self.joined),
            "left": list(self.left),
            "spell": self.spell.as_dict(),
            "moves": [move.as_dict() for move in self.moves],
            "before": self.before.as_dict(),
            "after": self.after.as_dict(),
            "difference": self.difference,
        }

    @property
    def title(self) -> str:
        """A sentence with the operators that joined and left."""
        phrases = [
            f"{' '.join(names)} {change}"
            for change, names in (("joined", self.joined), ("left", self.left))
            if names
        ]
        changes = ", ".join(phrases) or "the same operators"
        return (
            f"roster of epoch {self.epoch}: {changes}; the group key and all addresses are "
            "unchanged"
        )

    def _title(self) -> str:
        return self.title

    def _head(self) -> Sequence[str]:
        return ("", "before", "after")

    def _rows(self) -> Sequence[tuple[str, int, int]]:
        # Programs may look up `lines` by their names, so those cannot follow the display.
        labels = "sats of zkBTC in circulation", "sats in the vault", "sats held by apps"
        return [(label, *line[1:]) for label, line in zip(labels, self.lines, strict=True)]
