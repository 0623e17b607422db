"""The largest size of the transaction that takes an execution path, without making a call.

The transaction has the inputs and outputs that `grail.draft.app_call` gives it. A number that the
path computes counts with the longest encoding of its type. `SIZE_ASSUMPTIONS` describes the
sender's coins.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from hashlib import sha256
from itertools import product
from typing import Any

from grail.bitcoin import sizes
from grail.bitcoin.addresses import MAX_RECOVERY
from grail.bitcoin.tx import Tx, TxIn
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.other_apps.rules import MAX_COLLECTED
from grail.contract.app_class.utxo_classes import Held, get_coin_units
from grail.contract.compiled.description import Description
from grail.contract.execution.traced.call import TracedCall
from grail.contract.measure.other_apps import iter_used_apps
from grail.contract.measure.traces import PathTrace
from grail.protocol.charms.app import App, Contract, Data
from grail.protocol.charms.fact_list import IN, OWN, AppRef, Name
from grail.protocol.charms.public_inputs import Inputs, Row
from grail.protocol.charms.spell import PROOF_SIZE, ContractProof, Spell
from grail.types import OutPoint, Txid, TxOut, XOnlyKey
from grail.zk.circuit import Field
from grail.zk.location import center_field_element

SIZE_ASSUMPTIONS = (
    "vbytes are an upper bound, if the sender pays from one coin of sats and one\n"
    "coin of each token that they pay, and these coins hold no other tokens"
)

PLACEHOLDER_SCRIPT = bytes(34)
"""A placeholder for a taproot output's script. No standard script of an owner is longer."""

MAX_VALUES: dict[str, Data] = {
    "bool": True,
    "u64": (1 << 64) - 1,
    "u128": (1 << 128) - 1,
    "id": bytes(32),
}

PLACEHOLDER_CONTRACT = Contract(bytes(32), bytes(32))


class TxSizeEstimator:
    """Sizes the transactions of one app. `calls` has a run of each path of each action."""

    def __init__(
        self,
        description: Description,
        calls: Iterable[Any],
        contract: Contract = PLACEHOLDER_CONTRACT,
    ) -> None:
        self._description = description
        self._contract = contract
        self.one_token_output = False
        """Whether the sender gets all tokens in one output, as in costs files of 0.4.0."""
        self.include_children = True
        """Whether the apps that a call deploys count. Costs files of 0.6.0 omit them."""
        self._kinds = {coin.name: kind for kind, coin in enumerate(description.coins)}
        self._tokens: dict[AppRef, App] = {OWN: contract.token}
        for i, ref in enumerate(description.tokens, 1):
            self._tokens[ref] = Contract(
                sha256(contract.identity + bytes([i])).digest(), bytes(32)
            ).token
        # A class of coins holds a token only if some path puts the token into such a coin.
        self._held_tokens: set[tuple[int, AppRef]] = set()
        for call in calls:
            for coin, ref in product(call.live, self._tokens):
                units = get_coin_units(coin)[ref].element.terms
                if not units:
                    continue
                input_units = [amount.terms for _, amount in _iter_input_amounts(call, ref)]
                if units not in input_units:
                    self._held_tokens.add((self._get_coin_kind(coin), ref))

    def _get_coin_kind(self, coin: Held) -> int:
        return self._kinds[type(coin).__name__]

    def estimate_vbytes(self, call: PathTrace, action: str) -> int:
        """Return the size for a run of a path. `action` is the path's name in the app's bundle."""
        outs = [self._build_coin_charms(call, coin) for coin in call.live]
        guarded_count = sum(call.taken.values())
        rows = []
        for i, escrow in enumerate(call.answered):
            assert self._description.escrow is not None
            terms = (MAX_VALUES["u64"],) * len(self._description.escrow.fields)
            key = XOnlyKey(bytes(32))
            rows.append(
                Row(guarded_count + i, len(outs), PLACEHOLDER_SCRIPT, terms, MAX_RECOVERY, key)
            )
            outs.append(
                self._build_token_charms(
                    (ref, n.element) for ref, n in get_coin_units(escrow).items()
                )
            )
        payment_indexes = tuple(range(len(outs), len(outs) + len(call.paid)))
        for _, units in call.paid:
            amounts = ((ref, amount.element) for ref, amount in units.items())
            outs.append(self._build_token_charms(amounts))
        dynamic_tokens = self._add_dynamic_tokens(call, outs)
        flows = {ref: self._compute_sender_amount(call, ref) for ref in self._tokens}
        if sender_charms := self._build_token_charms(flows.items()):
            if self.one_token_output:
                outs.append(sender_charms)
            else:
                outs += [{token: amount} for token, amount in sender_charms.items()]
        # The sender needs a coin of a token unless each term of what he gets is positive.
        token_input_count = sum(
            any(center_field_element(coefficient) < 0 for coefficient in flow.terms.values())
            for flow in flows.values()
        )
        outs += [{token: MAX_VALUES["u64"]} for token in dynamic_tokens]
        token_input_count += len(dynamic_tokens)
        public_inputs = dict[Contract, Inputs]()
        proofs = list[tuple[Contract, int]]()
        sender_index = (
            guarded_count + len(rows) + self._add_other_apps(call, outs, public_inputs, proofs)
        )
        spent_tokens = [self._tokens[ref] for kind, ref in self._held_tokens if call.taken[kind]]
        spent_tokens += [self._tokens[ref] for ref in self._description.tokens if rows]
        signers = (sender_index,) if Name.SIGNER in call.known else ()
        public_inputs[PLACEHOLDER_CONTRACT] = Inputs((), tuple(rows), payment_indexes, signers)
        spell = Spell.build(outs, spent=spent_tokens, x=public_inputs)
        proofs.append(
            (PLACEHOLDER_CONTRACT, self._description.compiled.bundle.action(action).number)
        )
        numbers = sorted((spell.contracts.index(contract), n) for contract, n in proofs)
        contract_proofs = tuple(
            ContractProof(contract_index, number, bytes(PROOF_SIZE))
            for contract_index, number in numbers
        )
        scripts = [PLACEHOLDER_SCRIPT] * (len(outs) + 1)  # one more for the change
        scripts.append(Spell(spell.apps, spell.outs, spell.x, contract_proofs).op_return())
        inputs = tuple(
            TxIn(OutPoint(Txid(bytes(32)), i)) for i in range(sender_index + 1 + token_input_count)
        )
        tx = Tx(2, inputs, tuple(TxOut(0, script) for script in scripts), 0)
        return sizes.vsize_with(tx, [sizes.KEY_PATH] * len(inputs))

    def _add_other_apps(
        self,
        call: TracedCall,
        outs: list[dict[App, Data]],
        public_inputs: dict[Contract, Inputs],
        proofs: list[tuple[Contract, int]],
    ) -> int:
        """Add the apps that a run uses or deploys. Count their inputs and collected payments."""
        names = [name for name, _ in self._description.main_utxo.fields]
        refs: Any = self._description.tokens
        fields = {names[ref.field]: self._tokens[ref] for ref in refs}
        input_count = MAX_COLLECTED * sum(fact.number == Name.RECEIVED for fact in call._known)  # noqa: SLF001
        for field, description, run, path, moved_tokens in iter_used_apps(
            call, include_children=self.include_children
        ):
            is_child = run.method_name == DEPLOY
            child_contract = Contract(
                sha256(bytes(self._contract) + field.encode()).digest(), bytes(32)
            )
            other = TxSizeEstimator(
                description, [run], child_contract if is_child else fields[field].contract
            )
            other.include_children = self.include_children
            caller_tokens = (
                token for name, token in fields.items() if name not in self._description.apps
            )
            other._tokens |= zip(moved_tokens, caller_tokens, strict=False)
            other._held_tokens |= set(product(other._kinds.values(), description.tokens))
            outs += [other._build_coin_charms(run, coin) for coin in run.live]
            payment_indexes = tuple(range(len(outs), len(outs) + len(run.paid)))
            for _, units in run.paid:
                amounts = ((ref, amount.element) for ref, amount in units.items())
                outs.append(other._build_token_charms(amounts))
            if path is not None:
                public_inputs[other._contract] = Inputs(
                    (), (), payment_indexes, (0,) * (Name.SIGNER in run.known)
                )
                proofs += [
                    (other._contract, description.compiled.bundle.action(path.action).number)
                ]
            input_count += sum(run.taken.values()) + other._add_other_apps(
                run, outs, public_inputs, proofs
            )
        return input_count

    def _add_dynamic_tokens(self, call: PathTrace, outs: list[dict[App, Data]]) -> list[App]:
        """Add to the outputs the tokens that the call chooses, as if all differ. Returns them."""
        tokens: dict[object, App] = {}
        holdings = [
            *map(get_coin_units, (*call.live, *call.answered)),
            *(units for _, units in call.paid),
        ]
        other_holdings = ((get_coin_units(coin), dict[App, Data]()) for coin in call.ever)
        for units, out in (*zip(holdings, outs, strict=True), *other_holdings):
            for key, amount in units.others.items():
                placeholder = Contract(len(tokens).to_bytes(32), b"\1" * 32).token
                if (token := tokens.setdefault(key, placeholder)) and amount.element.terms:
                    out[token] = MAX_VALUES["u64"]
        return list(tokens.values())

    def _build_coin_charms(self, call: TracedCall, coin: Held) -> dict[App, Data]:
        kind = self._get_coin_kind(coin)
        fields = zip(self._description.coins[kind].fields, call.state_of(coin), strict=True)
        state = [kind, *(_get_max_value(type_, value) for (_, type_), value in fields)]
        holdings = [
            (ref, n.element)
            for ref, n in get_coin_units(coin).items()
            if (kind, ref) in self._held_tokens
        ]
        return {self._contract.nft: state, **self._build_token_charms(holdings)}

    def _build_token_charms(self, units: Iterable[tuple[object, Field]]) -> dict[App, Data]:
        """Return the tokens among these amounts that may be other than 0. Leaves out sats."""
        amounts = dict(units)
        return {
            token: _get_max_value("u64", amounts[ref])
            for ref, token in self._tokens.items()
            if ref in amounts and amounts[ref].terms
        }

    def _compute_sender_amount(self, call: PathTrace, ref: AppRef) -> Field:
        """Return the units of a token that the sender gets. It is negative if the sender pays."""
        inflows = [
            units
            for kind, units in _iter_input_amounts(call, ref)
            if (kind, ref) in self._held_tokens
        ]
        inflows += [units[ref].element for units in call.escrowed if ref in units]
        coins = [
            coin for coin in call.live if (self._get_coin_kind(coin), ref) in self._held_tokens
        ]
        holdings = [
            *map(get_coin_units, (*coins, *call.answered)),
            *(units for _, units in call.paid),
        ]
        outflows = [units[ref].element for units in holdings if ref in units]
        inflows += [call.gained[ref]] if ref in call.gained else []
        if ref == OWN:
            inflows.append(call.minted.element)
            outflows.append(call.burned.element)
        return sum(inflows, Field.constant(0)) - sum(outflows, Field.constant(0))


def _iter_input_amounts(call: PathTrace, ref: AppRef) -> Iterator[tuple[int, Field]]:
    """Yield the class of each guarded input, and its units of a token."""
    for kind, count in call.taken.items():
        for j in range(count):
            yield kind, call.fact(Name.UNITS, IN, kind, j, ref)


def _get_max_value(type_: str, value: Field) -> Data:
    maximum = MAX_VALUES[type_]
    return min(value.value, maximum) if type(maximum) is int and value.is_constant else maximum
