"""Old names of spells, their rules, and the index of charms."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields, replace
from enum import Enum
from typing import Any

from grail.bitcoin import addresses
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import Network
from grail.bitcoin.taproot import TaprootOutput
from grail.bitcoin.tx import Tx
from grail.contract.circuits.action_spec import ActionSpec
from grail.errors import InvalidInput, SpellIncorrect
from grail.protocol.charms import envelope, fact_list, roster_record, rules
from grail.protocol.charms.app import App, Contract, Data
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.case import SpellCase
from grail.protocol.charms.fact_list import IN, Action, AppRef, Fact
from grail.protocol.charms.history import Coin, Validated, Validator
from grail.protocol.charms.index import CharmIndex
from grail.protocol.charms.roster_record import NO_SUCCESSOR, Epoch, Record, read_state
from grail.protocol.charms.rule import rule
from grail.protocol.charms.spell import Spell
from grail.protocol.charms.state import Kind
from grail.protocol.charms.upstream.versions import Groth16Key, Version
from grail.protocol.charms.user_signatures import check_consents
from grail.types import OutPoint, TxOut

ACTION, KEPT, UNPROVEN = "action", "kept", "unproven"

# ---- spells and their rules


class OldSpellCase(SpellCase):
    """Old members of `SpellCase`."""

    payload = property(lambda self: envelope.payload(self.tx, _spell_output(self.tx)))
    spell_output = property(lambda self: _spell_output(self.tx))

    def entries(self, side: int) -> Sequence[Any]:
        """All prevouts, or all outputs that the spell describes."""
        return self.prevouts if side == IN else self.outputs

    def standing(self, contract: Contract) -> str:
        """Whether the contract acts, is kept as it is, or lacks a proof."""
        if contract in self.proofs:
            return ACTION
        return UNPROVEN if self.needs_action(contract) else KEPT


def _spell_output(tx: Tx) -> int:
    if (index := envelope.one_spell(tx)) is None:
        raise SpellIncorrect(
            "SpellInvalid", "no output carries a spell", got="none", expected="one"
        )
    return index


standing = property(lambda checked: KEPT if checked.action is None else ACTION)


def _arguments(made: Any, of: Any = None) -> dict[str, Any]:
    return {each.name: getattr(made, each.name) for each in fields(of or made)}


def correct(  # noqa: PLR0917 -- the released signature
    tx: Tx,
    prevouts: Sequence[Any],
    bundles: Mapping[bytes, Bundle],
    record: Record,
    height: int,
    network: Network,
    *,
    confirmed: bool = False,
    **options: Any,
) -> rules.CheckedTx:
    """Check a spell. No rule depends on the height or on a confirmation any more."""
    del height, confirmed
    return rules.correct(tx, prevouts, bundles, record, network, **options)


def to_prove(  # noqa: PLR0917 -- the released signature
    tx: Tx,
    prevouts: Sequence[Any],
    bundles: Mapping[bytes, Bundle],
    record: Record,
    height: int,
    network: Network,
) -> rules.CheckedTx:
    """Check all rules except that the proofs are valid."""
    del height
    return rules.to_prove(tx, prevouts, bundles, record, network)


def judge(  # noqa: PLR0917 -- the released signature
    validator: Validator,
    tx: Tx,
    coins: Sequence[Coin | None],
    bundles: Mapping[bytes, Bundle],
    record: Record,
    height: int,
    *,
    confirmed: bool,
    spell: Spell | None = None,
) -> Validated:
    """Decide which charms the outputs get. A confirmation no longer changes the result."""
    del confirmed
    return validator.judge(tx, coins, bundles, record, height, spell=spell)


def check_consent(tx: Tx, prevouts: Sequence[TxOut], index: int) -> None:
    """Raise `SpellIncorrect` unless the input's owner has signed the whole transaction."""
    check_consents(tx, prevouts, [index])


@rule("WitnessInvalid", "S5", "Z6")
def signer_consent(case: SpellCase) -> None:
    """Every signer has signed the whole transaction."""
    spent = [TxOut(prevout.sats, prevout.script) for prevout in case.prevouts]
    check_consents(case.tx, spent, sorted({i for x in case.spell.x.values() for i in x.signers}))


def guard_scripts(guards: tuple[Roster, ...], gid: bytes) -> Mapping[bytes, TaprootOutput]:
    """The guarded outputs of a contract, by script."""
    return {made.script_pubkey: made for made in (addresses.guard(r, gid) for r in guards)}


# ---- actions and their facts


@dataclass(frozen=True)
class Shape:
    """What an action declares beside its facts."""

    kinds: Mapping[int, Kind]
    ports_in: tuple[tuple[int, int], ...]
    ports_out: tuple[tuple[int, int], ...]
    plain: bool
    rows: int
    terms: int
    pays: int
    signers: int
    args: int
    changes: tuple[str, ...]

    ports = Action.ports
    count = Action.count


def shape(action: Action, kinds: Mapping[int, Kind]) -> Shape:
    """The numbers that an action's facts refer to."""
    return Shape(kinds, *(getattr(action, each.name) for each in fields(Shape)[1:]))


def _action(shape: Shape) -> Action:
    declared = {name: value for name, value in _arguments(shape).items() if name != "kinds"}
    return Action(number=0, name="", facts=(), vk=b"", **declared)


def automatic(shape: Shape, refs: Sequence[AppRef]) -> set[Fact]:
    """The facts that an action's list must contain."""
    return fact_list.automatic(_action(shape), shape.kinds, refs)


def read_facts(value: Data, shape: Shape) -> tuple[Fact, ...]:
    """Read an action's list of facts."""
    return fact_list.read_facts(value, _action(shape), shape.kinds)


def width(fact: Fact, shape: Shape) -> int:
    """The number of values that a fact stands for."""
    return fact_list.width(fact, _action(shape))


def described(spec: ActionSpec, vk: bytes) -> Action:
    """The action as a bundle has it."""
    return Action(**{**_arguments(spec, Action), "vk": vk})


# ---- the index


class OldCharmIndex(CharmIndex):
    """Old members of `CharmIndex`. They read the tip, without unconfirmed transactions."""

    def coin(self, outpoint: OutPoint) -> Coin | None:
        """The coin, if it is unspent."""
        return self.unconfirmed(()).coin(outpoint)

    def charms(self, outpoint: OutPoint) -> Mapping[App, Data]:
        """The charms of an unspent output."""
        return self.unconfirmed(()).charms(outpoint)

    def known(self, outpoint: OutPoint) -> bool:
        """Whether the charms of an output are known."""
        coin = self.unconfirmed(()).coin(outpoint)
        return coin is None or coin.charms is not None

    def outpoints(self, app: App) -> list[OutPoint]:
        """The unspent outputs with charms of this app, in order."""
        return sorted(outpoint for outpoint, _ in self.unconfirmed(()).holding(app))

    def unspent(self) -> Iterator[tuple[OutPoint, Coin]]:
        """Every unspent coin."""
        return self.unconfirmed(()).unspent()


# ---- the record of rosters


@dataclass(frozen=True, slots=True)
class Reign:
    """An epoch with its first and last height. `end` is None for the newest epoch."""

    roster: Roster
    start: int
    end: int | None = None

    @property
    def epoch(self) -> int:
        """The epoch's number."""
        return self.roster.epoch

    def rules(self, height: int) -> bool:
        """Whether this roster decides at the height."""
        return self.start <= height and (self.end is None or height <= self.end)


def _reigns(record: Record) -> tuple[Reign, ...]:
    ends = [*(epoch.start - 1 for epoch in record.epochs[1:]), None]
    return tuple(Reign(e.roster, e.start, end) for e, end in zip(record.epochs, ends, strict=False))


class OldRecord(Record):
    """Old members of `Record`."""

    reigns = property(_reigns)

    def reign(self, epoch: int) -> Reign | None:
        """The reign of this epoch, if the record has it."""
        return next((each for each in _reigns(self) if each.epoch == epoch), None)

    def ruling(self, height: int) -> Reign | None:
        """The reign that decides at this height."""
        return next((each for each in _reigns(self) if each.rules(height)), None)

    def at(self, height: int, network: Network) -> Record:
        """The record as the blocks up to `height` tell it."""
        return replace(self, epochs=tuple(e for e in self.epochs if e.start - network.k <= height))


def record(zkbtc: Contract, reigns: Sequence[Reign] = ()) -> dict[str, Any]:
    """The arguments of `Record`."""
    return {"zkbtc": zkbtc, "epochs": tuple(Epoch(each.roster, each.start) for each in reigns)}


def extended(record: Record, state: Data, height: int, network: Network) -> Record:
    """The record after a correct spell with this state of the Grail NFT."""
    return record.extended(read_state(state), height, network)


def roster_state(roster: Roster, successor: bytes = NO_SUCCESSOR, height: int = 0) -> list[Data]:
    """The state of a Grail NFT that names this roster."""
    if roster.has_group_key and (successor, height) != (NO_SUCCESSOR, 0):
        raise InvalidInput("a roster with a group key names no successor", hint="leave it out")
    return [*roster_record.roster_state(roster)[:-2], successor, height]


# ---- versions of Charms itself

Values = Enum("Values", {"TEXT": "digest as text", "INTEGERS": "digest as integers"})
Inputs = Enum("Inputs", {"ALL_BUT_LAST": "all but the last", "ALL": "all"})
Coins = Enum("Coins", {"NONE": "none", "WITH_CHARMS": "those that outs describes"})


@dataclass(frozen=True, slots=True)
class Form:
    """What a version's program sees of a transaction, and how it writes its result."""

    values: Values
    inputs: Inputs
    coins: Coins


class OldVersion(Version):
    """Old members of `Version`."""

    retired = property(lambda self: self.last_height is not None)

    @property
    def form(self) -> Form:
        """The form of this version's program."""
        return Form(
            Values.TEXT if self.text_digest else Values.INTEGERS,
            Inputs.ALL if self.sees_all_inputs else Inputs.ALL_BUT_LAST,
            Coins.WITH_CHARMS if self.sees_outputs else Coins.NONE,
        )


def version(
    number: int, program: bytes, key: Groth16Key, last_height: int | None, form: Form
) -> dict[str, Any]:
    """The arguments of `Version`. The number now tells the form."""
    del form
    return _arguments(Version(number, program, key, last_height))
