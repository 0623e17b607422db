"""Shows a spell of the original Charms protocol, and whether its proof is valid.

A spell is the data in a transaction that assigns tokens and states (charms) to its outputs. Charms
is a separate project with its own format of spells. `net.spell()` uses this module.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from grail.bitcoin.tx import Tx
from grail.display import Cell, Renderable
from grail.errors import SpellIncorrect, Unavailable
from grail.protocol.charms import format_detection
from grail.protocol.charms.envelope import MAGIC
from grail.protocol.charms.upstream import envelope, item, proof
from grail.protocol.charms.upstream.proof import Enchanted, Keys
from grail.protocol.charms.upstream.versions import TABLE, check_age
from grail.types import Txid

VALID, INVALID, ABSENT = "valid", "invalid", "absent"
"""Results of checking a proof."""

UNCHECKED, REFUSED = "unchecked", "refused"
"""More results. `unchecked`: this machine lacks the verifying key, or does not know the spell's
version. `refused`: the proof is valid, but its version of Charms is too old (threat C5)."""

_STATUS_BY_RULE = {"ProofAbsent": ABSENT, "VersionUnknown": UNCHECKED, "VersionRetired": REFUSED}


@dataclass(frozen=True, repr=False)
class CharmsView(Renderable):
    """A transaction with a spell of the Charms protocol.

    `enchanted` is the parsed spell with its proof, or None if the spell cannot be read. A valid
    proof does not show that the inputs really held any charms.
    """

    txid: Txid
    enchanted: Enchanted | None
    proof: str
    why: str = ""

    def __bool__(self) -> bool:
        """False if the proof was found to be invalid, or was refused."""
        return self.proof not in {INVALID, REFUSED}

    @property
    def verdict(self) -> str:
        """The result of checking the proof, with the reason if there is one."""
        return f"proof {self.proof}" + (f" ({self.why})" if self.why else "")

    def as_dict(self) -> dict[str, Any]:
        """Plain values, ready for JSON."""
        enchanted = self.enchanted
        summary: dict[str, Any] = {
            "txid": str(self.txid),
            "format": "charms",
            "verdict": self.verdict,
            "proof": self.proof,
        }
        if enchanted is None:
            return summary | {"version": None, "apps": [], "outs": []}
        spell = enchanted.spell
        apps = spell.apps
        return summary | {
            "version": spell.version,
            "last_height": self._last_height,
            "mock": spell.mock,
            "envelope": {
                "place": enchanted.envelope.place.value,
                "index": enchanted.envelope.index,
            },
            "canonical": enchanted.canonical,
            "apps": [str(app) for app in apps],
            "public_inputs": {str(app): item.plain(x) for app, x in spell.public_inputs.items()},
            "outs": [
                {str(apps[app_index]): item.plain(data) for app_index, data in out.items()}
                for out in spell.outs
            ],
            "refs": [str(ref) for ref in spell.refs or ()],
            "beamed_outs": {
                vout: digest.hex() for vout, digest in (spell.beamed_outs or {}).items()
            },
        }

    @property
    def _last_height(self) -> int | None:
        number = self.enchanted.spell.version if self.enchanted else None
        return next((row.last_height for row in TABLE if row.number == number), None)

    def _title(self) -> str:
        if self.enchanted is None:
            return f"{self.verdict}: a spell that cannot be read, in"
        last_height = self._last_height
        age = "" if last_height is None else f", retired above height {last_height:,}"
        version = self.enchanted.spell.version
        return f"{self.verdict}: a spell of Charms, version {version}{age}, in"

    def _id(self) -> str:
        return str(self.txid)

    def _head(self) -> Sequence[str]:
        return ("output", "app", "data")

    def _rows(self) -> Sequence[Sequence[Cell]]:
        if self.enchanted is None:
            return []
        spell = self.enchanted.spell
        used_indexes = {app_index for out in spell.outs for app_index in out}
        unused_apps = [
            app for app_index, app in enumerate(spell.apps) if app_index not in used_indexes
        ]
        rows: list[Sequence[Cell]] = [
            (
                index,
                str(spell.apps[app_index]),
                data if type(data) is int else _format_as_json(data),
            )
            for index, out in enumerate(spell.outs)
            for app_index, data in sorted(out.items(), key=lambda pair: pair[0])
        ]
        return [*rows, *((None, str(app), "in no output") for app in unused_apps)]


def _format_as_json(data: item.Item) -> str:
    return json.dumps(item.plain(data), ensure_ascii=False)


def is_of_charms(tx: Tx) -> bool:
    """Whether a transaction has a spell in the format of Charms, not in the format of Grail Pro.

    An unreadable spell counts as a spell of Charms, because Charms itself may be able to read it.
    """
    try:
        spell_envelope = envelope.find(tx)
    except SpellIncorrect:
        return True
    return (
        spell_envelope is not None
        and format_detection.proof_prefix(spell_envelope.payload, len(MAGIC)) != MAGIC
    )


def charms_view(tx: Tx, keys: Keys, height: int | None = None) -> CharmsView:
    """Read a spell of Charms and check its proof. Errors become part of the result.

    `height` is the height of the spell's block, or of the next block if the spell is unconfirmed. A
    version that is too old at this height is refused. Without a height, this check is left out.
    """
    try:
        enchanted = proof.read(tx)
    except SpellIncorrect as exc:
        return CharmsView(tx.txid, None, _STATUS_BY_RULE.get(exc.rule, INVALID), str(exc))
    if enchanted is None:
        return CharmsView(tx.txid, None, ABSENT)
    try:
        proof.verify(enchanted, keys)
        if height is not None:
            check_age(enchanted.spell.version, height)
    except SpellIncorrect as exc:
        status = _STATUS_BY_RULE.get(exc.rule, INVALID)
        return CharmsView(tx.txid, enchanted, status, "" if status == ABSENT else str(exc))
    except Unavailable as exc:
        return CharmsView(tx.txid, enchanted, UNCHECKED, str(exc))
    return CharmsView(tx.txid, enchanted, VALID)
