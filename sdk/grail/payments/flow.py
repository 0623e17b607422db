"""A transaction as a picture: who gave what to whom, all its coins, and who signed."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from types import MappingProxyType

from grail.bitcoin import addresses
from grail.bitcoin.script import Op
from grail.bitcoin.tx import Tx
from grail.display import Cell, Html, format_amount, tag, transfers
from grail.display.amounts import (
    BTC,
    DenominatedDict,
    Denominations,
    attach_denominations,
    get_denominations,
)
from grail.display.coin_bands import CoinBand, draw_coin_bands
from grail.display.transfers import CREATED, DESTROYED, MINER, SATS, Transfer
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput
from grail.protocol.charms import spell
from grail.protocol.charms.anchor import spent_by_quorum
from grail.protocol.charms.app import TOKEN, App, Contract, Data
from grail.protocol.charms.history import COINBASE
from grail.protocol.charms.state import kind_of
from grail.storage.pickles import allow_missing_pickled_fields
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.app_addresses import find_payable_apps
from grail.wallet.ledger import Ledger
from grail.wallet.names import DEPOSIT_OF, Labels
from grail.wallet.payee import learn_owners

MOST = 6
"""Maximum number of coins drawn on each side. A payment may spend hundreds."""

MOST_SAID = 3
"""Maximum number of owners named in one line."""

VAULT = "the vault"
DEPOSIT = "a deposit"
ORDER = "an order"
MINED = "new coins"
NOBODY = "data, no coin"

QUORUM = "the operators"
"""The label for the signers if it is unknown which operators signed."""


@allow_missing_pickled_fields
@dataclass(frozen=True, slots=True)
class Part:
    """One input or output of the transaction.

    - `charms`: the units of each token by its name, and None for each state of an app.
    - `locked`: whether an app guards it as a separate coin, such as the collateral of a loan. The
      coin with the app's main state does not count.
    - `kept`: whether only the operators can spend it.
    - `waiting`: whether it is a payment to an app, which an action of that app has to collect.

    An output that contains only data is listed too, with `NOBODY` as its owner, so that the
    numbering of the outputs has no gap.
    """

    outpoint: OutPoint
    whose: str
    sats: int
    charms: DenominatedDict[int | None]
    locked: bool = False
    kept: bool = False
    waiting: bool = False

    @property
    def held(self) -> str:
        """What the coin holds, as text."""
        return ", ".join([*self.plain, *self.charmed])

    @property
    def plain(self) -> list[str]:
        """The coin's sats, as text. Empty for an output with data."""
        return [] if self.whose == NOBODY else [format_amount(self.sats)]

    @property
    def charmed(self) -> list[str]:
        """The coin's units and states, as text."""
        return format_charms(self.charms)


@dataclass(frozen=True, slots=True)
class Flow:
    """The coins of a transaction, and who signed it.

    - `spent`, `made`: the coins before and after the transaction.
    - `owners`: the wallets that signed.
    - `operators`: for each operator, whether it signed, as far as this is known.
    """

    spent: tuple[Part, ...]
    made: tuple[Part, ...]
    owners: tuple[str, ...]
    operators: Mapping[str, bool]
    doubt: str = ""
    """Why the token data (the spell) is invalid or unchecked. Then no tokens are shown."""

    @property
    def denominations(self) -> Denominations:
        """The decimals of the transaction's tokens."""
        decimals: dict[str, int] = {}
        for part in (*self.spent, *self.made):
            decimals.update(get_denominations(part.charms).decimals)
        return Denominations(decimals)

    def for_display(self) -> Flow:
        """Return the flow as people see it: see `Denominations.select_for_display`."""
        return self.with_btc() if self.denominations.decimals else self

    def with_btc(self, name: str = "zkBTC") -> Flow:
        """Return the flow with zkBTC counted in BTC, under a name that no other token has."""
        tokens = Denominations({**self.denominations.decimals, name: BTC.decimals})

        def convert(part: Part) -> Part:
            charms = {name if key == "zkBTC" else key: n for key, n in part.charms.items()}
            return replace(part, charms=attach_denominations(charms, tokens))

        spent = tuple(map(convert, self.spent))
        return replace(self, spent=spent, made=tuple(map(convert, self.made)))

    @property
    def happened(self) -> str:
        """One line about who paid and who got what. Empty if nothing changes hands.

        The amounts do not include the fee, which is shown separately. But if the fee was deducted
        from what somebody received, as in a peg-in or peg-out, the amounts are those after this
        deduction.
        """
        input_owners = {part.whose for part in self.spent}
        nets = {
            owner: self._compute_balance_change(owner)
            for owner in self.owners
            if owner in input_owners
        }
        if len(nets) != 1 or VAULT in input_owners:
            summary = self._format_balance_changes(nets, input_owners)
            return self._conversion_summary or (f"{summary} after the fee" if summary else "")
        fee = sum(part.sats for part in self.spent) - sum(part.sats for part in self.made)
        [net] = nets.values()
        net[SATS] += fee
        return self._format_balance_changes(nets, input_owners)

    def _format_balance_changes(
        self, nets: Mapping[str, Counter[str]], input_owners: Collection[str]
    ) -> str:
        """Return what the signers and the other parties paid and received, as text."""
        tokens = self.denominations
        recipients = dict.fromkeys(
            part.whose for part in self.made if part.whose not in input_owners
        )
        received_by = {
            owner: text
            for owner in recipients
            if (text := _format_amounts(self._compute_balance_change(owner), tokens))
        }
        newly_locked = _sum_amounts(part for part in self.made if part.locked)
        newly_locked.subtract(_sum_amounts(part for part in self.spent if part.locked))
        locked_outputs = sum(part.locked for part in self.made)
        locked_outputs -= sum(part.locked for part in self.spent)
        carriers = CARRIER * locked_outputs if len(nets) == 1 else 0
        clauses = []
        for owner, net in nets.items():
            locked = -net & newly_locked if len(nets) == 1 else Counter[str]()
            paid = _format_amounts(-net - locked, tokens)
            token_output_sats = self._count_token_output_sats(owner)
            gained = _format_amounts(net, tokens, token_output_sats)
            # The sats that only carry an app's coin stand apart from the amount, as on a card.
            if 0 < -carriers < net[SATS] and not token_output_sats:
                gained = _format_amounts(net - Counter({SATS: -carriers}), tokens)
                gained += f", and {format_amount(-carriers)} out of token outputs"
            locked_text = _format_amounts(locked, tokens)
            if 0 < carriers < locked[SATS]:
                locked_text = _format_amounts(locked - Counter({SATS: carriers}), tokens)
                locked_text += f", and {format_amount(carriers)} in token outputs"
            if paid and len(nets) == 1 and list(received_by.values()) == [paid]:
                suffix = f", and got {gained}" if gained else ""
                return f"{owner} paid {next(iter(received_by))} {paid}{suffix}"
            amounts_by_verb = {"paid": paid, "locked": locked_text, "got": gained}
            if phrases := [
                f"{verb} {amounts}" for verb, amounts in amounts_by_verb.items() if amounts
            ]:
                clauses.append(f"{owner} {' and '.join(phrases)}")
        clauses += [f"{owner} got {amounts}" for owner, amounts in received_by.items()]
        overflow = [f"{len(clauses) - MOST_SAID} others too"] if len(clauses) > MOST_SAID else []
        return "; ".join([*clauses[:MOST_SAID], *overflow])

    def _count_token_output_sats(self, owner: str) -> int:
        """Return the change of the sats in an owner's token outputs."""
        return sum(
            sign * part.sats
            for sign, parts in ((-1, self.spent), (1, self.made))
            for part in parts
            if part.whose == owner and part.charms
        )

    @property
    def _conversion_summary(self) -> str:
        """What the operators converted a deposit into. Empty for other transactions."""
        inputs = [part for part in self.spent if part.whose != VAULT]
        outputs = [part for part in self.made if part.whose not in {VAULT, NOBODY}]
        if set(self.owners) - {QUORUM} or len(inputs) != 1 or len(outputs) != 1:
            return ""
        return (
            f"{inputs[0].whose} of {inputs[0].held} became, after the fee, "
            f"{_format_amounts(_sum_amounts(outputs), self.denominations)}"
        )

    def gets(self, who: str, fee: int) -> dict[str, int]:
        """Return what a user gained, by token, not counting the fee. Payments are negative.

        If the difference in sats is only the 1,000 sats that carry a coin's charms, it is left out.
        """
        net = self._compute_balance_change(who)
        sats = net.pop(SATS, 0)
        carriers = self._carrier_changes
        own_carrier_sats = carriers[who]
        if not (self.is_fee_deducted(who) and sats in {0, own_carrier_sats}):
            sats += fee
        is_carrier = abs(sats) == CARRIER and sats in {
            own_carrier_sats,
            own_carrier_sats - carriers.total(),
        }
        return {
            **{token: units for token, units in sorted(net.items()) if units},
            **({"sats": sats} if sats and not is_carrier else {}),
        }

    def is_fee_deducted(self, who: str) -> bool:
        """Whether the fee of a user's call comes from a payout, as in a peg-in or peg-out."""
        input_owners = {part.whose for part in self.spent}
        return VAULT in input_owners or who not in input_owners

    @property
    def _carrier_changes(self) -> Counter[str]:
        """For each party, the change of its sats that only carry charms."""
        changes = Counter[str]()
        for sign, parts in ((-1, self.spent), (1, self.made)):
            for part in parts:
                if part.sats == CARRIER and part.charms:
                    changes[part.whose] += sign * CARRIER
        return changes

    def _compute_balance_change(self, owner: str) -> Counter[str]:
        net = _sum_amounts(part for part in self.made if part.whose == owner)
        net.subtract(_sum_amounts(part for part in self.spent if part.whose == owner))
        return net

    @property
    def transfers(self) -> list[Transfer]:
        """Who gave what to whom, in the order of a route. The fee comes last."""
        nets: dict[str, Counter[str]] = {SATS: Counter()}
        carriers = self._carrier_changes
        for sign, parts in ((-1, self.spent), (1, self.made)):
            for part in parts:
                for token, units in _sum_amounts([part]).items():
                    nets.setdefault(token, Counter())[part.whose] += sign * units
        sats = nets.pop(SATS)
        fees = []
        if (fee := -sats.total()) > 0:
            # As in `happened`: a signer pays the fee, unless it is deducted from what he gets.
            spends_vault = any(part.whose == VAULT for part in self.spent)
            signers = [owner for owner in self.owners if owner in sats and not spends_vault]
            payer = min(signers or sats, key=sats.__getitem__)
            sats[payer] += fee
            note = "fee, deducted from the payout" if payer == VAULT else "fee"
            fees.append(Transfer(payer, MINER, SATS, fee, note, minor=True))
        all_transfers = [
            transfer
            for token, net in nets.items()
            for transfer in self._list_token_transfers(token, net)
        ]
        carrier_note = "in token outputs" if all_transfers else "in the app's state output"
        for transfer in transfers.infer_transfers(SATS, sats):
            is_carrier = transfer.units in {carriers[transfer.taker], -carriers[transfer.giver]}
            all_transfers.append(
                replace(transfer, note=carrier_note, minor=True) if is_carrier else transfer
            )
        return transfers.order_transfers([*all_transfers, *fees], self.owners)

    def _list_token_transfers(self, token: str, nets: Counter[str]) -> list[Transfer]:
        """The transfers of one token. New units come from the token's app, if that takes part."""
        supply_change = nets.total()
        parties = {part.whose for part in (*self.spent, *self.made) if part.kept}
        names = (VAULT,) if token == "zkBTC" else (token, f"app {token}")  # noqa: S105
        issuer = next((name for name in names if name in parties), "")
        supply_party = CREATED if supply_change > 0 else DESTROYED
        token_transfers = []
        for transfer in transfers.infer_transfers(token, {**nets, supply_party: -supply_change}):
            if transfer.giver == supply_party and issuer not in {"", transfer.taker}:
                token_transfers.append(replace(transfer, giver=issuer, note=CREATED))
            elif transfer.taker == supply_party and issuer not in {"", transfer.giver}:
                token_transfers.append(replace(transfer, taker=issuer, note=DESTROYED))
            else:
                token_transfers.append(transfer)
        return token_transfers

    @property
    def change(self) -> frozenset[OutPoint]:
        """The change outputs: new coins that return a part of a signer's inputs to that signer."""
        if not self.happened:
            return frozenset()
        nets = {owner: self._compute_balance_change(owner) for owner in self.owners}
        return frozenset(
            part.outpoint
            for part in self.made
            if part.whose in nets
            and None not in part.charms.values()
            and all(nets[part.whose][token] <= 0 for token in part.charms or (SATS,))
        )

    def rows(self) -> list[Sequence[Cell]]:
        """Return the transaction as text: a line for each coin, and a line for the signers."""
        rows: list[Sequence[Cell]] = []
        for label, parts in (("input", self.spent), ("output", self.visible_outputs)):
            rows += [
                (label, f"{part.whose}{_format_marker(part, self.change)}: {part.held}")
                for part in parts[:MOST]
            ]
            if len(parts) > MOST:
                rows.append((label, _format_remaining_coins(parts)))
        return [*rows, ("signed by", self.signed)]

    @property
    def signed(self) -> str:
        """Who signed, as text."""
        count = f"{sum(self.operators.values())} of {len(self.operators)} operators"
        return " and ".join([*self.owners, *([count] if self.operators else [])])

    def draw(
        self,
        to: Callable[[Part], str] = lambda _: "",
        absent: Collection[str] = (),
        *,
        unfolded: bool = False,
    ) -> Html:
        """Return a picture of the transfers, the coins and the operators.

        The coins are bands whose width is proportional to their sats. They appear on a click,
        unless they are `unfolded`. Each operator is a square. A square is full if the operator
        signed. It is crossed out if the operator is `absent`, which means that it was asked and did
        not help. `to` returns the URL that a coin and its owner link to.
        """
        counts = f"inputs ({len(self.spent):,}) and outputs ({len(self.visible_outputs):,})"
        attributes = {"open": ""} if unfolded else {}
        coins = tag("details", tag("summary", counts), self.draw_coins(to), **attributes)
        unsigned = {name for name, signed in self.operators.items() if not signed}
        legend = ["hollow: not needed"] if unsigned - {*absent} else []
        legend += ["crossed out: failed to sign"] if unsigned & {*absent} else []
        quorum: list[str] = [squares(self.operators, absent=absent)] if self.operators else []
        quorum += [f"({'; '.join(legend)})"] if legend else []
        signed_by = (
            tag("div", "signed by ", self.signed, " ", *quorum, class_="by") if self.signed else ""
        )
        warning = tag("div", f"tokens not shown: {self.doubt}", class_="bad") if self.doubt else ""
        return tag("div", self.draw_transfers(to), coins, signed_by, warning, class_="drawn")

    @property
    def visible_outputs(self) -> list[Part]:
        """The outputs that somebody can spend."""
        return [part for part in self.made if part.whose != NOBODY]

    def draw_transfers(self, to: Callable[[Part], str] = lambda _: "") -> Html:
        """Return only the arrows of `draw`."""
        parts = {part.whose: part for part in (*self.spent, *self.visible_outputs)}
        return transfers.draw_transfers(
            self.transfers,
            self.denominations,
            lambda owner: to(parts[owner]) if owner in parts else "",
        )

    def draw_coins(self, to: Callable[[Part], str] = lambda _: "") -> Html:
        """Return only the bands of `draw`, with their legend."""
        fee = sum(part.sats for part in self.spent) - sum(part.sats for part in self.made)
        fee_strands = [CoinBand("fee", [format_amount(fee)], fee, "fee")] if fee > 0 else []
        outputs = self.visible_outputs
        bands = draw_coin_bands(
            _build_strands(self.spent, (), to),
            [*_build_strands(outputs, self.change, to), *fee_strands],
        )
        return Html(bands + _render_legend([*self.spent, *outputs]))


def _render_legend(parts: Sequence[Part]) -> Html:
    """Explain the widths of the bands, and their colours if there are two."""
    token_note = ", whatever tokens it holds" if any(part.charms for part in parts) else ""
    colours = [
        *(tag("i", class_="own"), "\N{NO-BREAK SPACE}spent with its owner's key "),
        *(tag("i", class_="kept"), "\N{NO-BREAK SPACE}spent with the operators' signature"),
    ]
    colour_legend = colours if any(part.kept for part in parts) else []
    return tag(
        "div", f"A band's width shows the coin's sats{token_note}.", *colour_legend, class_="key"
    )


def squares(
    operators: Mapping[str, bool],
    full: str = "signed",
    hollow: str = "did not sign",
    absent: Collection[str] = (),
) -> Html:
    """Return a square for each operator: full if it signed, crossed out if it is `absent`.

    `full` and `hollow` are texts for the tooltips.
    """
    elements: list[str] = []
    for (name, signed), short_name in zip(operators.items(), short_names(operators), strict=True):
        tooltip = full if signed else hollow
        attributes = (
            {"style": "text-decoration:line-through"} if name in absent and not signed else {}
        )
        elements += [
            tag("b" if signed else "i", short_name, title=f"{name} {tooltip}", **attributes),
            " ",
        ]
    return tag("span", *elements, class_="quorum")


def short_names(names: Collection[str]) -> list[str]:
    """Shorten names that differ only in a number: operator-01 and operator-02 become 01 and 02."""
    matches = [match for name in names if (match := re.fullmatch(r"(.*?)(\d+)", name))]
    are_numbered = len(matches) == len(names) and len({match[1] for match in matches}) == 1
    return [match[2] for match in matches] if are_numbered else list(names)


def _sum_amounts(parts: Iterable[Part]) -> Counter[str]:
    total = Counter[str]()
    for part in parts:
        total[SATS] += part.sats
        total.update({token: units for token, units in part.charms.items() if units is not None})
    return total


def _format_amounts(net: Counter[str], tokens: Denominations, token_output_sats: int = 0) -> str:
    """Return the positive amounts as text, with the tokens first."""
    phrases = [
        format_amount(count, tokens.get_denomination(token))
        for token, count in sorted(net.items())
        if count > 0 and token != SATS
    ]
    sats = net[SATS]
    if sats > 0:
        is_with_token = len(phrases) == 1 and sats in {CARRIER, token_output_sats}
        carrier_note = " in token outputs" if is_with_token else ""
        phrases.append(f"{format_amount(sats)}{carrier_note}")
    return " and ".join(filter(None, [", ".join(phrases[:-1]), *phrases[-1:]]))


def _format_marker(part: Part, change: Collection[OutPoint]) -> str:
    if part.waiting:
        return " (waiting)"
    return " (locked)" if part.locked else " (change)" if part.outpoint in change else ""


def _build_strands(
    parts: Sequence[Part], change: Collection[OutPoint], get_url: Callable[[Part], str]
) -> list[CoinBand]:
    """Return the coins of one side. If there are too many to draw, the last ones are combined."""
    strands = [
        CoinBand(
            part.whose + _format_marker(part, change),
            _format_coin_label(part),
            part.sats,
            "fee" if part.whose == MINED else "kept" if part.kept else "own",
            str(part.outpoint),
            get_url(part),
        )
        for part in parts[:MOST]
    ]
    if len(parts) > MOST:
        remaining_sats = sum(part.sats for part in parts[MOST:])
        strands.append(
            CoinBand(
                f"{len(parts) - MOST:,} more",
                [format_amount(remaining_sats)],
                remaining_sats,
                "own",
            )
        )
    return strands


def _format_coin_label(part: Part) -> list[str]:
    """Return the lines of a coin's label, without the sats of a coin that only carries charms."""
    tokens = get_denominations(part.charms)
    units = [
        format_amount(count, tokens.get_denomination(token))
        for token, count in part.charms.items()
        if count is not None
    ]
    if part.sats == CARRIER and part.charms:
        return units or ["app state"]
    return [*units, *part.plain]


def _format_remaining_coins(parts: Sequence[Part]) -> str:
    return f"{len(parts) - MOST:,} more: {format_amount(sum(part.sats for part in parts[MOST:]))}"


def format_senders(flow: Flow) -> str:
    """Name the wallets that signed a transaction, without the operators."""
    return " and ".join(owner for owner in flow.owners if owner != QUORUM) or "somebody"


def build_flow(
    tx: Tx,
    ledger: Ledger,
    labels: Labels,
    operators: Mapping[str, bool] = MappingProxyType({}),
    *,
    outputs: Outputs | None = None,
) -> Flow | None:
    """Return a signed transaction's coins and signers.

    Returns None if the ledger lacks one of its inputs. `operators` tells for each operator whether
    it signed, as far as this is known. A caller with many transactions calls `learn_owners` once,
    and shares its `outputs` among them.
    """
    if outputs is None:
        learn_owners(labels, ledger.network.chain)
        outputs = Outputs(ledger, labels)
    signer_names = set[str]()
    if tx.inputs[0].outpoint == COINBASE:
        input_parts = [
            Part(
                COINBASE, MINED, sum(output.sats for output in tx.outputs), attach_denominations({})
            )
        ]
    else:
        parents = [ledger.get_seen_tx(txin.outpoint.txid) for txin in tx.inputs]
        prevouts = [
            parent.outputs[txin.outpoint.vout]
            for txin, parent in zip(tx.inputs, parents, strict=True)
            if parent is not None
        ]
        if len(prevouts) < len(parents):
            return None
        guarded = spent_by_quorum(tx, prevouts, ledger.record, ledger.network)
        input_charms = _read_input_charms(tx, ledger)
        input_parts = []
        for index, (txin, prevout) in enumerate(zip(tx.inputs, prevouts, strict=True)):
            charms = input_charms[index]
            is_script_path = len(txin.witness) > 1
            escrow = is_script_path or index in guarded
            input_parts.append(outputs.part(txin.outpoint, prevout, charms, escrow=escrow))
            if index not in guarded:
                signer_names.add("its owner" if is_script_path else input_parts[-1].whose)
            elif not operators:
                signer_names.add(QUORUM)
    verdict = ledger.get_verdict(tx.txid)
    # Without the ledger's verdict, take the spell as it is: the sending wallet has checked it.
    output_charms = (
        _read_unchecked_charms(tx) if verdict is None else dict(enumerate(verdict.charms))
    )
    output_parts = [
        Part(outpoint, NOBODY, output.sats, attach_denominations({}))
        if output.script[:1] == bytes([Op.RETURN])
        else outputs.part(outpoint, output, output_charms.get(outpoint.vout) or {})
        for outpoint, output in (
            (tx.outpoint(index), txout) for index, txout in enumerate(tx.outputs)
        )
    ]
    spell_error = (
        str(verdict.refusal) if verdict is not None and verdict.refusal is not None else ""
    )
    signers = dict(sorted(operators.items()))
    return Flow(
        tuple(input_parts), tuple(output_parts), tuple(sorted(signer_names)), signers, spell_error
    )


class Outputs:
    """Finds the owners of outputs, and labels them with the names that this machine has."""

    def __init__(self, ledger: Ledger, labels: Labels) -> None:
        self._ledger = ledger
        self._labels = labels

    def part(
        self, at: OutPoint, output: TxOut, charms: Mapping[App, Data], *, escrow: bool = False
    ) -> Part:
        """Describe an output with these charms. `escrow` says that it is an escrow or a deposit."""
        locked = any(
            kind_of(state) and self._is_guarded(output, app.contract)
            for app, state in charms.items()
        )
        holdings = named(charms, self._labels)
        may_wait = output.script not in self._labels.owners and None not in holdings.values()
        if may_wait and (payee := self._receiving_apps.get(output.script)) is not None:
            return Part(
                at, self._format_app_name(payee), output.sats, holdings, kept=True, waiting=True
            )
        owner, is_guarded = self._find_owner(output, charms, escrow=escrow)
        return Part(at, owner, output.sats, holdings, locked, is_guarded)

    @cached_property
    def _receiving_apps(self) -> Mapping[bytes, Contract]:
        return find_payable_apps(self._ledger)

    def _format_app_name(self, contract: Contract) -> str:
        """Return an app's name in a form that no wallet has, since both may have the same name."""
        name = self._labels.format_token(contract.token)
        return f"app {name}" if name in self._labels.owners.values() else name

    def _is_guarded(self, output: TxOut, contract: Contract) -> bool:
        return output.script in self._ledger.record.guarded(contract, self._ledger.network)

    def _find_owner(
        self, output: TxOut, charms: Mapping[App, Data], *, escrow: bool
    ) -> tuple[str, bool]:
        """Return an output's owner, and whether only the operators can spend it."""
        labels = self._labels
        if output.script in labels.owners:
            owner = labels.owners[output.script]
            return owner, escrow or owner.endswith(DEPOSIT_OF)
        zkbtc = labels.resolve_app("zkBTC").contract
        for contract in {zkbtc, *(app.contract for app in charms)}:
            if self._is_guarded(output, contract):
                return self._format_app_name(contract) if charms else VAULT, True
        if escrow:
            return ORDER if charms else DEPOSIT, True
        return _format_address(output.script, self._ledger.network.chain.hrp), False


def named(charms: Mapping[App, Data], labels: Labels) -> DenominatedDict[int | None]:
    """Return charms by their local names: first tokens with their units, then states with None."""
    holdings: dict[str, int | None] = {}
    for app, data in charms.items():
        if app.tag == TOKEN:
            holdings[labels.format_token(app)] = data
        else:
            holdings[f"state of {labels.format_token(app.contract.token)}"] = None
    ordered = dict(sorted(holdings.items(), key=lambda item: (item[1] is None, item[0])))
    return attach_denominations(ordered, labels.denominations.select(holdings))


def format_charms(charms: DenominatedDict[int | None]) -> list[str]:
    """Format each token and each state in a result of `named`."""
    tokens = get_denominations(charms)
    return [
        name if n is None else format_amount(n, tokens.get_denomination(name))
        for name, n in charms.items()
    ]


def _read_input_charms(tx: Tx, ledger: Ledger) -> list[Mapping[App, Data]]:
    """Return the charms of each coin that a transaction spends."""
    # A reorg that drops a call with its parent deletes both verdicts. The wallet had checked the
    # parent's spell, and without its charms the call's change would look like a gain.
    is_dropped_spell = not ledger.is_live(tx.txid) and spell.readable(tx) is not None
    charms: dict[Txid, Mapping[int, Mapping[App, Data] | None]] = {}
    for txid in {txin.outpoint.txid for txin in tx.inputs}:
        if verdict := ledger.get_verdict(txid):
            charms[txid] = dict(enumerate(verdict.charms))
        elif is_dropped_spell and (parent := ledger.get_seen_tx(txid)):
            charms[txid] = _read_unchecked_charms(parent)
        else:
            charms[txid] = {}
    return [charms[txin.outpoint.txid].get(txin.outpoint.vout) or {} for txin in tx.inputs]


def _read_unchecked_charms(tx: Tx) -> dict[int, Mapping[App, Data]]:
    """Return the charms of each output as the spell states them, without checking them."""
    tx_spell = spell.readable(tx)
    return dict(enumerate(tx_spell.outs)) if tx_spell else {}


def _format_address(script: bytes, hrp: str) -> str:
    try:
        return addresses.to_address(script, hrp)
    except InvalidInput:
        return f"script {script.hex()}"
