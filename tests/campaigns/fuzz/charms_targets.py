"""What stands on the chain and beside it: CBOR, spells of ours and of Charms, bundles, states."""

from __future__ import annotations

from dataclasses import replace
from functools import cache
from typing import Any

from fuzz.target import Target
from grail.bitcoin.script import op_return
from grail.bitcoin.tx import Tx
from grail.codec import Reader, decode, encode
from grail.errors import DecodeError, InvalidInput, SpellIncorrect
from grail.protocol.charms import format_detection, stage_format
from grail.protocol.charms import spell as spells
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.public_inputs import Inputs, read_inputs
from grail.protocol.charms.roster_record import read_state, roster_state
from grail.protocol.charms.stages import list_covered_outputs, sum_tokens
from grail.protocol.charms.upstream import item
from grail.protocol.charms.upstream import proof as upstream
from grail.types import TxOut

_NO_SPELL = (InvalidInput, SpellIncorrect)


def cbor(raw: bytes) -> None:
    """A value has one encoding."""
    assert encode(decode(raw, free_keys=True)) == raw, "other bytes"
    try:
        assert encode(decode(raw)) == raw, "other bytes without free keys"
    except DecodeError as exc:
        # The only reason that is left is a key that is neither text nor bytes.
        if "key" not in str(exc) and "unhashable" not in str(exc):
            raise AssertionError("refused for its keys alone") from exc


@cache
def _carrier() -> Tx:
    from generators.spellbook import swap

    return swap().tx()


@cache
def _place() -> int:
    return next(i for i, out in enumerate(_carrier().outputs) if out.script[:1] == b"\x6a")


def _with(payload: bytes) -> Tx:
    """A transaction of Charms' form around any payload."""
    tx, at = _carrier(), _place()
    carried = TxOut(0, op_return(b"spell", payload))
    return replace(tx, outputs=(*tx.outputs[:at], carried, *tx.outputs[at + 1 :]))


def spell(raw: bytes) -> None:
    """A payload is a spell in its one encoding, or is refused by name."""
    found = spells.parse(_with(raw))
    assert found is not None, "not looked at"
    assert found.op_return() == op_return(b"spell", raw), "other bytes"


def spell_transaction(raw: bytes) -> None:
    """Any transaction, by our reader and by that of Charms' own form."""
    tx = Tx.parse(raw)
    for read in (spells.parse, upstream.read, _read_stages):
        try:
            read(tx)
        except SpellIncorrect:
            continue


def _read_stages(tx: Tx) -> None:
    if (found := spells.parse(tx)) is not None and stage_format.is_staged(found):
        stage_format.read_stages(tx, found)


def stages(raw: bytes) -> None:
    """Any stages under their marker, around the coins of each sample. All proofs pass.

    What the rules accept has one encoding, has the quorum sign exactly the guarded inputs, and
    changes the supply only by what its actions declare.
    """
    refusals = []
    for sample in _staged():
        draft = replace(sample, body=raw, proofs=[bytes(128)] * _count_actions(raw))
        try:
            checked = draft.check()
        except SpellIncorrect as refusal:
            refusals.append(refusal)
            continue
        layouts = stage_format.read_stages(checked.tx, checked.spell).layouts
        assert stage_format.encode_stages(layouts, draft.list_apps()) == raw, "other bytes"
        assert checked.guarded == sample.check().guarded, "other inputs are signed"
        supply = sum_tokens(checked.prevouts)
        for action in (action for layout in layouts for action in layout.actions):
            supply[action.contract.token] += action.minted
        assert supply == sum_tokens(list_covered_outputs(checked.tx, checked.spell)), "supply"
        return
    raise refusals[0]


def _count_actions(raw: bytes) -> int:
    try:
        return max(1, sum(len(stage[2]) for stage in decode(raw, free_keys=True)))
    except (InvalidInput, LookupError, TypeError):
        return 2


@cache
def _staged() -> list[Any]:
    from generators.staged_spells import two_payments, zap

    return [zap(), two_payments()]


def _stage_bodies() -> list[bytes]:
    from generators.staged_spells import too_rich

    return [each.encode() for each in (*_staged(), too_rich())]


def charms_spell(raw: bytes) -> None:
    """A payload as Charms reads it: what is read is written so that it is read the same."""
    found = upstream.read(_with(raw))
    assert found is not None, "not looked at"
    if found.canonical:
        assert found.envelope.payload == raw, "another payload"
    try:
        upstream.public_values(found)
    except SpellIncorrect:
        return


def charms_cbor(raw: bytes) -> None:
    """The lenient reader ends within the bytes, and finds the proof's first bytes or none."""
    format_detection.proof_prefix(raw, 4)
    reader = Reader(raw, "item")
    found = item.read(reader)
    again = Reader(item.write(found), "again")
    item.read(again)
    again.end()


def bundle(raw: bytes) -> None:
    """A bundle has one encoding."""
    found = Bundle.parse(raw)
    assert found.serialize() == raw, "other bytes"
    assert Bundle.parse(raw).vk == found.vk


def names_and_states(raw: bytes) -> None:
    """A contract, an app as text, a roster's state, public inputs."""
    text = raw.decode("utf-8", "replace")
    for read in (lambda: Contract.parse(raw), lambda: Contract.from_text(text)):
        try:
            made = read()
            assert Contract.from_text(str(made)) == made, "another contract"
        except InvalidInput:
            continue
    try:
        app = App.from_text(text)
        assert App.from_text(str(app)) == app, "another app"
    except InvalidInput:
        pass
    value = decode(raw, free_keys=True)
    try:
        roster = read_state(value)
        if roster.has_group_key:  # states of the first format may name a successor
            assert roster_state(roster) == value, "another state"
    except SpellIncorrect:
        pass
    assert read_inputs(value).to_cbor() == value, "other inputs"


def _payloads() -> list[bytes]:
    from fuzz import seeds

    return seeds.payloads()


def _bundles() -> list[bytes]:
    from fuzz import seeds

    return seeds.bundles()


def _spelled() -> list[bytes]:
    from fuzz import seeds

    return [tx.serialize() for tx in (*seeds.spelled(), *seeds.upstream())]


def _upstream() -> list[bytes]:
    from fuzz import seeds

    found = [enchanted.envelope.payload for tx in seeds.upstream() if (enchanted := _read(tx))]
    return [*found, *seeds.payloads()]


def _read(tx: Tx) -> upstream.Enchanted | None:
    try:
        return upstream.read(tx)
    except (SpellIncorrect, DecodeError):
        return None


def _values() -> list[bytes]:
    from generators.spellbook import ROSTERS, TOKEN, ZKBTC, deposit_row

    return [
        bytes(TOKEN),
        str(TOKEN).encode(),
        str(ZKBTC.token).encode(),
        encode(roster_state(ROSTERS[0])),
        encode(Inputs((1, 2), (deposit_row(),), (1,), (0,)).to_cbor()),
        encode([[7], [], [], []]),
    ]


def _cbor() -> list[bytes]:
    return [
        *_payloads(),
        *_values()[3:],
        encode({"a": [None, True, -1, 1 << 70], "b": {"c": b""}}),
        encode([[[[[[[[]]]]]]]]),
    ]


TARGETS = (
    Target("CBOR", cbor, _cbor),
    Target("spell", spell, _payloads, refusals=_NO_SPELL),
    Target("spell's transaction", spell_transaction, _spelled, refusals=_NO_SPELL, most=8_192),
    Target("stages", stages, _stage_bodies, refusals=(SpellIncorrect,)),
    Target("spell of Charms", charms_spell, _upstream, refusals=_NO_SPELL),
    Target("CBOR of Charms", charms_cbor, _upstream),
    Target("bundle", bundle, _bundles, refusals=_NO_SPELL, most=8_192),
    Target("names and states", names_and_states, _values, refusals=_NO_SPELL, most=2_048),
)
