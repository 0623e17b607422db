"""Reads a spell of Charms with its proof, and writes the spell in the form that the proof covers.

A spell says which tokens and states each output holds. Grail Pro adopts the layout of spells from
the project Charms. Like Charms, this module accepts several encodings of the same data. It refuses
data that could be read in two ways.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import NoReturn

from grail.codec import Reader
from grail.errors import DecodeError, InvalidInput, SpellIncorrect
from grail.protocol.charms.app import App
from grail.protocol.charms.upstream import item
from grail.protocol.charms.upstream.item import Item, Pairs, Unsized, untagged
from grail.types import OutPoint

U32 = 0xFFFFFFFF

MAX_NAME = 1_024
"""Maximum number of characters in a field's name. Unknown fields are ignored, as in Charms."""

CONTRACT = 32
"""Length in bytes of a hash, such as an app's identity or the hash of its rules (vk)."""


@dataclass(frozen=True, slots=True)
class Bound:
    """The current version of an upgradable app, and the hash of that version's program."""

    version: int
    program: bytes


@dataclass(frozen=True, slots=True)
class Spell:
    """A spell of Charms. `outs` names apps by their position in `apps`.

    `refs`, `beamed_outs` and `scrolls` are optional fields of Charms, and None if they are missing.
    Proofs distinguish a missing field from an empty one.
    """

    version: int
    refs: tuple[OutPoint, ...] | None
    outs: tuple[Mapping[int, Item], ...]
    beamed_outs: Mapping[int, bytes] | None
    scrolls: tuple[int, ...] | None
    public_inputs: Mapping[App, Item]
    bound: Mapping[bytes, Bound]
    mock: bool

    @property
    def apps(self) -> tuple[App, ...]:
        """The apps that the spell lists, in order."""
        return tuple(self.public_inputs)

    def committed(self, ins: Item = None, coins: Item = None) -> Item:
        """The data that a proof covers: the spell with the inputs (`ins`) and outputs (`coins`)."""
        tx = {
            "ins": ins,
            "refs": None if self.refs is None else tuple(ref.serialize() for ref in self.refs),
            "outs": tuple(_to_sorted_pairs(out) for out in self.outs),
            "beamed_outs": None
            if self.beamed_outs is None
            else _to_sorted_pairs({to: tuple(digest) for to, digest in self.beamed_outs.items()}),
            "coins": coins,
            "scrolls": self.scrolls,
        }
        fields: dict[str, Item] = {
            "version": self.version,
            "tx": _to_struct(tx),
            "app_public_inputs": _to_pairs((app_item(a), x) for a, x in self.public_inputs.items()),
            "versioned_apps": _to_pairs(
                (tuple(vk), _to_struct({"version": b.version, "wasm_hash": tuple(b.program)}))
                for vk, b in sorted(self.bound.items(), key=lambda pair: pair[0])
            )
            if self.bound
            else None,
            "mock": True if self.mock else None,
        }
        return _to_struct(fields)


def app_item(app: App) -> Item:
    """An app as Charms writes it, with arrays of integers in place of byte strings."""
    return (app.tag, tuple(app.identity), tuple(app.vk))


def _to_pairs(pairs: Iterable[tuple[Item, Item]]) -> Pairs:
    return Pairs(tuple(pairs))


def _to_sorted_pairs(numbered: Mapping[int, Item]) -> Pairs:
    return _to_pairs((number, numbered[number]) for number in sorted(numbered))


def _to_struct(named: Mapping[str, Item]) -> Pairs:
    return Pairs(tuple((name, value) for name, value in named.items() if value is not None))


def parse(payload: bytes) -> tuple[Spell, bytes]:
    """Read a payload. Returns the spell and its proof. Raises `SpellIncorrect` (SpellInvalid)."""
    raw = Reader(payload, "spell")
    try:
        pair = item.read(raw)
        raw.end()
        match untagged(pair):
            case (spell, proof):
                return _read_spell(spell), _read_bytes(proof, "proof")
            case _:
                invalid("the payload is no pair of a spell and a proof")
    except (DecodeError, InvalidInput) as exc:
        raise SpellIncorrect("SpellInvalid", str(exc)) from exc


def invalid(message: str) -> NoReturn:
    """Raise `SpellIncorrect` with rule SpellInvalid."""
    raise SpellIncorrect("SpellInvalid", message)


def _read_spell(node: Item) -> Spell:
    fields = _read_struct(node, "spell")
    tx = _read_struct(_get_required(fields, "tx"), "tx")
    for name in ("ins", "coins"):
        if name in tx:
            invalid(f"the spell repeats the transaction's {name}")
    public_inputs = _read_public_inputs(_get_required(fields, "app_public_inputs"))
    outs = tuple(
        _read_int_map(out, "out") for out in _read_array(_get_required(tx, "outs"), "outs")
    )
    if any(place >= len(public_inputs) for out in outs for place in out):
        invalid("outs: an app that the spell does not list has a charm")
    beamed = _read_optional(tx, "beamed_outs", lambda value: _read_int_map(value, "beamed_outs"))
    scrolls = _read_optional(tx, "scrolls", lambda value: _read_array(value, "scrolls"))
    mock = untagged(fields.get("mock", False))
    if not isinstance(mock, bool):
        invalid("mock: expected true or false")
    return Spell(
        version=_read_uint(_get_required(fields, "version"), "version"),
        refs=_read_optional(
            tx, "refs", lambda value: tuple(map(_read_outpoint, _read_array(value, "refs")))
        ),
        outs=outs,
        beamed_outs=None
        if beamed is None
        else {to: _read_bytes(digest, "beamed_outs", CONTRACT) for to, digest in beamed.items()},
        scrolls=None
        if scrolls is None
        else tuple(sorted({_read_uint(place, "scrolls") for place in scrolls})),
        public_inputs=public_inputs,
        bound=_read_versioned_apps(fields.get("versioned_apps", Pairs(()))),
        mock=mock,
    )


def _read_public_inputs(node: Item) -> dict[App, Item]:
    apps: dict[App, Item] = {}
    previous: tuple[str, bytes, bytes] | None = None
    for key, value in _read_pairs(node, "app_public_inputs"):
        named = untagged(key)
        if isinstance(named, Unsized):  # Charms' reader refuses this, too
            invalid("app: got an array without its length")
        match named:
            case (tag, identity, vk) if isinstance(tag := untagged(tag), str):
                app = App(
                    tag, _read_bytes(identity, "app", CONTRACT), _read_bytes(vk, "app", CONTRACT)
                )
            case _:
                invalid("app: expected tag, identity and vk")
        if previous is not None and app.to_cbor() <= previous:
            invalid("app_public_inputs: apps are out of order")
        previous = app.to_cbor()
        apps[app] = value
    return apps


def _read_versioned_apps(node: Item) -> dict[bytes, Bound]:
    bound: dict[bytes, Bound] = {}
    for key, value in _read_pairs(node, "versioned_apps"):
        fields = _read_struct(value, "versioned app")
        vk = _read_bytes(key, "versioned_apps", CONTRACT)
        if vk in bound:
            invalid("versioned_apps: got one key twice")
        bound[vk] = Bound(
            _read_uint(_get_required(fields, "version"), "version"),
            _read_bytes(_get_required(fields, "wasm_hash"), "wasm_hash", CONTRACT),
        )
    return bound


def _read_struct(node: Item, what: str) -> dict[str, Item]:
    fields: dict[str, Item] = {}
    for key, value in _read_pairs(node, what):
        name = untagged(key)
        if not isinstance(name, str) or len(name) > MAX_NAME:
            invalid(f"{what}: a field's name is too long, or is not a string")
        if name in fields:
            invalid(f"{what}: two fields are named {name[:40]}")
        fields[name] = value
    return fields


def _get_required(fields: Mapping[str, Item], name: str) -> Item:
    if name not in fields:
        invalid(f"the field {name} is missing")
    return fields[name]


def _read_optional[T](fields: Mapping[str, Item], name: str, read: Callable[[Item], T]) -> T | None:
    node = fields.get(name)
    return None if node is None else read(node)


def _read_pairs(node: Item, what: str) -> tuple[tuple[Item, Item], ...]:
    value = untagged(node)
    if not isinstance(value, Pairs):
        invalid(f"{what}: expected a map")
    return value.items


def _read_array(node: Item, what: str) -> tuple[Item, ...]:
    value = untagged(node)
    if isinstance(value, bytes):
        return tuple(value)
    if not isinstance(value, tuple):
        invalid(f"{what}: expected an array")
    return value


def _read_int_map(node: Item, what: str) -> dict[int, Item]:
    numbered: dict[int, Item] = {}
    for key, value in _read_pairs(node, what):
        number = _read_uint(key, what)
        if number in numbered:
            invalid(f"{what}: got one key twice")
        numbered[number] = value
    return numbered


def _read_uint(node: Item, what: str) -> int:
    value = untagged(node)
    if type(value) is not int or not 0 <= value <= U32:
        invalid(f"{what}: expected a number of 32 bits")
    return value


def _read_bytes(node: Item, what: str, size: int | None = None) -> bytes:
    """Read bytes, which Charms writes as an array of integers. A byte string is accepted too."""
    values = _read_array(node, what)
    numbers = [value for value in map(untagged, values) if type(value) is int and 0 <= value < 256]
    if len(numbers) != len(values) or size not in (None, len(numbers)):
        invalid(f"{what}: expected {'' if size is None else f'{size} '}bytes")
    return bytes(numbers)


def _read_outpoint(node: Item) -> OutPoint:
    value = untagged(node)
    if not isinstance(value, bytes) or len(value) != 36:
        invalid("refs: expected 36 bytes")
    return OutPoint.parse(value)
