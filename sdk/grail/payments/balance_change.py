"""How a transaction changes one wallet's balances, and the limits to which a user holds that."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import zip_longest
from typing import NamedTuple

from grail.display import format_amount
from grail.draft.assembled import Assembled
from grail.draft.draft import CARRIER
from grail.errors import LimitMissed
from grail.payments.flow import Flow
from grail.protocol.charms.app import TOKEN, App, Data
from grail.types import TxOut
from grail.wallet.names import Labels

SATS = "sats"
"""The name of the spendable sats, among those of tokens."""

ALL_SATS = "all sats"
"""The name of a limit on the spendable sats together with those in the wallet's token outputs."""


class _Output(NamedTuple):
    """An output that a transaction spends or creates. A state of an app has None as its units."""

    is_own: bool
    sats: int
    charms: Mapping[str, int | None]


class BalanceBounds(NamedTuple):
    """The worst change of each balance, by name; 0 for any other. If `is_exact`, the only one.

    The limit of the spendable sats leaves room for token outputs, whose number depends on the
    wallet's coins. `all_sats` keeps that room from going to the miners, or to anybody else.
    """

    limits: Mapping[str, int]
    is_exact: bool = False
    all_sats: int | None = None

    def deduct(self, fee: int, token_output_sats: int) -> BalanceBounds:
        """Return the bounds that are left after the wallet has split its coins."""
        limits = {**self.limits, SATS: self.limits.get(SATS, 0) + fee + token_output_sats}
        all_sats = None if self.all_sats is None else self.all_sats + fee
        return self._replace(limits=limits, all_sats=all_sats)


@dataclass(frozen=True)
class BalanceChange:
    """The effect of transactions on a wallet. Negative numbers are payments.

    - `tokens`: the units, by the tokens' names.
    - `sats`: the change of the spendable sats, which includes the two numbers below.
    - `fee`: the miners' fee.
    - `token_output_sats`: the sats that go into token outputs, of any owner. Negative if freed.
    - `own_token_output_sats`: the part of those that is in the wallet's own token outputs.
    """

    tokens: Mapping[str, int]
    sats: int
    fee: int
    token_output_sats: int
    own_token_output_sats: int

    @classmethod
    def from_drafts(
        cls, drafts: Iterable[Assembled], script: bytes, labels: Labels
    ) -> BalanceChange:
        """Return what these transactions would do to the owner of a script."""

        def describe(output: TxOut, charms: Mapping[App, Data] | None) -> _Output:
            units = {
                labels.format_token(app): data
                if app.tag == TOKEN and isinstance(data, int)
                else None
                for app, data in (charms or {}).items()
            }
            return _Output(output.script == script, output.sats, units)

        spent, created = list[_Output](), list[_Output]()
        for draft in drafts:
            spent += (describe(spend.coin.output, spend.coin.charms) for spend in draft.spends)
            charms = draft.spell.outs if draft.spell else ()
            created += (describe(*pair) for pair in zip_longest(draft.tx.outputs, charms))
        return cls._from_outputs(spent, created)

    @classmethod
    def from_flows(cls, flows: Sequence[Flow], owner: str) -> BalanceChange:
        """Return what these transactions have done to the wallet with this name."""
        spent = (part for flow in flows for part in flow.spent)
        created = (part for flow in flows for part in flow.made)
        return cls._from_outputs(
            [_Output(part.whose == owner, part.sats, part.charms) for part in spent],
            [_Output(part.whose == owner, part.sats, part.charms) for part in created],
        )

    @classmethod
    def _from_outputs(cls, spent: Sequence[_Output], created: Sequence[_Output]) -> BalanceChange:
        tokens = Counter[str]()
        sats = fee = own_carriers = others_carriers = 0
        for sign, outputs in (-1, spent), (1, created):
            for output in outputs:
                fee -= sign * output.sats
                if not output.charms:
                    sats += sign * output.sats if output.is_own else 0
                elif output.is_own:
                    own_carriers += sign * output.sats
                    tokens.update({name: sign * (n or 0) for name, n in output.charms.items()})
                else:  # any further sats, such as an order's tip, are a payment
                    others_carriers += sign * min(output.sats, CARRIER)
        if others_carriers < 0:  # a closed coin's sats may return to its owner, not to this wallet
            paid_out = sum(each.sats for each in created if not (each.is_own or each.charms))
            # The wallet gets them if they enter its own token outputs, as after a cancelled order.
            others_carriers = min(others_carriers + paid_out + max(own_carriers, 0), 0)
        changed_tokens = {name: units for name, units in tokens.items() if units}
        return cls(changed_tokens, sats, fee, own_carriers + others_carriers, own_carriers)

    @property
    def balances(self) -> dict[str, int]:
        """The change of each balance, with the spendable sats as `sats`."""
        return {**self.tokens, SATS: self.sats}

    @property
    def all_sats(self) -> int:
        """The change of the spendable sats together with those in the wallet's token outputs."""
        return self.sats + self.own_token_output_sats

    @property
    def transferred_sats(self) -> int:
        """The sats that the wallet gets from others, apart from the fee and the token outputs."""
        # A peg-in pays both of these from its deposit, which is not a part of any balance.
        return self.sats + self.fee + self.token_output_sats if self.sats else 0

    def check(self, bounds: BalanceBounds, labels: Labels) -> None:
        """Raise `LimitMissed` if a balance's change is out of its bounds."""
        balances = self.balances
        for name in dict.fromkeys([*bounds.limits, *balances]):
            units, limit = balances.get(name, 0), bounds.limits.get(name, 0)
            if units == limit or (units > limit and not bounds.is_exact):
                continue
            token = labels.denominations.get_denomination(name)
            verb, bound = ("get", "minimum") if limit > 0 else ("pay", "maximum")
            current = max(units, 0) if limit > 0 else -units
            if units > limit:
                bound = "quoted"
            error = LimitMissed(
                "StaleTip",
                f"not sent: you would {verb} {format_amount(current, token)}, but the card shows "
                f"{format_amount(abs(limit), token)}",
                hint="check a new card, and send its terms",
            )
            error.details = {"token": name, "current": str(current), bound: str(abs(limit))}
            if bound == "quoted":
                error.details = {**error.details, "direction": verb}
            raise error
        if bounds.all_sats is not None and self.all_sats < bounds.all_sats:
            error = LimitMissed(
                "StaleTip",
                f"not sent: with a miners' fee of {format_amount(self.fee)}, this would cost "
                f"{format_amount(bounds.all_sats - self.all_sats)} more than the card allows",
                hint="check a new card, and send its terms",
            )
            error.details = {"token": SATS, "fee": str(self.fee)}
            raise error


class Drafted(Exception):
    """Ends the call of a wallet that `is_dry_run`, with the transactions that it would send."""

    def __init__(self, *drafts: Assembled) -> None:
        super().__init__("the call was a dry run")
        self.drafts = drafts
