"""The largest size of the transaction that takes an execution path, without making a call.

The transaction has the inputs and outputs that `grail.draft.app_call` gives it. A number that the
path computes counts with the longest encoding of its type. `ASSUMED` describes the sender's coins.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from hashlib import sha256
from itertools import product
from typing import Any

from grail.bitcoin import sizes
from grail.bitcoin.addresses import MAX_RECOVERY
from grail.bitcoin.tx import Tx, TxIn
from grail.contract.call import DEPLOY
from grail.contract.description import Description
from grail.contract.held import Held, units_of
from grail.contract.measure.other_apps import used_by
from grail.contract.measure.traces import Trace
from grail.contract.other_apps.rules import MAX_COLLECTED
from grail.contract.traced.call import TracedCall
from grail.protocol.charms.app import App, Contract, Data
from grail.protocol.charms.fact_list import IN, OWN, AppRef, Name
from grail.protocol.charms.public_inputs import Inputs, Row
from grail.protocol.charms.spell import PROOF_SIZE, ContractProof, Spell
from grail.types import OutPoint, Txid, TxOut, XOnlyKey
from grail.zk.circuit import Field
from grail.zk.location import centered

ASSUMED = (
    "vbytes are an upper bound, if the sender pays from one coin of sats and one\n"
    "coin of each token that he pays, and these coins hold no other tokens"
)

TAPROOT = bytes(34)
"""A placeholder for a taproot output's script. No standard script of an owner is longer."""

LARGEST: dict[str, Data] = {
    "bool": True,
    "u64": (1 << 64) - 1,
    "u128": (1 << 128) - 1,
    "id": bytes(32),
}

CONTRACT = Contract(bytes(32), bytes(32))


class Sizer:
    """Sizes the transactions of one app. `calls` has a run of each path of each action."""

    def __init__(
        self, description: Description, calls: Iterable[Any], contract: Contract = CONTRACT
    ) -> None:
        self._description, self._contract = description, contract
        self.one_token_output = False
        """Whether the sender gets all his tokens in one output, as version 0.4.0 assumed."""
        self.children = True
        """Whether the apps that a call deploys count. Version 0.6.0 left them out."""
        self._kinds = {coin.name: kind for kind, coin in enumerate(description.coins)}
        self._tokens: dict[AppRef, App] = {OWN: contract.token}
        for i, ref in enumerate(description.tokens, 1):
            self._tokens[ref] = Contract(
                sha256(contract.identity + bytes([i])).digest(), bytes(32)
            ).token
        # A class of coins holds a token only if some path puts the token into such a coin.
        self._held = {
            (self._kind(coin), ref)
            for call in calls
            for coin in call.live
            for ref in self._tokens
            if (units := units_of(coin)[ref].element.terms)
            and units not in [each.terms for _, each in _taken(call, ref)]
        }

    def _kind(self, coin: Held) -> int:
        return self._kinds[type(coin).__name__]

    def vbytes(self, call: Trace, action: str) -> int:
        """Return the size for a run of a path. `action` is the path's name in the app's bundle."""
        outs = [self._guarded(call, coin) for coin in call.live]
        guarded, rows = sum(call.taken.values()), []
        for i, escrow in enumerate(call.answered):
            assert self._description.escrow is not None
            terms = (LARGEST["u64"],) * len(self._description.escrow.fields)
            key = XOnlyKey(bytes(32))
            rows.append(Row(guarded + i, len(outs), TAPROOT, terms, MAX_RECOVERY, key))
            outs.append(self._units((ref, n.element) for ref, n in units_of(escrow).items()))
        pays = tuple(range(len(outs), len(outs) + len(call.paid)))
        outs += [self._units((r, n.element) for r, n in units.items()) for _, units in call.paid]
        chosen = self._add_chosen(call, outs)
        flows = {ref: self._flow(call, ref) for ref in self._tokens}
        if rest := self._units(flows.items()):
            outs += [rest] if self.one_token_output else [{t: n} for t, n in rest.items()]
        # The sender needs a coin of a token unless each term of what he gets is positive.
        owed = sum(any(centered(by) < 0 for by in flow.terms.values()) for flow in flows.values())
        outs += [{token: LARGEST["u64"]} for token in chosen]
        owed += len(chosen)
        x, proofs = dict[Contract, Inputs](), list[tuple[Contract, int]]()
        sender = guarded + len(rows) + self._add_others(call, outs, x, proofs)
        spent = [self._tokens[ref] for kind, ref in self._held if call.taken[kind]]
        spent += [self._tokens[ref] for ref in self._description.tokens if rows]
        signers = (sender,) if Name.SIGNER in call.known else ()
        x[CONTRACT] = Inputs((), tuple(rows), pays, signers)
        spell = Spell.build(outs, spent=spent, x=x)
        proofs.append((CONTRACT, self._description.compiled.bundle.action(action).number))
        numbers = sorted((spell.contracts.index(contract), n) for contract, n in proofs)
        made = tuple(ContractProof(at, number, bytes(PROOF_SIZE)) for at, number in numbers)
        scripts = [TAPROOT] * (len(outs) + 1)  # one more for the change
        scripts.append(Spell(spell.apps, spell.outs, spell.x, made).op_return())
        inputs = tuple(TxIn(OutPoint(Txid(bytes(32)), i)) for i in range(sender + 1 + owed))
        tx = Tx(2, inputs, tuple(TxOut(0, script) for script in scripts), 0)
        return sizes.vsize_with(tx, [sizes.KEY_PATH] * len(inputs))

    def _add_others(
        self,
        call: TracedCall,
        outs: list[dict[App, Data]],
        x: dict[Contract, Inputs],
        proofs: list[tuple[Contract, int]],
    ) -> int:
        """Add the apps that a run uses or deploys. Returns their inputs and the collected ones."""
        names = [name for name, _ in self._description.coins[0].fields]
        refs: Any = self._description.tokens
        fields = {names[ref.field]: self._tokens[ref] for ref in refs}
        count = MAX_COLLECTED * sum(fact.number == Name.RECEIVED for fact in call._known)  # noqa: SLF001
        for field, description, run, path, moved in used_by(call, children=self.children):
            is_child = run.method_name == DEPLOY
            new = Contract(sha256(bytes(self._contract) + field.encode()).digest(), bytes(32))
            other = Sizer(description, [run], new if is_child else fields[field].contract)
            other.children = self.children
            mine = (token for name, token in fields.items() if name not in self._description.apps)
            other._tokens |= zip(moved, mine, strict=False)
            other._held |= {*product(other._kinds.values(), description.tokens)}
            outs += [other._guarded(run, coin) for coin in run.live]
            pays = tuple(range(len(outs), len(outs) + len(run.paid)))
            outs += [other._units((r, n.element) for r, n in each.items()) for _, each in run.paid]
            if path is not None:
                x[other._contract] = Inputs((), (), pays, (0,) * (Name.SIGNER in run.known))
                proofs += [
                    (other._contract, description.compiled.bundle.action(path.action).number)
                ]
            count += sum(run.taken.values()) + other._add_others(run, outs, x, proofs)
        return count

    def _add_chosen(self, call: Trace, outs: list[dict[App, Data]]) -> list[App]:
        """Add to the outputs the tokens that the call chooses, as if all differ. Returns them."""
        found: dict[object, App] = {}
        places = [*map(units_of, (*call.live, *call.answered)), *(units for _, units in call.paid)]
        closed = ((units_of(coin), dict[App, Data]()) for coin in call.ever)
        for units, out in (*zip(places, outs, strict=True), *closed):
            for key, amount in units.others.items():
                new = Contract(len(found).to_bytes(32), b"\1" * 32).token
                if (token := found.setdefault(key, new)) and amount.element.terms:
                    out[token] = LARGEST["u64"]
        return [*found.values()]

    def _guarded(self, call: TracedCall, coin: Held) -> dict[App, Data]:
        kind = self._kind(coin)
        fields = zip(self._description.coins[kind].fields, call.state_of(coin), strict=True)
        state = [kind, *(_largest(type_, value) for (_, type_), value in fields)]
        held = [(ref, n.element) for ref, n in units_of(coin).items() if (kind, ref) in self._held]
        return {self._contract.nft: state, **self._units(held)}

    def _units(self, units: Iterable[tuple[object, Field]]) -> dict[App, Data]:
        """Return the tokens among these amounts that may be other than 0. Leaves out sats."""
        given = dict(units)
        return {
            token: _largest("u64", given[ref])
            for ref, token in self._tokens.items()
            if ref in given and given[ref].terms
        }

    def _flow(self, call: Trace, ref: AppRef) -> Field:
        """Return the units of a token that the sender gets. It is negative if the sender pays."""
        came = [units for kind, units in _taken(call, ref) if (kind, ref) in self._held]
        came += [units[ref].element for units in call.escrowed if ref in units]
        coins = [coin for coin in call.live if (self._kind(coin), ref) in self._held]
        places = [*map(units_of, (*coins, *call.answered)), *(units for _, units in call.paid)]
        went = [units[ref].element for units in places if ref in units]
        came += [call.gained[ref]] if ref in call.gained else []
        if ref == OWN:
            came.append(call.minted.element)
            went.append(call.burned.element)
        return sum(came, Field.constant(0)) - sum(went, Field.constant(0))


def _taken(call: Trace, ref: AppRef) -> Iterator[tuple[int, Field]]:
    """Yield the class of each guarded input, and its units of a token."""
    for kind, count in call.taken.items():
        for j in range(count):
            yield kind, call.fact(Name.UNITS, IN, kind, j, ref)


def _largest(type_: str, value: Field) -> Data:
    most = LARGEST[type_]
    return min(value.value, most) if type(most) is int and value.is_constant else most
