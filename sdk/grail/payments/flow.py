"""A transaction as a picture: who gave what to whom, all its coins, and who signed."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from types import MappingProxyType

from grail.bitcoin import addresses
from grail.bitcoin.script import Op
from grail.bitcoin.tx import Tx
from grail.display import Cell, Html, amount, tag, transfers
from grail.display.coin_bands import Strand, draw
from grail.display.transfers import CREATED, DESTROYED, MINER, SATS, Transfer
from grail.draft.draft import CARRIER
from grail.errors import InvalidInput
from grail.protocol.charms import spell
from grail.protocol.charms.anchor import spent_by_quorum
from grail.protocol.charms.app import TOKEN, App, Contract, Data
from grail.protocol.charms.history import COINBASE
from grail.protocol.charms.state import kind_of
from grail.storage.pickles import with_new_fields
from grail.types import OutPoint, TxOut
from grail.wallet.app_addresses import receiving_apps
from grail.wallet.ledger import Ledger
from grail.wallet.names import DEPOSIT_OF, Labels
from grail.wallet.payee import learn_owners

MOST = 6
"""Maximum number of coins drawn on each side. A payment may spend hundreds."""

MOST_SAID = 3
"""Maximum number of owners named in one line."""

VAULT, DEPOSIT, ORDER = "the vault", "a deposit", "an order"
MINED, NOBODY = "new coins", "data, no coin"

QUORUM = "the operators"
"""The label for the signers if it is unknown which operators signed."""


@with_new_fields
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
    charms: Mapping[str, int | None]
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
        return [] if self.whose == NOBODY else [amount(self.sats)]

    @property
    def charmed(self) -> list[str]:
        """The coin's units and states, as text."""
        return [what if n is None else amount(n, what) for what, n in self.charms.items()]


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
    def happened(self) -> str:
        """One line about who paid and who got what. Empty if nothing changes hands.

        The amounts do not include the fee, which is shown separately. But if the fee was deducted
        from what somebody received, as in a peg-in or peg-out, the amounts are those after this
        deduction.
        """
        before = {part.whose for part in self.spent}
        nets = {who: self._net(who) for who in self.owners if who in before}
        if len(nets) != 1 or VAULT in before:
            said = self._changed(nets, before)
            return self._became or (f"{said} after the fee" if said else "")
        fee = sum(part.sats for part in self.spent) - sum(part.sats for part in self.made)
        [net] = nets.values()
        net[SATS] += fee
        return self._changed(nets, before)

    def _changed(self, nets: Mapping[str, Counter[str]], before: Collection[str]) -> str:
        """Return what signers and others paid and got. `before` are the owners of the inputs."""
        others = dict.fromkeys(part.whose for part in self.made if part.whose not in before)
        got = {who: text for who in others if (text := _amounts(self._net(who)))}
        into = _total(part for part in self.made if part.locked)
        into.subtract(_total(part for part in self.spent if part.locked))
        said = []
        for who, net in nets.items():
            locked = -net & into if len(nets) == 1 else Counter[str]()
            paid, gained = _amounts(-net - locked), _amounts(net)
            if paid and len(nets) == 1 and list(got.values()) == [paid]:
                back = f", and got {gained}" if gained else ""
                return f"{who} paid {next(iter(got))} {paid}{back}"
            did = {"paid": paid, "locked": _amounts(locked), "got": gained}
            if does := [f"{verb} {amounts}" for verb, amounts in did.items() if amounts]:
                said.append(f"{who} {' and '.join(does)}")
        said += [f"{who} got {amounts}" for who, amounts in got.items()]
        more = [f"{len(said) - MOST_SAID} others too"] if len(said) > MOST_SAID else []
        return "; ".join([*said[:MOST_SAID], *more])

    @property
    def _became(self) -> str:
        """What the operators converted a deposit into. Empty for other transactions."""
        given = [part for part in self.spent if part.whose != VAULT]
        taken = [part for part in self.made if part.whose not in {VAULT, NOBODY}]
        if set(self.owners) - {QUORUM} or len(given) != 1 or len(taken) != 1:
            return ""
        return (
            f"{given[0].whose} of {given[0].held} became, after the fee, {_amounts(_total(taken))}"
        )

    def gets(self, who: str, fee: int) -> dict[str, int]:
        """Return what a user gained, by token, not counting the fee. Payments are negative.

        If the difference in sats is only the 1,000 sats that carry a coin's charms, it is left out.
        """
        net = self._net(who)
        sats, carriers = net.pop(SATS, 0), self._carriers
        own, before = carriers[who], {part.whose for part in self.spent}
        deducted = VAULT in before or who not in before  # from a payout, as in a peg-in or peg-out
        if not (deducted and sats in {0, own}):
            sats += fee
        carries = abs(sats) == CARRIER and sats in {own, own - carriers.total()}
        return {
            **{what: units for what, units in sorted(net.items()) if units},
            **({"sats": sats} if sats and not carries else {}),
        }

    @property
    def _carriers(self) -> Counter[str]:
        """For each party, the change of its sats that only carry charms."""
        found = Counter[str]()
        for sign, parts in ((-1, self.spent), (1, self.made)):
            for part in parts:
                if part.sats == CARRIER and part.charms:
                    found[part.whose] += sign * CARRIER
        return found

    def _net(self, who: str) -> Counter[str]:
        net = _total(part for part in self.made if part.whose == who)
        net.subtract(_total(part for part in self.spent if part.whose == who))
        return net

    @property
    def transfers(self) -> list[Transfer]:
        """Who gave what to whom, in the order of a route. The fee comes last."""
        nets: dict[str, Counter[str]] = {SATS: Counter()}
        carriers = self._carriers
        for sign, parts in ((-1, self.spent), (1, self.made)):
            for part in parts:
                for what, units in _total([part]).items():
                    nets.setdefault(what, Counter())[part.whose] += sign * units
        sats, fees = nets.pop(SATS), []
        if (fee := -sats.total()) > 0:
            # As in `happened`: a signer pays the fee, unless it is deducted from what he gets.
            vault = any(part.whose == VAULT for part in self.spent)
            signers = [who for who in self.owners if who in sats and not vault]
            payer = min(signers or sats, key=sats.__getitem__)
            sats[payer] += fee
            note = "fee, deducted from the payout" if payer == VAULT else "fee"
            fees.append(Transfer(payer, MINER, SATS, fee, note, minor=True))
        found = [each for what, net in nets.items() for each in self._moved(what, net)]
        tied = "tied to the tokens" if found else "tied to the app's state"
        for each in transfers.matched(SATS, sats):
            carries = each.units in {carriers[each.taker], -carriers[each.giver]}
            found.append(replace(each, note=tied, minor=True) if carries else each)
        return transfers.in_order([*found, *fees], self.owners)

    def _moved(self, token: str, nets: Counter[str]) -> list[Transfer]:
        """The transfers of one token. New units come from the token's app, if that takes part."""
        supply = nets.total()
        parties = {part.whose for part in (*self.spent, *self.made) if part.kept}
        names = (VAULT,) if token == "zkBTC" else (token, f"app {token}")  # noqa: S105
        issuer = next((name for name in names if name in parties), "")
        nobody, found = CREATED if supply > 0 else DESTROYED, []
        for each in transfers.matched(token, {**nets, nobody: -supply}):
            if each.giver == nobody and issuer not in {"", each.taker}:
                found.append(replace(each, giver=issuer, note=CREATED))
            elif each.taker == nobody and issuer not in {"", each.giver}:
                found.append(replace(each, taker=issuer, note=DESTROYED))
            else:
                found.append(each)
        return found

    @property
    def change(self) -> frozenset[OutPoint]:
        """The change outputs: new coins that return a part of a signer's inputs to that signer."""
        if not self.happened:
            return frozenset()
        nets = {who: self._net(who) for who in self.owners}
        return frozenset(
            part.outpoint
            for part in self.made
            if part.whose in nets
            and None not in part.charms.values()
            and all(nets[part.whose][what] <= 0 for what in part.charms or (SATS,))
        )

    def rows(self) -> list[Sequence[Cell]]:
        """Return the transaction as text: a line for each coin, and a line for the signers."""
        rows: list[Sequence[Cell]] = []
        coins = [part for part in self.made if part.whose != NOBODY]
        for what, parts in (("coin in", self.spent), ("coin out", coins)):
            rows += [
                (what, f"{part.whose}{_mark(part, self.change)}: {part.held}")
                for part in parts[:MOST]
            ]
            if len(parts) > MOST:
                rows.append((what, _rest(parts)))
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
        fee = sum(part.sats for part in self.spent) - sum(part.sats for part in self.made)
        paid = [Strand("fee", [amount(fee)], fee, "fee")] if fee > 0 else []
        made = [part for part in self.made if part.whose != NOBODY]
        change = self.change
        coins = tag(
            "details",
            tag("summary", f"all coins: {len(self.spent):,} spent, {len(made):,} new"),
            draw(_strands(self.spent, (), to), [*_strands(made, change, to), *paid]),
            _key([*self.spent, *made]),
            **({"open": ""} if unfolded else {}),
        )
        parts = {part.whose: part for part in (*self.spent, *made)}
        drawn = transfers.draw(self.transfers, lambda who: to(parts[who]) if who in parts else "")
        unsigned = {name for name, signed in self.operators.items() if not signed}
        legend = ["hollow: not needed"] if unsigned - {*absent} else []
        legend += ["crossed out: no help"] if unsigned & {*absent} else []
        quorum: list[str] = [squares(self.operators, absent=absent)] if self.operators else []
        quorum += [f"({'; '.join(legend)})"] if legend else []
        signed_by = (
            tag("div", "signed by ", self.signed, " ", *quorum, class_="by") if self.signed else ""
        )
        doubt = tag("div", f"tokens not shown: {self.doubt}", class_="bad") if self.doubt else ""
        return tag("div", drawn, coins, signed_by, doubt, class_="drawn")


def _key(parts: Sequence[Part]) -> Html:
    """Explain the widths of the bands, and their colours if there are two."""
    tokens = ", whatever tokens it holds" if any(part.charms for part in parts) else ""
    colours = [
        *(tag("i", class_="own"), "\N{NO-BREAK SPACE}its owner spends it "),
        *(tag("i", class_="kept"), "\N{NO-BREAK SPACE}the operators guard it"),
    ]
    kept = colours if any(part.kept for part in parts) else []
    return tag("div", f"A band is as wide as the coin's sats{tokens}.", *kept, class_="key")


def squares(
    operators: Mapping[str, bool],
    full: str = "signed",
    hollow: str = "did not sign",
    absent: Collection[str] = (),
) -> Html:
    """Return a square for each operator: full if it signed, crossed out if it is `absent`.

    `full` and `hollow` are texts for the tooltips.
    """
    found: list[str] = []
    for (name, signed), short in zip(operators.items(), short_names(operators), strict=True):
        did = full if signed else hollow
        look = {"style": "text-decoration:line-through"} if name in absent and not signed else {}
        found += [tag("b" if signed else "i", short, title=f"{name} {did}", **look), " "]
    return tag("span", *found, class_="quorum")


def short_names(names: Collection[str]) -> list[str]:
    """Shorten names that differ only in a number: operator-01 and operator-02 become 01 and 02."""
    found = [each for name in names if (each := re.fullmatch(r"(.*?)(\d+)", name))]
    numbered = len(found) == len(names) and len({each[1] for each in found}) == 1
    return [each[2] for each in found] if numbered else list(names)


def _total(parts: Iterable[Part]) -> Counter[str]:
    total = Counter[str]()
    for part in parts:
        total[SATS] += part.sats
        total.update({what: n for what, n in part.charms.items() if n is not None})
    return total


def _amounts(net: Counter[str]) -> str:
    """Return the positive amounts as text, with the tokens first."""
    units = [amount(n, what) for what, n in sorted(net.items()) if n > 0 and what != SATS]
    sats = net[SATS]
    if sats > 0:
        tied = " tied to them" if len(units) == 1 and sats == CARRIER else ""
        units.append(f"{'the ' if tied else ''}{amount(sats)}{tied}")
    return " and ".join(filter(None, [", ".join(units[:-1]), *units[-1:]]))


def _mark(part: Part, change: Collection[OutPoint]) -> str:
    if part.waiting:
        return " (waiting)"
    return " (locked)" if part.locked else " (change)" if part.outpoint in change else ""


def _strands(
    parts: Sequence[Part], change: Collection[OutPoint], to: Callable[[Part], str]
) -> list[Strand]:
    """Return the coins of one side. If there are too many to draw, the last ones are combined."""
    found = [
        Strand(
            part.whose + _mark(part, change),
            _drawn(part),
            part.sats,
            "fee" if part.whose == MINED else "kept" if part.kept else "own",
            str(part.outpoint),
            to(part),
        )
        for part in parts[:MOST]
    ]
    if len(parts) > MOST:
        more = sum(part.sats for part in parts[MOST:])
        found.append(Strand(f"{len(parts) - MOST:,} more", [amount(more)], more, "own"))
    return found


def _drawn(part: Part) -> list[str]:
    """Return the lines of a coin's label, without the sats of a coin that only carries charms."""
    units = [amount(n, what) for what, n in part.charms.items() if n is not None]
    if part.sats == CARRIER and part.charms:
        return units or ["its state"]
    return [*units, *part.plain]


def _rest(parts: Sequence[Part]) -> str:
    return f"{len(parts) - MOST:,} more: {amount(sum(part.sats for part in parts[MOST:]))}"


def flow_of(
    tx: Tx,
    ledger: Ledger,
    labels: Labels,
    operators: Mapping[str, bool] = MappingProxyType({}),
) -> Flow | None:
    """Return a signed transaction's coins and signers.

    Returns None if the ledger lacks one of its inputs. `operators` tells for each operator whether
    it signed, as far as this is known.
    """
    learn_owners(labels, ledger.network.chain)
    outputs, names = Outputs(ledger, labels), set[str]()
    if tx.inputs[0].outpoint == COINBASE:
        spent = [Part(COINBASE, MINED, sum(output.sats for output in tx.outputs), {})]
    else:
        parents = [ledger.ever_seen(txin.outpoint.txid) for txin in tx.inputs]
        prevouts = [
            parent.outputs[txin.outpoint.vout]
            for txin, parent in zip(tx.inputs, parents, strict=True)
            if parent is not None
        ]
        if len(prevouts) < len(parents):
            return None
        guarded, spent = spent_by_quorum(tx, prevouts, ledger.record, ledger.network), []
        for index, (txin, prevout) in enumerate(zip(tx.inputs, prevouts, strict=True)):
            judged = ledger.verdict(txin.outpoint.txid)
            charms = (judged.charms[txin.outpoint.vout] if judged else None) or {}
            by_leaf = len(txin.witness) > 1
            escrow = by_leaf or index in guarded
            spent.append(outputs.part(txin.outpoint, prevout, charms, escrow=escrow))
            if index not in guarded:
                names.add("its owner" if by_leaf else spent[-1].whose)
            elif not operators:
                names.add(QUORUM)
    judged = ledger.verdict(tx.txid)
    # Without the ledger's verdict, take the spell as it is: the sending wallet has checked it.
    outs = _spelled(tx) if judged is None else dict(enumerate(judged.charms))
    made = [
        Part(at, NOBODY, output.sats, {})
        if output.script[:1] == bytes([Op.RETURN])
        else outputs.part(at, output, outs.get(at.vout) or {})
        for at, output in ((tx.outpoint(index), each) for index, each in enumerate(tx.outputs))
    ]
    doubt = str(judged.refusal) if judged is not None and judged.refusal is not None else ""
    signers = dict(sorted(operators.items()))
    return Flow(tuple(spent), tuple(made), tuple(sorted(names)), signers, doubt)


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
        held = named(charms, self._labels)
        may_wait = output.script not in self._labels.owners and None not in held.values()
        if may_wait and (payee := self._receiving.get(output.script)) is not None:
            return Part(at, self._app_name(payee), output.sats, held, kept=True, waiting=True)
        owner, kept = self._whose(output, charms, escrow=escrow)
        return Part(at, owner, output.sats, held, locked, kept)

    @cached_property
    def _receiving(self) -> Mapping[bytes, Contract]:
        return receiving_apps(self._ledger)

    def _app_name(self, contract: Contract) -> str:
        """Return an app's name in a form that no wallet has, since both may have the same name."""
        name = self._labels.show(contract.token)
        return f"app {name}" if name in self._labels.owners.values() else name

    def _is_guarded(self, output: TxOut, contract: Contract) -> bool:
        return output.script in self._ledger.record.guarded(contract, self._ledger.network)

    def _whose(
        self, output: TxOut, charms: Mapping[App, Data], *, escrow: bool
    ) -> tuple[str, bool]:
        """Return an output's owner, and whether only the operators can spend it."""
        labels = self._labels
        if output.script in labels.owners:
            owner = labels.owners[output.script]
            return owner, escrow or owner.endswith(DEPOSIT_OF)
        zkbtc = labels.find("zkBTC").contract
        for contract in {zkbtc, *(app.contract for app in charms)}:
            if self._is_guarded(output, contract):
                return self._app_name(contract) if charms else VAULT, True
        if escrow:
            return ORDER if charms else DEPOSIT, True
        return _address(output.script, self._ledger.network.chain.hrp), False


def named(charms: Mapping[App, Data], labels: Labels) -> dict[str, int | None]:
    """Return charms by their local names: first tokens with their units, then states with None."""
    held: dict[str, int | None] = {}
    for app, data in charms.items():
        if app.tag == TOKEN:
            held[labels.show(app)] = data
        else:
            held[f"state of {labels.show(app.contract.token)}"] = None
    return dict(sorted(held.items(), key=lambda each: (each[1] is None, each[0])))


def _spelled(tx: Tx) -> dict[int, Mapping[App, Data]]:
    """Return the charms of each output as the spell states them, without checking them."""
    found = spell.readable(tx)
    return dict(enumerate(found.outs)) if found else {}


def _address(script: bytes, hrp: str) -> str:
    try:
        return addresses.to_address(script, hrp)
    except InvalidInput:
        return f"script {script.hex()}"
