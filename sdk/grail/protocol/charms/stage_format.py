"""Reads and writes the stages of a spell (docs/internals/protocol.md, section 7a).

A spell in stages has the grammar of any spell. Its only proof entry belongs to the *marker*, a
contract whose vk names no bundle. So earlier releases find its charms unknown, and never burned.
The marker's identity is the hash of the stages, which are in the output after the spell's.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from grail import codec
from grail.bitcoin import script
from grail.bitcoin.tx import Tx
from grail.crypto.schnorr import tagged_hash
from grail.errors import DecodeError, InvalidInput, SpellIncorrect, Truncated
from grail.protocol.charms import envelope
from grail.protocol.charms.app import NFT, App, Contract, Data, check_data
from grail.protocol.charms.public_inputs import MAX_U32, NO_INPUTS, Inputs, invalid, read_inputs
from grail.protocol.charms.spell import MARKER_VK, PROOF_SIZE, ContractProof, Spell
from grail.types import MAX_MONEY, TxOut

WORD = b"stages"

STAGES = 104
"""In a `status` frame, this number stands for spells in stages."""

MAX_ACTIONS = 32
"""Maximum number of actions in all stages together. A spell without stages has the same limit."""

MAX_SCRIPTS_SIZE = 65_536
"""Maximum size in bytes of both OP_RETURN scripts together. Nodes limit their sum."""

_FORM = "the form of protocol.md, section 7a"


@dataclass(frozen=True, slots=True)
class PassedPort:
    """A port that one stage makes and a later stage spends. It is no output of the transaction."""

    sats: int
    charms: Mapping[App, Data]

    @property
    def contract(self) -> Contract:
        """The contract whose state the port holds."""
        return next(app.contract for app in self.charms if app.tag == NFT)


@dataclass(frozen=True, slots=True)
class StageAction:
    """An action of a stage. `minted` is the change in the supply of the contract's token."""

    contract: Contract
    number: int
    minted: int = 0
    x: Inputs = NO_INPUTS


@dataclass(frozen=True, slots=True)
class StageLayout:
    """What a stage spends, makes and does.

    - `ins`: indexes of the transaction's inputs. Passed ports have the numbers -1, -2 and so on, in
      the order in which they are made.
    - `outs`: indexes of the transaction's outputs, and passed ports.
    - `actions`: sorted by contract.
    """

    ins: tuple[int, ...]
    outs: tuple[int | PassedPort, ...]
    actions: tuple[StageAction, ...]


@dataclass(frozen=True, slots=True)
class StageList:
    """The stages of a spell, and the proofs of all their actions in order."""

    layouts: tuple[StageLayout, ...]
    proofs: tuple[bytes, ...]

    @property
    def passed_ports(self) -> list[PassedPort]:
        """The passed ports of all stages, in the order in which they are made."""
        outs = (out for layout in self.layouts for out in layout.outs)
        return [out for out in outs if isinstance(out, PassedPort)]


def is_staged(spell: Spell) -> bool:
    """Whether a spell has stages: one of its proof entries belongs to a marker."""
    return any(spell.contracts[proof.contract].vk == MARKER_VK for proof in spell.proofs)


def list_real_apps(spell: Spell) -> list[App]:
    """Return the apps of a spell without the marker. The stages' indexes count in this list."""
    return [app for app in spell.apps if app.vk != MARKER_VK]


def find_acting_contracts(tx: Tx, spell: Spell) -> set[Contract]:
    """Return the contracts with a proof, in the spell or in a stage. The spell may be incorrect."""
    if not is_staged(spell):
        return {spell.contracts[proof.contract] for proof in spell.proofs}
    try:
        layouts = read_stages(tx, spell).layouts
    except SpellIncorrect:  # this verdict needs no bundle
        return set()
    return {action.contract for layout in layouts for action in layout.actions}


# ---- writing


def build_staged_spell(
    stages: StageList, outs: Sequence[Mapping[App, Data]], spent: Iterable[App]
) -> tuple[Spell, bytes]:
    """Return a spell in stages, and the script of the output that must follow the spell's.

    `outs` and `spent` are as in `Spell.build`. Raises `InvalidInput` as that does.
    """
    passed_apps = (app for port in stages.passed_ports for app in port.charms)
    apps = Spell.build(outs, spent=(*spent, *passed_apps)).apps
    return wrap_stages(encode_stages(stages.layouts, apps), stages.proofs, outs, apps)


def encode_stages(layouts: Sequence[StageLayout], apps: Sequence[App]) -> bytes:
    """Return the canonical bytes of the stages. `apps` are those of the spell, without a marker."""
    contracts = sorted({app.contract for app in apps})

    def encode_output(out: int | PassedPort) -> Data:
        if isinstance(out, int):
            return out
        return [out.sats, {apps.index(app): data for app, data in out.charms.items()}]

    def encode_action(action: StageAction) -> Data:
        x = None if action.x == NO_INPUTS else action.x.to_cbor()
        return [contracts.index(action.contract), action.number, action.minted, x]

    return codec.encode(
        [
            [
                [*layout.ins],
                [*map(encode_output, layout.outs)],
                [*map(encode_action, layout.actions)],
            ]
            for layout in layouts
        ]
    )


def wrap_stages(
    body: bytes, proofs: Sequence[bytes], outs: Sequence[Mapping[App, Data]], apps: Iterable[App]
) -> tuple[Spell, bytes]:
    """Return the spell that commits to the bytes of these stages, and the script that has them."""
    marker = _derive_marker(body)
    spell = Spell.build(outs, spent=apps, acting=[marker])
    # The marker's entry must have 128 bytes, so it carries the first proof.
    entry = ContractProof(spell.contracts.index(marker), 0, proofs[0])
    return replace(spell, proofs=(entry,)), script.op_return(WORD, body, b"".join(proofs[1:]))


def _derive_marker(body: bytes) -> Contract:
    return Contract(tagged_hash("grail/stages/1", body), MARKER_VK)


# ---- reading


def find_stages_output(tx: Tx) -> int:
    """Return the index at which a transaction with a spell in stages must have the stages."""
    return envelope.spell_outputs(tx)[0] + 1


def read_stages(tx: Tx, spell: Spell) -> StageList:
    """Read the stages of a spell that `is_staged`. Raises `SpellIncorrect` (SpellInvalid)."""
    if len(spell.proofs) != 1 or spell.proofs[0].action or spell.x:
        invalid("stages: the spell has more than the marker's entry", expected=_FORM)
    body, other_proofs = _read_envelope(tx)
    if [app for app in spell.apps if app.vk == MARKER_VK] != [_derive_marker(body).token]:
        invalid("stages: the spell's marker does not commit to these stages", expected=_FORM)
    try:
        value = codec.decode(body, max_bytes=MAX_SCRIPTS_SIZE, free_keys=True)
    except DecodeError as exc:
        invalid(f"stages: {exc}", got=type(exc).__name__, expected="canonical CBOR")
    if not isinstance(value, list) or not 2 <= len(value) <= MAX_ACTIONS:
        invalid("stages: too few or too many", expected=f"an array of 2 to {MAX_ACTIONS}")
    apps = list_real_apps(spell)
    contracts = sorted({app.contract for app in apps})
    layouts = tuple(_read_layout(item, apps, contracts) for item in value)
    count = sum(len(layout.actions) for layout in layouts)
    if count > MAX_ACTIONS:
        invalid("stages: too many actions", got=count, expected=f"at most {MAX_ACTIONS}")
    proofs = spell.proofs[0].proof + other_proofs
    if len(proofs) != count * PROOF_SIZE:
        invalid(
            "stages: not one proof for each action", got=len(proofs), expected=count * PROOF_SIZE
        )
    starts = range(0, len(proofs), PROOF_SIZE)
    return StageList(layouts, tuple(proofs[start : start + PROOF_SIZE] for start in starts))


def _read_envelope(tx: Tx) -> tuple[bytes, bytes]:
    """Return the bytes of the stages, and those of all proofs but the first."""
    index = find_stages_output(tx)
    if index == len(tx.outputs):
        invalid("stages: no output follows the spell", expected=_FORM)
    output = tx.outputs[index]
    size = len(tx.outputs[index - 1].script) + len(output.script)
    if size > MAX_SCRIPTS_SIZE:
        invalid("stages: the two scripts are too large", got=size, expected=MAX_SCRIPTS_SIZE)
    try:
        pushes = [step.data or b"" for step in script.read(output.script[1:])]
    except Truncated as exc:
        invalid(f"stages: {exc}", expected=_FORM)
    if len(pushes) != 3 or output != TxOut(0, script.op_return(WORD, *pushes[1:])):
        invalid("stages: the output after the spell has another form", expected=_FORM)
    return pushes[1], pushes[2]


def _read_layout(value: Data, apps: Sequence[App], contracts: Sequence[Contract]) -> StageLayout:
    match value:
        case [list() as ins, list() as outs, [_, *_] as entries]:
            actions = tuple(_read_action(entry, contracts) for entry in entries)
        case _:
            invalid("stages: a stage is not [ins, outs, actions]", expected=_FORM)
    order = [action.contract for action in actions]
    if order != sorted(set(order)):
        invalid("stages: the contracts of a stage's actions do not rise strictly", expected=_FORM)
    return StageLayout(
        tuple(_read_integer(index, -MAX_U32, MAX_U32) for index in ins),
        tuple(_read_output(out, apps) for out in outs),
        actions,
    )


def _read_action(value: Data, contracts: Sequence[Contract]) -> StageAction:
    match value:
        case [contract, number, minted, x]:
            action = StageAction(
                contracts[_read_integer(contract, 0, len(contracts) - 1)],
                _read_integer(number, 0, 255),
                _read_integer(minted, -(1 << 64) + 1, (1 << 64) - 1),
                NO_INPUTS if x is None else read_inputs(x),
            )
        case _:
            invalid("stages: an action is not [contract, action, minted, x]", expected=_FORM)
    if action.x.rows:
        invalid("stages: an action settles escrows", got=len(action.x.rows), expected="no rows")
    return action


def _read_output(value: Data, apps: Sequence[App]) -> int | PassedPort:
    match value:
        case [sats, dict() as entries]:
            charms = {
                apps[_read_integer(key, 0, len(apps) - 1)]: data for key, data in entries.items()
            }
        case _:
            return _read_integer(value, 0, MAX_U32)
    try:
        for app, data in charms.items():
            check_data(app, data)
    except InvalidInput as exc:
        invalid(f"stages: {exc}")
    if (states := sum(app.tag == NFT for app in charms)) != 1:
        invalid("stages: a passed port must hold one state", got=states, expected=1)
    return PassedPort(_read_integer(sats, 0, MAX_MONEY), charms)


def _read_integer(value: Data, minimum: int, maximum: int) -> int:
    if type(value) is not int or not minimum <= value <= maximum:
        expected = f"an integer from {minimum} to {maximum}"
        invalid("stages: a value is out of range", got=value, expected=expected)
    return value
