"""`net.proof(receipt)`: shows what a proof states, in words.

A proof has three public inputs. Two of them are the halves of the transaction's digest. The third
is a hash of the facts: numbers that anybody can read from the transaction.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from grail.bitcoin import addresses
from grail.client.chain.find_app import find_app
from grail.display import Cell, Table, get_unit_label, make_frame
from grail.display.amounts import Denominations
from grail.draft.draft import CARRIER
from grail.errors import GrailError, InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract, fe, script_fe
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.case import CheckedContract
from grail.protocol.charms.fact_list import IN, OUT, OWN, ZKBTC, AppRef, Fact, FieldRef, Name, width
from grail.protocol.charms.guarded_coins import Prevout
from grail.protocol.charms.rules import CheckedTx
from grail.types import Txid, TxOut
from grail.zk import groth16

HASHES = 1 << 200
"""A fact with this value or a higher one is a hash, of which only the first digits are shown."""

BEFORE, AFTER = IN, OUT
"""The two columns of facts: before and after the action. Facts that belong to neither, such as the
signer, are listed under `AFTER`."""


@dataclass(frozen=True, repr=False)
class ProofView(Table):
    """A proof, its public inputs, and the facts behind them, before and after the action.

    `left_out` counts the facts that are omitted because they tell nothing. A fact is omitted if its
    value is 0, or if it only says that a coin has the usual 1,000 sats that carry its tokens or
    state. `circuit` names the execution path that the call took, which is public too. So are
    the `payers`, whose coins the transaction spends, and the `payees`, who get its new coins.
    """

    _may_omit_rows = False

    txid: Txid
    what: str
    facts: Mapping[str, tuple[Cell, Cell]]
    left_out: int
    publics: tuple[int, ...]
    proof: bytes = field(repr=False)
    key: bytes = field(repr=False)
    circuit: str = ""
    payers: tuple[str, ...] = ()
    payees: tuple[str, ...] = ()

    def verify(self, publics: Sequence[int] | None = None) -> None:
        """Check the proof as operators do, for its public inputs or for the given ones.

        Raises `ProofInvalid` for other public inputs, because a proof is valid for only one
        transaction.
        """
        groth16.verify(self.key, self.publics if publics is None else publics, self.proof)

    def to_frame(self) -> Any:
        """The `facts` as a pandas DataFrame. Raises `Unavailable` if pandas is not installed."""
        return make_frame(self._head(), self._list_fact_rows())

    def _list_fact_rows(self) -> Sequence[Sequence[Cell]]:
        return [(label, *values) for label, values in self.facts.items()]

    def _title(self) -> str:
        title = f"{self.what}: {len(self.proof)} bytes prove that its rules hold"
        note = f"{self.left_out} more facts are omitted: each is 0, or a coin's {CARRIER:,} sats"
        return f"{title}\n{note}" if self.left_out else title

    def _id(self) -> str:
        return str(self.txid)

    def _head(self) -> Sequence[str]:
        return ("what everybody sees", "before", "after")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        rows = list(self._list_fact_rows())
        if self.payers or self.payees:
            rows.append(("owners of other coins", ", ".join(self.payers), ", ".join(self.payees)))
        return [*rows, ("circuit", None, self.circuit)] if self.circuit else rows


async def proof_view(
    session: Session, txid: Txid, contract: Contract | None, stage: int | None = None
) -> ProofView:
    """Find the proof in a transaction. `contract` and `stage` select one of several.

    Raises `InvalidInput` if there is no proof, `SpellIncorrect` if the transaction breaks a rule.
    """
    await session.refresh()
    await session.fetch_transaction(txid)  # raises for a transaction of another network
    verdict = session.ledger.get_verdict(txid)
    if verdict is not None and verdict.refusal is not None:
        raise verdict.refusal
    checked_tx = verdict.checked if verdict else None
    proofs = [
        (index, each, app)
        for index, each in enumerate(checked_tx.stages if checked_tx else ())
        for app in each.contracts
        if app.action and contract in {None, app.contract}
    ]
    if checked_tx is None or not proofs:
        raise InvalidInput(
            "there is no proof in this transaction",
            hint="pass the receipt of an action or a peg-in; a plain payment needs no proof",
        )
    matches = [match for match in proofs if stage in {None, match[0]}]
    if not matches:
        indexes = ", ".join(dict.fromkeys(str(index) for index, _, _ in proofs))
        raise InvalidInput(
            f"stage {stage} of this transaction has no such proof", hint=f"pass one of: {indexes}"
        )
    stage_index, checked_stage, checked_app = matches[0]
    assert checked_app.action is not None
    [proof] = [
        spell_proof.proof
        for spell_proof in checked_stage.spell.proofs
        if checked_stage.spell.contracts[spell_proof.contract] == checked_app.contract
    ]
    coin_names = await _fetch_coin_kind_names(session, checked_app.contract)
    describer = Words(session, checked_stage, checked_app, coin_names)
    facts = {label: (before, after) for label, (before, after) in describer.facts().items()}
    visible_facts = {
        label: values for label, values in facts.items() if not _is_uninformative(label, values)
    }
    app_name = session.labels.format_token(checked_app.contract.token)
    if app_name == str(checked_app.contract.token) and coin_names:  # the app has no local name
        app_name = coin_names[0]
    place = f" in stage {stage_index}" if len(checked_tx.stages) > 1 else ""
    return ProofView(
        txid,
        f"{app_name} {checked_app.action.name.partition('.')[0]}{place}",
        visible_facts,
        len(facts) - len(visible_facts),
        checked_app.public_inputs,
        proof,
        checked_app.action.vk,
        _describe_circuit(session.ledger.bundles[checked_app.contract.vk], checked_app.action.name),
        _list_other_owners(session, checked_tx, checked_tx.prevouts),
        _list_other_owners(session, checked_tx, checked_tx.tx.outputs),
    )


def _list_other_owners(
    session: Session, checked: CheckedTx, coins: Sequence[Prevout | TxOut]
) -> tuple[str, ...]:
    """Name the owners of these coins, except for the apps whose coins the transaction spends."""
    app_scripts = {checked.prevouts[each.index].script for each in checked.quorum_inputs}
    scripts = dict.fromkeys(coin.script for coin in coins if coin.sats)
    return tuple(_format_owner(session, script) for script in scripts if script not in app_scripts)


def _describe_circuit(bundle: Bundle, name: str) -> str:
    """Return a circuit's name, and how many circuits its action has."""
    action = name.partition(".")[0]
    count = sum(each.name.partition(".")[0] == action for each in bundle.actions.values())
    return f"{name} (the only one)" if count == 1 else f"{name} (one of {count})"


def _is_uninformative(label: str, values: tuple[Cell, Cell]) -> bool:
    return set(values) <= ({None, 0, CARRIER} if label.endswith(": sats") else {None, 0})


async def _fetch_coin_kind_names(session: Session, contract: Contract) -> Sequence[str]:
    """The names of an app's kinds of coin, such as `Loan`; empty without the app's description."""
    try:
        app = await find_app(session, contract)
    except GrailError:
        return ()
    return [app.name, *(coin.name for coin in app.description.coins[1:])]


class Words:
    """Describes the facts of one app's action in words."""

    def __init__(
        self, session: Session, checked: CheckedTx, found: CheckedContract, coins: Sequence[str]
    ) -> None:
        """`coins` has a name for each kind of coin that the app guards, such as `Loan`."""
        assert found.action is not None
        self._labels = session.labels
        self._coins = coins
        self._own = found.contract
        self._zkbtc = session.zkbtc
        bundle: Bundle = session.ledger.bundles[found.contract.vk]
        self._kinds = bundle.kinds
        self._values = dict[Fact, Sequence[int]]()
        remaining = list(found.facts)
        for fact in found.action.facts:
            self._values[fact] = remaining[: width(fact, found.action)]
            del remaining[: width(fact, found.action)]
        self._terms = found.action.terms
        self._names = {
            contract.token.fe: self._format_token(contract.token)
            for contract in session.ledger.list_contracts()
        }
        self._names[found.contract.fe] = self._format_token(found.contract.token)
        self._names[fe(session.network.id)] = session.file.name
        spent_scripts = {prevout.script for prevout in checked.prevouts}
        for script in spent_scripts.union(output.script for output in checked.tx.outputs):
            self._names[script_fe(script)] = _format_owner(session, script)

    def facts(self) -> dict[str, list[Cell]]:
        """Each fact with its values before and after the action. A missing value is None."""
        table: dict[str, list[Cell]] = defaultdict(lambda: [None, None])
        entries = (
            entry
            for fact, values in self._values.items()
            for entry in self._describe_fact(fact, values)
        )
        for label, side, value in sorted(entries, key=lambda entry: entry[0].count(":")):
            table[label][side] = (
                value if value < HASHES else self._names.get(value, _abbreviate_hash(value))
            )
        return dict(table)

    def _describe_fact(self, fact: Fact, values: Sequence[int]) -> Iterator[tuple[str, int, int]]:
        """The values of a fact, each with its label and its column."""
        match fact.number, fact.args:
            case Name.STATE, (int() as side, int() as kind, int() as j, int() as number):
                name = self._kinds[kind].fields[number][0]
                yield f"{self._format_coin_name(kind, j)}: {name}", side, values[0]
            case Name.SATS, (int() as side, int() as kind, int() as j):
                yield f"{self._format_coin_name(kind, j)}: sats", side, values[0]
            case Name.UNITS, (int() as side, int() as kind, int() as j, _):
                yield (
                    f"{self._format_coin_name(kind, j)}: {self._format_unit(fact.refs[0])}",
                    side,
                    values[0],
                )
            case Name.PLAIN, (int() as side,):
                yield "sats in the vault", side, values[0]
            case Name.SUPPLY, (int() as side, _):
                yield f"{self._format_unit(OWN)} on all coins here", side, values[0]
            case Name.ROWS, _:
                yield from self._describe_escrows(fact.refs, values)
            case Name.PAY, (int() as i, *_):
                for label, value in zip(
                    ("to", "sats", *map(self._format_unit, fact.refs)), values, strict=True
                ):
                    yield f"payment {i + 1}: {label}", AFTER, value
            case Name.SIGNER, (int() as i,):
                yield f"signer {i + 1}" if i else "signed by", AFTER, values[0]
            case Name.ARG, (int() as i,):
                yield f"number {i + 1} that the sender chose", AFTER, values[0]
            case Name.RECEIVED, _:
                label = self._format_unit(fact.refs[0]) if fact.refs else "sats"
                yield f"collected: {label}", AFTER, values[0]
            case Name.CALL | Name.READ, (int() as field, *_):
                label = "calls" if fact.number == Name.CALL else "reads"
                yield (
                    f"facts of the app that it {label}, {self._kinds[0].fields[field][0]}",
                    AFTER,
                    len(values),
                )
            case Name.INVOKE | Name.CREATED, _:
                label = "calls" if fact.number == Name.INVOKE else "deploys"
                yield f"facts of the app that it {label}", AFTER, len(values)
            case Name.EXTERNAL, _:
                yield "hash of the call through an interface", AFTER, values[0]
            case _:
                labels = {Name.FRESH: "the app is new", Name.HEIGHT: "block", Name.SELF: "this app"}
                yield labels.get(fact.number, "this network"), AFTER, values[0]

    def _describe_escrows(
        self, refs: Sequence[AppRef], values: Sequence[int]
    ) -> Iterator[tuple[str, int, int]]:
        """The escrows that the action settles: what each one held, and what its owner receives."""
        tokens = list(map(self._format_unit, refs))
        size = 3 + 2 * len(tokens) + self._terms
        for row in range(values[0]):
            _, *sats_and_units = values[1 + size * row : 1 + size * (row + 1)]
            label = f"escrow {row + 1}"
            for index, token in enumerate(["sats", *tokens]):
                yield f"{label}: {token}", BEFORE, sats_and_units[2 * index]
                yield f"{label}: {token}", AFTER, sats_and_units[2 * index + 1]
            for index, term in enumerate(sats_and_units[2 * (1 + len(tokens)) :]):
                yield f"{label}: its owner's limit {index + 1}", BEFORE, term

    def _format_coin_name(self, kind: int, j: int) -> str:
        name = self._coins[kind] if kind < len(self._coins) else f"coin of kind {kind}"
        return f"{name} {j + 1}" if j else name

    def _format_unit(self, ref: AppRef) -> str:
        decimals = {self._format_token(token): n for token, n in self._labels.decimals.items()}
        return get_unit_label(Denominations(decimals).get_denomination(self._format_token_ref(ref)))

    def _format_token_ref(self, ref: AppRef) -> str:
        if isinstance(ref, FieldRef):
            for side in (IN, OUT):
                state = self._values.get(Fact(Name.STATE, (side, ref.kind, ref.j, ref.field)))
                if state:
                    return self._names.get(state[0], _abbreviate_hash(state[0]))
            return "another token"
        if isinstance(ref, App):
            return self._format_token(ref)
        return self._format_token((self._zkbtc if ref == ZKBTC else self._own).token)

    def _format_token(self, token: App) -> str:
        label = self._labels.format_token(token)
        return label if "/" not in label else f"token {label[2:10]}..."


def _format_owner(session: Session, script: bytes) -> str:
    if name := session.labels.owners.get(script):
        return name
    try:
        return addresses.to_address(script, session.network.chain.hrp)
    except InvalidInput:
        return "a script"


def _abbreviate_hash(value: int) -> str:
    return f"{value:064x}"[:8] + "..."
