"""An operator's configuration: all settings that influence its decisions.

Every signed message contains a digest of the configuration. So other operators notice at once if an
enclave was started with another quorum, network or limit (threat A13).

The file is JSON in one strict form: exactly the fields below, no fractions, sorted keys, and an
indent of two spaces. The digest covers the canonical CBOR of the same map.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, fields
from functools import cached_property
from pathlib import Path
from typing import Any

from grail import codec
from grail.bitcoin.network import Chain, Network
from grail.bitcoin.spv import Header, PinnedHeader
from grail.crypto.schnorr import tagged_hash
from grail.errors import DecodeError, InvalidInput, NotCanonical, TooNew
from grail.protocol.charms.roster_record import NO_SUCCESSOR
from grail.protocol.charms.rules import RULES as SPELL_RULES
from grail.protocol.requests.attesting import Attesting
from grail.types import BlockHash, OutPoint

UNKNOWN_GUARD = "UnknownGuard"
_SPELL_RULES = [rule.name for rule in SPELL_RULES]

UNKNOWN_GUARD_PLACE = _SPELL_RULES.index("RowUnknown")
"""The index at which operators insert the rule `UNKNOWN_GUARD` into the list of
`grail.protocol.charms.rules` (docs/internals/protocol.md, section 9, step 9)."""

_SPELL_RULES.insert(UNKNOWN_GUARD_PLACE, UNKNOWN_GUARD)

SIGNING_RULES = (
    "PsbtInvalid",
    "TxShape",
    "PrevoutMismatch",
    "WitnessInvalid",
    "NotConfirmed",
    "ParentUnsafe",
    "ViewStale",
    "SpellInvalid",
    "HistoryMissing",
    *_SPELL_RULES,
    "DepositDepth",
    "OutputForbidden",
    "FeeOutOfRange",
    "HeightStale",
    "RecoveryNear",
    "OutpointTaken",
    "NotDecided",
)
"""The names of the enclave's rules, in the order of their checks (docs/internals/protocol.md,
section 9). The configuration's digest covers these names."""

FORMAT = "grail/configuration/1"

MAX_FILE = 65_536
"""Maximum number of characters of a file. A configuration has approximately 2,000."""


def check_quorum(n: int, q: int) -> None:
    """Raise `InvalidInput` if this quorum could decide two conflicting transactions."""
    if not 0 < q <= n:
        raise InvalidInput(f"configuration: quorum {q} of {n}, expected 1 to {n}")
    if 3 * q <= 2 * n:
        raise InvalidInput(
            f"configuration: quorum {q} of {n}, expected more than two thirds",
            hint=f"choose a quorum of at least {2 * n // 3 + 1}: voting is safe only when 3q > 2n",
        )


@dataclass(frozen=True)
class Configuration:
    """An operator's policy.

    - `pinned`: the enclave follows the chain from this header on.
    - `operators`, `quorum`: the size and the quorum of the first roster (list of operators). Later
      rosters come from the chain.
    - `min_fee_rate`, `max_fee_rate`: limits in sat/vB, for the size of the transaction with all
      signatures.
    - `max_fee`: the maximum fee in sats.
    - `recovery_margin`: the owner of an escrow can withdraw it from a certain block on. Operators
      stop spending the escrow this many blocks earlier.
    - `max_ancestors`: the maximum number of ancestors in one request.
    - `max_unconfirmed`: the maximum number of unconfirmed ancestors.
    - `header_lag`: an operator signs only if its chain is at most this many blocks behind the chain
      that the other operators report in their votes. The distance is measured in proof of work.
    - `void_depth`: the depth from which a conflict ends a lock, in enclaves of release 0.3 only.
    - `single_party`: accept proving keys that one party made alone, although that party could forge
      proofs. Only devnets set this.
    - `successor`: has no effect. Only networks of the first release used it.
    - `attesting`: which enclaves are accepted. If it is None, the members of the first roster are
      accepted without attestation.
    """

    network: Network
    pinned: PinnedHeader
    zkbtc_vk: bytes
    operators: int = 16
    quorum: int = 12
    min_fee_rate: int = 1
    max_fee_rate: int = 1_000
    max_fee: int = 10_000_000
    recovery_margin: int = 36
    max_ancestors: int = 64
    max_unconfirmed: int = 24
    header_lag: int = 2
    void_depth: int = 1
    single_party: bool = False
    successor: bytes = NO_SUCCESSOR
    attesting: Attesting | None = None
    rules: tuple[str, ...] = SIGNING_RULES

    def __post_init__(self) -> None:
        """Check the ranges of the numbers. Raises `InvalidInput`."""
        check_quorum(self.operators, self.quorum)
        if len(self.zkbtc_vk) != 32:
            raise InvalidInput(f"configuration: vk of {len(self.zkbtc_vk)} bytes, expected 32")
        if len(self.successor) != 32:
            raise InvalidInput(
                f"configuration: successor of {len(self.successor)} bytes, expected 32"
            )
        if not 1 <= self.min_fee_rate <= self.max_fee_rate:
            raise InvalidInput(
                "configuration: expected fee rates with 1 <= min_fee_rate <= max_fee_rate"
            )
        if self.max_fee <= 0 or self.recovery_margin < 1 or self.void_depth < 1:
            raise InvalidInput(
                "configuration: max_fee, recovery_margin and void_depth must be at least 1"
            )
        if not 1 <= self.max_unconfirmed <= self.max_ancestors:
            raise InvalidInput("configuration: expected 1 <= max_unconfirmed <= max_ancestors")
        if self.network.k < 1 or self.network.staleness < 1 or self.header_lag < 0:
            raise InvalidInput(
                "configuration: k and staleness must be at least 1, and header_lag at least 0"
            )

    @property
    def own_ancestors(self) -> int:
        """Maximum number of unconfirmed ancestors that a user's own coins may add to a request."""
        return self.max_unconfirmed // 3

    def places(self, own: int) -> int:
        """Return the maximum number of unconfirmed ancestors for a signing request.

        `own` is the number of unconfirmed ancestors that the user's own coins add to those of the
        app's coins. If `own` is 0, the result is `max_unconfirmed`. Otherwise it is a third less,
        which leaves room for other users. If `own` is above `own_ancestors`, the result is 0.
        """
        if own > self.own_ancestors:
            return 0
        return self.max_unconfirmed - self.own_ancestors if own else self.max_unconfirmed

    @property
    def zkbtc_identity(self) -> bytes:
        """The identity of zkBTC: SHA-256 of "txid:vout" of the coin that its deploy spends."""
        return hashlib.sha256(str(self.network.grail_outpoint).encode("ascii")).digest()

    @property
    def zkbtc(self) -> bytes:
        """The id of zkBTC's contract: identity || vk. docs/internals/protocol.md calls it K."""
        return self.zkbtc_identity + self.zkbtc_vk

    @cached_property
    def digest(self) -> bytes:
        """H("grail/configuration", canonical CBOR of all fields)."""
        return tagged_hash("grail/configuration", codec.encode(self._to_map()))

    def _to_map(self) -> dict[str, object]:
        chain = self.network.chain
        return {
            "format": FORMAT,
            "chain": {
                "name": chain.name,
                "hrp": chain.hrp,
                "genesis_hash": str(chain.genesis_hash),
                "pow_limit_bits": chain.pow_limit_bits,
                "retarget_interval": chain.retarget_interval,
                "target_spacing": chain.target_spacing,
                "no_retarget": chain.no_retarget,
            },
            "grail_outpoint": str(self.network.grail_outpoint),
            "k": self.network.k,
            "staleness": self.network.staleness,
            "pinned": {
                "height": self.pinned.height,
                "header": self.pinned.header.serialize().hex(),
            },
            "zkbtc_vk": self.zkbtc_vk.hex(),
            **{name: getattr(self, name) for name in _NUMBERS},
            "single_party": self.single_party,
            "successor": self.successor.hex(),
            "attesting": None if self.attesting is None else _attesting_to_map(self.attesting),
            "rules": list(self.rules),
        }

    def to_json(self) -> str:
        """Return the text of the file. `from_json()` accepts no other form."""
        return json.dumps(self._to_map(), indent=2, sort_keys=True) + "\n"

    @classmethod
    def from_file(cls, path: Path) -> Configuration:
        """Read a file. Raises `InvalidInput`, and the same errors as `from_json()`."""
        try:
            with path.open("rb") as file:
                text = file.read(MAX_FILE + 1).decode()
        except (OSError, UnicodeDecodeError) as exc:
            raise InvalidInput(f"configuration {path}: {exc}") from exc
        return cls.from_json(text)

    @classmethod
    def from_json(cls, text: str) -> Configuration:
        """Read the text of a file. Raises `DecodeError`, `NotCanonical` or `InvalidInput`."""
        if len(text) > MAX_FILE:
            raise DecodeError(
                f"configuration: got {len(text)} characters, expected at most {MAX_FILE}"
            )
        try:
            value = json.loads(text, parse_float=_reject_float, parse_constant=_reject_float)
        except (ValueError, RecursionError) as exc:
            raise DecodeError(f"configuration: {exc}") from exc
        configuration = _from_map(value)
        if configuration.to_json() != text:
            raise NotCanonical(
                "configuration: the file is not in canonical form",
                hint="write the file with Configuration.to_json",
            )
        return configuration


_NUMBERS, _CAPS = (
    [each.name for each in fields(kind) if each.type == "int"]
    for kind in (Configuration, Attesting)
)


def _attesting_to_map(attesting: Attesting) -> dict[str, object]:
    return {
        "root": attesting.root.hex(),
        "images": [[pcr.hex() for pcr in image] for image in attesting.images],
        **{name: getattr(attesting, name) for name in _CAPS},
    }


def _attesting_from_map(value: object) -> Attesting | None:
    if value is None:
        return None
    parts = _Fields(value, "attesting")
    images = parts.take("images", list)
    if not all(isinstance(image, list) for image in images):
        raise DecodeError("attesting: images, expected a list of lists")
    attesting = Attesting(
        parts.hexadecimal("root"),
        tuple(tuple(_parse_hex(pcr, "attesting: images") for pcr in image) for image in images),
        **{name: parts.take(name, int) for name in _CAPS},
    )
    parts.end()
    return attesting


def _reject_float(text: str) -> object:
    raise ValueError(f"number {text[:20]} is not an integer")


def _from_map(value: object) -> Configuration:
    top = _Fields(value, "configuration")
    file_format = top.take("format", str)
    TooNew.check("configuration", file_format, FORMAT)
    if file_format != FORMAT:
        raise DecodeError(f"configuration: expected format {FORMAT}")
    chain, pinned = (_Fields(top.take(name, object), name) for name in ("chain", "pinned"))
    network = Network(
        Chain(
            name=chain.take("name", str),
            hrp=chain.take("hrp", str),
            genesis_hash=BlockHash.from_hex(chain.take("genesis_hash", str)),
            pow_limit_bits=chain.take("pow_limit_bits", int),
            retarget_interval=chain.take("retarget_interval", int),
            target_spacing=chain.take("target_spacing", int),
            no_retarget=chain.take("no_retarget", bool),
        ),
        OutPoint.from_text(top.take("grail_outpoint", str)),
        k=top.take("k", int),
        staleness=top.take("staleness", int),
    )
    header = PinnedHeader(pinned.take("height", int), Header.parse(pinned.hexadecimal("header")))
    numbers = {name: top.take(name, int) for name in _NUMBERS}
    rules = top.take("rules", list)
    if not all(isinstance(rule, str) for rule in rules):
        raise DecodeError("configuration: rules, expected a list of names")
    configuration = Configuration(
        network=network,
        pinned=header,
        zkbtc_vk=top.hexadecimal("zkbtc_vk"),
        single_party=top.take("single_party", bool),
        successor=top.hexadecimal("successor"),
        attesting=_attesting_from_map(top.take("attesting", object)),
        rules=tuple(rules),
        **numbers,
    )
    for each in (top, chain, pinned):
        each.end()
    return configuration


_EXPECTED: dict[type, str] = {
    int: "an integer of 0 or more",
    bool: "true or false",
    str: "text",
    list: "a list",
}


class _Fields:
    """The fields of a JSON object. Each field is read once, and its type is checked."""

    def __init__(self, value: object, what: str) -> None:
        if not isinstance(value, Mapping):
            raise DecodeError(f"{what}: expected an object")
        self._left = dict(value)
        self._what = what

    def take[T](self, name: str, kind: type[T]) -> T:
        if name not in self._left:
            raise DecodeError(f"{self._what}: {name} is missing")
        value: Any = self._left.pop(name)
        fits = isinstance(value, kind)
        if kind is int:
            fits = type(value) is int and 0 <= value < 1 << 63  # `True` is an `int`, too
        if not fits:
            raise DecodeError(f"{self._what}: {name}, expected {_EXPECTED[kind]}")
        checked: T = value
        return checked

    def hexadecimal(self, name: str) -> bytes:
        return _parse_hex(self.take(name, str), f"{self._what}: {name}")

    def end(self) -> None:
        if self._left:
            raise DecodeError(f"{self._what}: {min(self._left)!r} is not a known field")


def _parse_hex(text: object, what: str) -> bytes:
    if not isinstance(text, str):
        raise DecodeError(f"{what}, expected text")
    try:
        return bytes.fromhex(text)
    except ValueError as exc:
        raise DecodeError(f"{what}, expected hexadecimal") from exc
