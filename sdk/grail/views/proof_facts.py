"""`net.proof(receipt)`: shows what a proof states, in words.

A proof has three public inputs. Two of them are the halves of the transaction's digest. The third
is a hash of the facts: numbers that anybody can read from the transaction.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from grail.bitcoin import addresses
from grail.client.find_app import find_app
from grail.display import Cell, Table, unit
from grail.draft.draft import CARRIER
from grail.errors import GrailError, InvalidInput
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract, fe, script_fe
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.case import CheckedContract
from grail.protocol.charms.fact_list import IN, OUT, OWN, ZKBTC, AppRef, Fact, FieldRef, Name, width
from grail.protocol.charms.rules import CheckedTx
from grail.types import Txid
from grail.zk import groth16

HASHES = 1 << 200
"""A fact with this value or a higher one is a hash, of which only the first digits are shown."""

BEFORE, AFTER = IN, OUT
"""The two columns of facts: before and after the action. Facts that belong to neither, such as the
signer, are listed under `AFTER`."""


@dataclass(frozen=True, repr=False)
class ProofView(Table):
    """A proof, its public inputs, and the facts behind them, before and after the action.

    `left_out` counts the facts that are hidden because they tell nothing. A fact is hidden if its
    value is 0, or if it only says that a coin has the usual 1,000 sats that carry its tokens or
    state.
    """

    txid: Txid
    what: str
    facts: Mapping[str, tuple[Cell, Cell]]
    left_out: int
    publics: tuple[int, ...]
    proof: bytes = field(repr=False)
    key: bytes = field(repr=False)

    def verify(self, publics: Sequence[int] | None = None) -> None:
        """Check the proof as operators do, for its public inputs or for the given ones.

        Raises `ProofInvalid` for other public inputs, because a proof is valid for only one
        transaction.
        """
        groth16.verify(self.key, self.publics if publics is None else publics, self.proof)

    def _title(self) -> str:
        said = f"{self.what}: {len(self.proof)} bytes prove that its rules hold"
        more = f"{self.left_out} more facts are hidden: each is 0, or a coin's {CARRIER:,} sats"
        return f"{said}\n{more}" if self.left_out else said

    def _id(self) -> str:
        return str(self.txid)

    def _head(self) -> Sequence[str]:
        return ("what everybody sees", "before", "after")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return [(what, *values) for what, values in self.facts.items()]


async def proof_view(session: Session, txid: Txid, contract: Contract | None) -> ProofView:
    """Find the proof in a transaction. `contract` selects one of several apps.

    Raises `InvalidInput` if there is no proof, `SpellIncorrect` if the transaction breaks a rule.
    """
    await session.refresh()
    await session.known(txid)  # raises for a transaction of another network
    verdict = session.ledger.verdict(txid)
    if verdict is not None and verdict.refusal is not None:
        raise verdict.refusal
    checked = verdict.checked if verdict else None
    acting = [each for each in checked.contracts if each.action] if checked else []
    wanted = [each for each in acting if contract in {None, each.contract}]
    if checked is None or not wanted:
        raise InvalidInput(
            "there is no proof in this transaction",
            hint="give an app's action or a peg-in; a payment between wallets needs no proof",
        )
    found = wanted[0]
    assert found.action is not None
    [proof] = [
        each.proof
        for each in checked.spell.proofs
        if checked.spell.contracts[each.contract] == found.contract
    ]
    words = Words(session, checked, found, await _coins(session, found.contract))
    facts = {what: (before, after) for what, (before, after) in words.facts().items()}
    shown = {what: values for what, values in facts.items() if not _is_idle(what, values)}
    return ProofView(
        txid,
        f"{session.labels.show(found.contract.token)} {found.action.name.partition('.')[0]}",
        shown,
        len(facts) - len(shown),
        found.public_inputs,
        proof,
        found.action.vk,
    )


def _is_idle(what: str, values: tuple[Cell, Cell]) -> bool:
    return set(values) <= ({None, 0, CARRIER} if what.endswith(": sats") else {None, 0})


async def _coins(session: Session, contract: Contract) -> Sequence[str]:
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
        self._labels, self._coins = session.labels, coins
        self._own, self._zkbtc = found.contract, session.zkbtc
        bundle: Bundle = session.ledger.bundles[found.contract.vk]
        self._kinds = bundle.kinds
        self._values = dict[Fact, Sequence[int]]()
        rest = list(found.facts)
        for fact in found.action.facts:
            self._values[fact] = rest[: width(fact, found.action)]
            del rest[: width(fact, found.action)]
        self._terms = found.action.terms
        self._names = {each.token.fe: self._show(each.token) for each in session.ledger.contracts()}
        self._names[found.contract.fe] = self._show(found.contract.token)
        self._names[fe(session.network.id)] = session.file.name
        spent = {prevout.script for prevout in checked.prevouts}
        for script in spent.union(output.script for output in checked.tx.outputs):
            self._names[script_fe(script)] = session.labels.owners.get(script) or _address(
                script, session.network.chain.hrp
            )

    def facts(self) -> dict[str, list[Cell]]:
        """Each fact with its values before and after the action. A missing value is None."""
        found: dict[str, list[Cell]] = defaultdict(lambda: [None, None])
        said = (each for fact, values in self._values.items() for each in self._said(fact, values))
        for what, side, value in sorted(said, key=lambda each: each[0].count(":")):
            found[what][side] = value if value < HASHES else self._names.get(value, _short(value))
        return dict(found)

    def _said(self, fact: Fact, values: Sequence[int]) -> Iterator[tuple[str, int, int]]:
        """The values of a fact, each with its label and its column."""
        match fact.number, fact.args:
            case Name.STATE, (int() as side, int() as kind, int() as j, int() as number):
                name = self._kinds[kind].fields[number][0]
                yield f"{self._coin(kind, j)}: {name}", side, values[0]
            case Name.SATS, (int() as side, int() as kind, int() as j):
                yield f"{self._coin(kind, j)}: sats", side, values[0]
            case Name.UNITS, (int() as side, int() as kind, int() as j, _):
                yield f"{self._coin(kind, j)}: {self._units(fact.refs[0])}", side, values[0]
            case Name.PLAIN, (int() as side,):
                yield "sats in the vault", side, values[0]
            case Name.SUPPLY, (int() as side, _):
                yield f"{self._units(OWN)} on all coins here", side, values[0]
            case Name.ROWS, _:
                yield from self._rows(fact.refs, values)
            case Name.PAY, (int() as i, *_):
                for what, value in zip(
                    ("to", "sats", *map(self._units, fact.refs)), values, strict=True
                ):
                    yield f"payment {i + 1}: {what}", AFTER, value
            case Name.SIGNER, (int() as i,):
                yield f"signer {i + 1}" if i else "signed by", AFTER, values[0]
            case Name.ARG, (int() as i,):
                yield f"number {i + 1} that the sender chose", AFTER, values[0]
            case Name.RECEIVED, _:
                what = self._units(fact.refs[0]) if fact.refs else "sats"
                yield f"collected: {what}", AFTER, values[0]
            case Name.CALL | Name.READ, (int() as field, *_):
                what = "calls" if fact.number == Name.CALL else "reads"
                yield (
                    f"facts of the app that it {what}, {self._kinds[0].fields[field][0]}",
                    AFTER,
                    len(values),
                )
            case Name.INVOKE | Name.CREATED, _:
                what = "calls" if fact.number == Name.INVOKE else "deploys"
                yield f"facts of the app that it {what}", AFTER, len(values)
            case Name.EXTERNAL, _:
                yield "hash of the call through an interface", AFTER, values[0]
            case _:
                words = {Name.FRESH: "the app is new", Name.HEIGHT: "block", Name.SELF: "this app"}
                yield words.get(fact.number, "this network"), AFTER, values[0]

    def _rows(
        self, refs: Sequence[AppRef], values: Sequence[int]
    ) -> Iterator[tuple[str, int, int]]:
        """The escrows that the action settles: what each one held, and what its owner receives."""
        tokens = list(map(self._units, refs))
        size = 3 + 2 * len(tokens) + self._terms
        for row in range(values[0]):
            _, *sats_and_units = values[1 + size * row : 1 + size * (row + 1)]
            what = f"escrow {row + 1}"
            for at, token in enumerate(["sats", *tokens]):
                yield f"{what}: {token}", BEFORE, sats_and_units[2 * at]
                yield f"{what}: {token}", AFTER, sats_and_units[2 * at + 1]
            for at, term in enumerate(sats_and_units[2 * (1 + len(tokens)) :]):
                yield f"{what}: its owner's limit {at + 1}", BEFORE, term

    def _coin(self, kind: int, j: int) -> str:
        name = self._coins[kind] if kind < len(self._coins) else f"coin of kind {kind}"
        return f"{name} {j + 1}" if j else name

    def _units(self, ref: AppRef) -> str:
        return unit(self._token(ref))

    def _token(self, ref: AppRef) -> str:
        if isinstance(ref, FieldRef):
            for side in (IN, OUT):
                state = self._values.get(Fact(Name.STATE, (side, ref.kind, ref.j, ref.field)))
                if state:
                    return self._names.get(state[0], _short(state[0]))
            return "another token"
        if isinstance(ref, App):
            return self._show(ref)
        return self._show((self._zkbtc if ref == ZKBTC else self._own).token)

    def _show(self, token: App) -> str:
        shown = self._labels.show(token)
        return shown if "/" not in shown else f"token {shown[2:10]}..."


def _address(script: bytes, hrp: str) -> str:
    try:
        return addresses.to_address(script, hrp)
    except InvalidInput:
        return "a script"


def _short(value: int) -> str:
    return f"{value:064x}"[:8] + "..."
