"""Drafts a transaction that takes what an app holds, disguised as one of the app's actions.

Operators check a transaction's shape before its proof. A theft of the wrong shape would be refused
for that, and not by the rule that protects the money. So the draft spends and makes exactly the
coins that the action declares, and only its proof is wrong.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from typing import cast, override

from grail.draft.assembled import Assembled, Context
from grail.draft.draft import CARRIER, Draft, Purse
from grail.errors import SpellIncorrect
from grail.protocol.charms.app import TOKEN, Contract, Data
from grail.protocol.charms.fact_list import Action, Fact, Name
from grail.protocol.charms.public_inputs import Inputs
from grail.protocol.charms.spell import PROOF_SIZE, ContractProof, Spell
from grail.protocol.charms.state import kind_of
from grail.wallet.coins import Coin, list_plain_coins
from grail.wallet.ledger import Ledger

MAIN_KIND = 0
"""The kind of the state in an app's main UTXO."""

_LINKS = frozenset({Name.READ, Name.CALL, Name.INVOKE, Name.CREATED})

_EMPTY_FIELDS: dict[str, Data] = {"bool": False, "u64": 0, "u128": 0, "id": bytes(32), "blob": b""}


def list_funded_coins(ledger: Ledger, contract: Contract) -> list[Coin]:
    """Return an app's coins that hold more than a state and its carrier, the main UTXO first."""
    coins = [
        coin
        for coin in _list_guarded_coins(ledger, contract)
        if coin.sats > CARRIER or any(app.tag == TOKEN for app in coin.charms)
    ]
    return sorted(coins, key=lambda coin: _get_kind(contract, coin) != MAIN_KIND)


def draft_app_drain(
    context: Context, ledger: Ledger, contract: Contract, funding: Purse, *, proof: bool
) -> Assembled:
    """Take all that one of the app's coins holds: its main UTXO, or else a position.

    At least one coin must have funds. With `proof`, the transaction has an invalid proof. Without
    `proof`, or if it fits no action, it has none.
    """
    targets = list_funded_coins(ledger, contract)
    targets_by_kind: dict[int | None, Coin] = {}  # all coins of a kind fit the same actions
    for coin in targets:
        targets_by_kind.setdefault(_get_kind(contract, coin), coin)
    actions = sorted(context.bundles[contract.vk].actions.values(), key=_rank_action)
    for target in targets_by_kind.values() if proof else ():
        for action in actions:
            with suppress(_DoesNotFit, SpellIncorrect):
                draft = _ForgedDraft(context, ledger, funding)
                draft.claim_action(contract, action, target=target)
                assembled = draft.pay_thief()
                assembled.check_unproven()
                return assembled
    draft = _ForgedDraft(context, ledger, funding)
    draft.empty_coin(contract, targets[0])
    return draft.pay_thief()


def _rank_action(action: Action) -> tuple[int, int]:
    """Prefer an action that touches no other app and few coins: an invalid one destroys them."""
    links = sum(fact.number in _LINKS for fact in action.facts)
    return links, sum(count for _, count in (*action.ports_in, *action.ports_out)) + action.pays


def _list_guarded_coins(ledger: Ledger, contract: Contract) -> list[Coin]:
    return ledger.list_coins_at_scripts(ledger.record.guarded(contract, ledger.network))


def _get_kind(contract: Contract, coin: Coin) -> int | None:
    return kind_of(coin.charms.get(contract.nft))


class _DoesNotFit(Exception):
    """The chain lacks a coin or an app that an action needs."""


class _ForgedDraft(Draft):
    """A draft that claims actions without running them. Their proofs consist of zeros."""

    def __init__(self, context: Context, ledger: Ledger, funding: Purse) -> None:
        super().__init__(context)
        self.locktime = context.height - 1  # an action that reads the height needs one
        self._ledger = ledger
        self._funding = funding
        self._claims: dict[Contract, tuple[Action, Inputs]] = {}
        self._stolen_sats = 0

    def empty_coin(self, contract: Contract, coin: Coin) -> None:
        """Spend a coin, and make it again with only its state."""
        self._take(contract, coin)
        if contract.nft in coin.charms:
            self.pay_guard(contract, CARRIER, {contract.nft: coin.charms[contract.nft]})

    def claim_action(
        self, contract: Contract, action: Action, target: Coin | None = None, caller: int = 0
    ) -> int:
        """Add the coins of an action, and return the index of its first input.

        With a `target`, this is the robbed app, whose spent coins lose their funds. Otherwise it
        is an app that the input `caller` calls, and its coins stay as they are.
        """
        if contract in self.guarded:
            raise _DoesNotFit
        first_input = len(self.spends)
        coins = self._select_ports(contract, action, target)
        if target is None:
            self.spend_guarded(contract, *coins)
        else:
            for coin in coins:
                self._take(contract, coin)
        for kind, count in action.ports_out:
            spent = (coin for coin in coins if _get_kind(contract, coin) == kind)
            for _ in range(count):
                self._remake_port(contract, kind, next(spent, None), is_robbed=target is not None)
        args = [0] * action.args
        for fact in action.facts:
            if fact.number in _LINKS:
                self._add_other_app(contract, fact, first_input, args)
        pays = tuple(self.pay(self._funding.keep_at, CARRIER) for _ in range(action.pays))
        signers = (caller,) * action.signers if target is None else self._add_signers(action)
        self._claims[contract] = action, Inputs(tuple(args), (), pays, signers)
        return first_input

    def pay_thief(self) -> Assembled:
        """Pay the thief all that is on no output yet, and add the fee."""
        tokens = {token: units for token, units in self.compute_surplus().items() if units}
        self.pay(self._funding.keep_at, CARRIER + self._stolen_sats, tokens)
        self.fund(self._funding)
        return self.assemble()

    def _take(self, contract: Contract, coin: Coin) -> None:
        self.spend_guarded(contract, coin)
        self._stolen_sats += max(coin.sats - CARRIER, 0)

    def _select_ports(self, contract: Contract, action: Action, target: Coin | None) -> list[Coin]:
        """Return the coins that an action spends, the main UTXO first."""
        candidates = _list_guarded_coins(self._ledger, contract)
        candidates.sort(key=lambda coin: coin != target)
        coins: list[Coin] = []
        for kind, count in sorted(action.ports_in):
            of_kind = [coin for coin in candidates if _get_kind(contract, coin) == kind]
            if len(of_kind) < count:
                raise _DoesNotFit
            coins += of_kind[:count]
        if target is not None and target not in coins:
            if contract.nft in target.charms:
                raise _DoesNotFit
            coins.append(target)  # a payment that waits at the app's address
        return coins

    def _remake_port(
        self, contract: Contract, kind: int, spent: Coin | None, *, is_robbed: bool
    ) -> None:
        if spent is None:
            fields = self.context.bundles[contract.vk].kinds[kind].fields
            state = [kind, *(_EMPTY_FIELDS[type_] for _, type_ in fields)]
            self.pay_guard(contract, CARRIER, {contract.nft: state})
        elif is_robbed:
            self.pay_guard(contract, CARRIER, {contract.nft: spent.charms[contract.nft]})
        else:
            self.pay_guard(contract, spent.sats, spent.charms)

    def _add_other_app(
        self, contract: Contract, fact: Fact, main_input: int, args: list[int]
    ) -> None:
        """Add the app that a fact reads or calls. An `invoke` gets its input's index in `args`."""
        index = cast(int, fact.args[0])
        _, *fields = self.spends[main_input].coin.charms[contract.nft]
        if fact.number == Name.INVOKE:
            other, action = self._find_external_action(fields)
            args[index] = self.claim_action(other, action, caller=main_input)
            return
        other_app = None if fact.number == Name.CREATED else self._find_app(fields[index])
        if other_app is None:
            raise _DoesNotFit
        if fact.number == Name.CALL:
            action = self.context.bundles[other_app.vk].actions[cast(int, fact.args[3])]
            self.claim_action(other_app, action, caller=main_input)
        elif other_app not in self.guarded:
            main_utxo = self._ledger.holders(other_app.nft, MAIN_KIND)[0]
            self.spend_guarded(other_app, main_utxo)
            self.pay_guard(other_app, main_utxo.sats, main_utxo.charms)

    def _find_external_action(self, fields: Sequence[Data]) -> tuple[Contract, Action]:
        for other in filter(None, map(self._find_app, fields)):
            actions = sorted(self.context.bundles[other.vk].actions.values(), key=_rank_action)
            for action in actions if other not in self.guarded else ():
                if Fact(Name.EXTERNAL, ()) in action.facts:
                    return other, action
        raise _DoesNotFit

    def _find_app(self, field: Data) -> Contract | None:
        """Return the app whose id is in a field."""
        token = self._ledger.find_token(int.from_bytes(field)) if isinstance(field, bytes) else None
        is_app = token is not None and self._ledger.holders(token.contract.nft, MAIN_KIND)
        return token.contract if token and is_app else None

    def _add_signers(self, action: Action) -> tuple[int, ...]:
        coins = list_plain_coins(self._funding.coins)[: action.signers]
        first_input = len(self.spends)
        self.spend(*coins)
        # A thief without coins gets the error for the fee, before these indexes are checked.
        return tuple(range(first_input, first_input + action.signers))

    @override
    def _check_charms_conserved(self) -> None:
        """The claimed actions may open and close positions."""

    @override
    def _write_spell(self) -> tuple[Spell, list[bytes]]:
        spell = Spell.build(
            [payment.charms for payment in self.payments],
            spent=[app for spend in self.spends for app in spend.coin.charms],
            x={contract: inputs for contract, (_, inputs) in self._claims.items()},
            acting=self._claims,
        )
        proofs = [
            ContractProof(index, self._claims[contract][0].number, bytes(PROOF_SIZE))
            for index, contract in enumerate(spell.contracts)
            if contract in self._claims
        ]
        spell = replace(spell, proofs=tuple(proofs))
        return spell, [spell.op_return()]
