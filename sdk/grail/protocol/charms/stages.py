"""Writes out each stage of a transaction as an ordinary transaction (protocol.md, section 7a).

A contract has at most one action in a stage. The rules judge each stage as they judge any
transaction, and all other code that looks for actions reads them from `iter_stages` too.

The inputs that no stage lists belong to users. Their sats and tokens form the *purse*, which each
stage spends as its input 0, and makes again as its last covered output.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from grail.bitcoin.network import Network
from grail.bitcoin.tx import SEQUENCE, Tx, TxIn
from grail.crypto.schnorr import tagged_hash
from grail.errors import InvalidInput
from grail.protocol.charms.app import TOKEN, App, Contract, Data
from grail.protocol.charms.guarded_coins import Prevout
from grail.protocol.charms.public_inputs import MAX_U32, invalid
from grail.protocol.charms.roster_record import Record
from grail.protocol.charms.spell import ContractProof, Spell, digest0
from grail.protocol.charms.stage_format import (
    PassedPort,
    StageLayout,
    StageList,
    is_staged,
    read_stages,
)
from grail.types import OutPoint, Txid, TxOut

PURSE_SCRIPT = b""
"""The script of the purse. It is neither a signer's script nor a guarded address."""

MAX_USER_SCRIPTS = 16
"""Maximum number of distinct scripts of users' inputs. Each stage has an input for each of them."""

_FINAL_SEQUENCE = 0xFFFFFFFF


@dataclass(frozen=True)
class TxStage:
    """One stage of a transaction. A transaction without stages is its own only stage.

    - `txid`: the id of the real transaction. `tx.txid` is on no chain, unless `is_whole`.
    - `index`, `count`: the stage's position from 0, and the number of stages.
    - `tx`, `spell`, `prevouts`: the stage as an ordinary transaction. Its inputs are the purse, the
      guarded coins, and an input without value for each script of the users. Its covered outputs
      are the apps' ports and payments, then the purse.
    - `outpoints`: for each covered output, the outpoint by which it is spent later: an output of
      the real transaction, or the name under which a later stage spends it.
    - `real_inputs`: for each input its index in the real transaction. None for the purse, passed
      ports and users' scripts.
    """

    txid: Txid
    index: int
    count: int
    tx: Tx
    spell: Spell
    prevouts: tuple[Prevout, ...]
    outpoints: tuple[OutPoint, ...]
    real_inputs: tuple[int | None, ...]

    @property
    def is_whole(self) -> bool:
        """Whether the stage is the real transaction itself."""
        return self.count == 1

    @property
    def actions(self) -> dict[Contract, int]:
        """The number of the action of each contract that acts in this stage."""
        return {self.spell.contracts[proof.contract]: proof.action for proof in self.spell.proofs}

    @property
    def outputs(self) -> tuple[Prevout, ...]:
        """The outputs that the stage's spell covers, with their charms."""
        return list_covered_outputs(self.tx, self.spell)


def iter_stages(
    tx: Tx, spell: Spell, prevouts: Sequence[Prevout], record: Record, network: Network
) -> Iterator[TxStage]:
    """Yield the stages of a transaction in order. Without stages, it yields the transaction.

    This function does not decide whether the spell is correct. It raises `SpellIncorrect` only if
    the stages cannot be written out, and so never for a correct spell.
    """
    if is_staged(spell):
        yield from _StageWriter(tx, spell, prevouts, record, network).iter_stages()
        return
    outpoints = tuple(map(tx.outpoint, range(len(spell.outs))))
    real_inputs = tuple(range(len(tx.inputs)))
    yield TxStage(tx.txid, 0, 1, tx, spell, tuple(prevouts), outpoints, real_inputs)


def list_covered_outputs(tx: Tx, spell: Spell) -> tuple[Prevout, ...]:
    """Return the outputs that a spell covers, with their charms."""
    pairs = zip(tx.outputs, spell.outs, strict=False)
    return tuple(Prevout(output.sats, output.script, charms) for output, charms in pairs)


def find_user_coins(
    stages: StageList, input_count: int, output_count: int
) -> tuple[list[int], list[int]]:
    """Return the indexes of the inputs, and of the covered outputs, that no stage lists.

    Raises `SpellIncorrect` (SpellInvalid) unless each other coin is made once, and spent once.
    """
    ins = [index for layout in stages.layouts for index in layout.ins]
    outs = [out for layout in stages.layouts for out in layout.outs if isinstance(out, int)]
    passed_numbers = range(-len(stages.passed_ports), 0)
    user_inputs = sorted(set(range(input_count)).difference(ins))
    user_outputs = sorted(set(range(output_count)).difference(outs))
    if sorted(ins + user_inputs) != [*passed_numbers, *range(input_count)]:
        invalid(
            "stages: a coin is spent twice or does not exist, or a passed port is not spent",
            expected="each coin in one stage",
        )
    if sorted(outs + user_outputs) != [*range(output_count)]:
        invalid(
            "stages: an output is made twice, or the spell does not cover it",
            expected="each output in at most one stage",
        )
    return user_inputs, user_outputs


def sum_tokens(coins: Iterable[Prevout]) -> Counter[App]:
    """Return the units of each token on these coins."""
    units = Counter[App]()
    for coin in coins:
        units.update({app: data for app, data in coin.charms.items() if app.tag == TOKEN})
    return units


@dataclass(frozen=True, slots=True)
class _StageInput:
    txin: TxIn
    prevout: Prevout
    real_index: int | None = None


class _StageWriter:
    """Hands the purse and the passed ports from each stage to the next."""

    def __init__(
        self, tx: Tx, spell: Spell, prevouts: Sequence[Prevout], record: Record, network: Network
    ) -> None:
        self._tx = tx
        self._record = record
        self._network = network
        self._stages = read_stages(tx, spell)
        self._d0 = digest0(network, tx, spell)
        self._outputs = list_covered_outputs(tx, spell)
        self._inputs = [
            _StageInput(txin, prevout, index)
            for index, (txin, prevout) in enumerate(zip(tx.inputs, prevouts, strict=True))
        ]
        user_indexes, _ = find_user_coins(self._stages, len(prevouts), len(self._outputs))
        user_coins = [prevouts[index] for index in user_indexes]
        self._purse = _make_purse(sum(coin.sats for coin in user_coins), sum_tokens(user_coins))
        self._user_scripts = _list_user_scripts(self._inputs[index] for index in user_indexes)
        self._passed_ports: list[_StageInput] = []
        self._proofs = iter(self._stages.proofs)
        # One sequence for all inputs tells each stage whether the chain enforces nLockTime.
        is_locked = all(txin.sequence == SEQUENCE for txin in tx.inputs)
        self._sequence = SEQUENCE if is_locked else _FINAL_SEQUENCE

    def iter_stages(self) -> Iterator[TxStage]:
        """Yield each stage once."""
        for index, layout in enumerate(self._stages.layouts):
            try:
                stage = self._write_stage(index, layout)
            except InvalidInput as exc:
                # Anybody can publish such stages, so they need a verdict, and not an error.
                invalid(f"stage {index + 1} is no possible transaction: {exc}")
            yield stage

    def _write_stage(self, index: int, layout: StageLayout) -> TxStage:
        # Input 0 binds each proof to the whole transaction and to the stage's position. D0 covers
        # the identities of all contracts, so no contract can get its identity from this input.
        stage_id = Txid(tagged_hash("grail/stage/1", self._d0 + bytes([index])))
        # Before signing, an input without a witness must be the quorum's. The purse is the users'.
        purse_input = TxIn(OutPoint(stage_id, MAX_U32), witness=(b"purse",))
        spent = [self._get_input(number) for number in layout.ins]
        inputs = [_StageInput(purse_input, self._purse), *spent, *self._user_scripts]
        made = [self._make_output(out) for out in layout.outs]
        outpoints = []
        for vout, (out, coin) in enumerate(zip(layout.outs, made, strict=True)):
            if isinstance(out, PassedPort):
                outpoints.append(OutPoint(stage_id, vout))
                self._passed_ports.append(_StageInput(TxIn(outpoints[-1]), coin))
            else:
                outpoints.append(self._tx.outpoint(out))
        prevouts = tuple(each.prevout for each in inputs)
        self._purse = _compute_next_purse(layout, prevouts, made)
        outputs = (*made, self._purse)
        spell = self._write_spell(layout, prevouts, outputs)
        tx = Tx(
            2,
            tuple(replace(each.txin, sequence=self._sequence) for each in inputs),
            (*(TxOut(coin.sats, coin.script) for coin in outputs), TxOut(0, spell.op_return())),
            self._tx.locktime,
        )
        return TxStage(
            self._tx.txid,
            index,
            len(self._stages.layouts),
            tx,
            spell,
            prevouts,
            (*outpoints, OutPoint(stage_id, len(made))),
            tuple(each.real_index for each in inputs),
        )

    def _get_input(self, number: int) -> _StageInput:
        if number >= 0:
            return self._inputs[number]
        if -number > len(self._passed_ports):
            invalid(
                "stages: a stage spends a port that no earlier stage has made",
                got=number,
                expected=f"at least {-len(self._passed_ports)}",
            )
        return self._passed_ports[-number - 1]

    def _make_output(self, out: int | PassedPort) -> Prevout:
        if isinstance(out, int):
            return self._outputs[out]
        scripts = [*self._record.guarded(out.contract, self._network)]
        if not scripts:
            invalid("stages: no address is guarded yet", got="a passed port", expected="none")
        return Prevout(out.sats, scripts[0], out.charms)  # no later roster changes the first

    def _write_spell(
        self, layout: StageLayout, prevouts: Sequence[Prevout], outputs: Sequence[Prevout]
    ) -> Spell:
        spell = Spell.build(
            [coin.charms for coin in outputs],
            spent=[app for coin in prevouts for app in coin.charms],
            x={action.contract: action.x for action in layout.actions},
            acting=[action.contract for action in layout.actions],
        )
        proofs = tuple(
            ContractProof(spell.contracts.index(action.contract), action.number, next(self._proofs))
            for action in layout.actions
        )
        return replace(spell, proofs=proofs)


def _list_user_scripts(user_inputs: Iterable[_StageInput]) -> list[_StageInput]:
    """Return the first input of each script, without value. So work is not stages times inputs.

    It keeps its witness only if all inputs of that script have one.
    """
    first_inputs: dict[bytes, TxIn] = {}
    for each in user_inputs:
        first = first_inputs.setdefault(each.prevout.script, each.txin)
        if first.witness and not each.txin.witness:
            first_inputs[each.prevout.script] = replace(first, witness=())
    if len(first_inputs) > MAX_USER_SCRIPTS:
        invalid(
            "stages: the users' inputs have too many different scripts",
            got=len(first_inputs),
            expected=f"at most {MAX_USER_SCRIPTS}",
        )
    return [_StageInput(txin, Prevout(0, script, {})) for script, txin in first_inputs.items()]


def _compute_next_purse(
    layout: StageLayout, prevouts: Sequence[Prevout], made: Sequence[Prevout]
) -> Prevout:
    units = sum_tokens(prevouts)
    units.update({action.contract.token: action.minted for action in layout.actions})
    units.subtract(sum_tokens(made))
    sats = sum(coin.sats for coin in prevouts) - sum(coin.sats for coin in made)
    return _make_purse(sats, units)


def _make_purse(sats: int, units: Mapping[App, int]) -> Prevout:
    """No coin holds a debt. A stage that leaves one does not balance, which the rules reject."""
    charms: dict[App, Data] = {token: amount for token, amount in units.items() if amount > 0}
    return Prevout(max(sats, 0), PURSE_SCRIPT, charms)
