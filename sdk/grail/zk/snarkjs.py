"""Reads files of circom and snarkjs: JSON, `.r1cs`, `.wtns` and `.zkey`. Writes their JSON files.

circom compiles circuits, and snarkjs makes and verifies their proofs. This module lets users
exchange keys and proofs with these tools. `grail.zk.r1cs` writes `.r1cs` and `.wtns` files.

snarkjs writes a point as affine coordinates, followed by 1 (in G2, by [1, 0]). An element of Fq2 is
[c0, c1]. This module also reads the formats of other programs:

- rapidsnark does not name the curve.
- gnark's exporters name the curve bn254.
- Some programs write JSON numbers or hexadecimal numbers.
- Some programs write a proof and its public inputs into one file.
- gnark's own JSON writes a point as an object with named coordinates, instead of a list.

The values are checked as strictly as the operators check them. Coordinates must be below the
curve's modulus, and public inputs below r, the order of the curve's groups. Points must be in their
groups, and must not be the identity. This module does not write `vk_alphabeta_12`, because snarkjs'
verifier computes this pairing itself.
"""

from __future__ import annotations

import json
import re
import struct
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeGuard

from grail import native
from grail.errors import DecodeError, InvalidInput, NotCanonical, Truncated
from grail.user_input.text_files import decode_text
from grail.zk.groth16 import Proved, check_key
from grail.zk.r1cs import Constraint, R1cs, Terms

MAX_JSON = 1 << 26
"""Maximum number of bytes of JSON, which limits the reader's memory. A key for 300,000 public
inputs fits."""

CURVES = {"bn128", "bn254", "altbn128", "altbn254"}
"""The accepted names of the curve, in lower case and without dashes."""

_MAX_DIGITS = 78
"""Maximum number of decimal digits of a 256-bit number."""


# -------------------------------------------------------------------------------------- JSON


def verification_key_json(vk: bytes) -> str:
    """Write a verifying key as snarkjs' `verification_key.json`. Raises: DecodeError."""
    values = [str(value) for value in native.vk_points(vk)]
    ic = [_g1_to_json(values[start : start + 2]) for start in range(14, len(values), 2)]
    return _dump_json(
        {
            "protocol": "groth16",
            "curve": "bn128",
            "nPublic": len(ic) - 1,
            "vk_alpha_1": _g1_to_json(values[0:2]),
            "vk_beta_2": _g2_to_json(values[2:6]),
            "vk_gamma_2": _g2_to_json(values[6:10]),
            "vk_delta_2": _g2_to_json(values[10:14]),
            "IC": ic,
        }
    )


def verification_key_from_json(text: str | bytes) -> bytes:
    """Return the verifying key in a `verification_key.json`. Raises: DecodeError."""
    key = _load_groth16_json(text, "verification key")
    if "G1" in key:
        key = _convert_gnark_key(key)
    ic = _get_nonempty_list(key, "IC")
    if str(key.get("nPublic", len(ic) - 1)) != str(len(ic) - 1):
        raise DecodeError(
            f"verification key: got nPublic {key.get('nPublic')!r}, expected {len(ic) - 1} "
            f"for {len(ic)} IC points"
        )
    coordinates = [*_parse_g1_point(key.get("vk_alpha_1"), "vk_alpha_1")]
    for name in ("vk_beta_2", "vk_gamma_2", "vk_delta_2"):
        coordinates += _parse_g2_point(key.get(name), name)
    for point in ic:
        coordinates += _parse_g1_point(point, "IC")
    return native.vk_from_points(coordinates)


def proof_json(proof: bytes) -> str:
    """Write a proof as snarkjs' `proof.json`. Raises: ProofInvalid."""
    values = [str(value) for value in native.proof_points(proof)]
    return _dump_json(
        {
            "pi_a": _g1_to_json(values[0:2]),
            "pi_b": _g2_to_json(values[2:6]),
            "pi_c": _g1_to_json(values[6:8]),
            "protocol": "groth16",
            "curve": "bn128",
        }
    )


def proof_from_json(text: str | bytes) -> bytes:
    """Return the proof in a `proof.json`, as 128 bytes.

    Raises: DecodeError; ProofInvalid when a point is not on its curve or is the identity.
    """
    proof = _load_groth16_json(text, "proof")
    if isinstance(proof.get("proof"), dict):  # proof and public inputs are in one file
        proof = proof["proof"]
    if "Ar" in proof:
        proof = _convert_gnark_proof(proof)
    return native.proof_from_points(
        [
            *_parse_g1_point(proof.get("pi_a"), "pi_a"),
            *_parse_g2_point(proof.get("pi_b"), "pi_b"),
            *_parse_g1_point(proof.get("pi_c"), "pi_c"),
        ]
    )


def public_json(publics: Sequence[int]) -> str:
    """Write a `public.json` of snarkjs. Raises: InvalidInput unless all values are in [0, r)."""
    native.scalars(publics)
    return _dump_json([str(value) for value in publics])


def public_from_json(text: str | bytes) -> tuple[int, ...]:
    """Return the public inputs in a `public.json`. Raises: DecodeError, also for a value >= r."""
    values = _load_json(text, "public inputs")
    if isinstance(values, dict):  # proof and public inputs are in one file
        field_names = ("publicSignals", "pub_signals", "public_signals", "public")
        values = next((values[name] for name in field_names if name in values), None)
    if not isinstance(values, list):
        raise DecodeError("public inputs: expected a list")
    numbers = tuple(_parse_integer(value, "public input") for value in values)
    if any(number >= native.R for number in numbers):
        raise NotCanonical("public inputs: a value is r or more")
    return numbers


def _dump_json(value: object) -> str:
    text = json.dumps(value, indent=1) + "\n"
    if len(text) > MAX_JSON:  # `_load_json` must be able to read it
        raise InvalidInput(f"got {len(text)} bytes of JSON, expected at most {MAX_JSON}")
    return text


def _load_json(text: str | bytes, label: str) -> Any:
    if len(text) > MAX_JSON:
        raise DecodeError(f"{label}: got {len(text)} bytes of JSON, expected at most {MAX_JSON}")
    try:
        text = decode_text(text, "the file") if isinstance(text, bytes) else text
        return json.loads(text.lstrip("\ufeff"), parse_float=_parse_int_or_float)
    except json.JSONDecodeError as exc:
        reason = f"{exc.msg}, line {exc.lineno}" if text.strip() else "it is empty"
        raise DecodeError(f"{label}: not JSON: {reason}") from exc
    except (ValueError, RecursionError) as exc:
        raise DecodeError(f"{label}: not JSON") from exc


def _parse_int_or_float(text: str) -> int | float:
    """Read 1.0 as 1. Some programs write it so, because both are the same number in JavaScript."""
    number = float(text)
    return int(number) if text.endswith(".0") and abs(number) < 1 << 53 else number


def _load_groth16_json(text: str | bytes, label: str) -> Mapping[str, Any]:
    value = _load_json(text, label)
    if not isinstance(value, dict):
        raise DecodeError(f"{label}: expected an object")
    protocol, curve = (str(value.get(n, "")).lower() for n in ("protocol", "curve"))
    normalized_curve = re.sub("[-_]", "", curve)
    if protocol not in ("", "groth16") or (curve and normalized_curve not in CURVES):
        kind = f"{protocol or 'groth16'} over {curve or 'bn128'}"
        raise DecodeError(f"{label}: got {kind:.80}, expected groth16 over bn128")
    return value


def _convert_gnark_proof(proof: Mapping[str, Any]) -> Mapping[str, Any]:
    """Convert a proof in gnark's JSON to snarkjs' names. Raises `DecodeError`."""
    if proof.get("Commitments"):
        raise DecodeError("proof: it uses gnark's commitments, which are not part of Groth16")
    names = {"pi_a": "Ar", "pi_b": "Bs", "pi_c": "Krs"}
    return {
        snarkjs_name: _convert_gnark_point(proof.get(gnark_name))
        for snarkjs_name, gnark_name in names.items()
    }


def _convert_gnark_key(key: Mapping[str, Any]) -> Mapping[str, Any]:
    """Convert a verifying key in gnark's JSON to snarkjs' names. Raises `DecodeError`."""
    if key.get("PublicAndCommitmentCommitted"):
        raise DecodeError(
            "verification key: its circuit uses gnark's commitments, which are not part of Groth16"
        )
    g1_points = key["G1"]
    g2_points = key.get("G2")
    if not isinstance(g1_points, dict) or not isinstance(g2_points, dict):
        raise DecodeError("verification key: expected G1 and G2 with their points")
    return {
        "vk_alpha_1": _convert_gnark_point(g1_points.get("Alpha")),
        "vk_beta_2": _convert_gnark_point(g2_points.get("Beta")),
        "vk_gamma_2": _convert_gnark_point(g2_points.get("Gamma")),
        "vk_delta_2": _convert_gnark_point(g2_points.get("Delta")),
        "IC": [_convert_gnark_point(point) for point in _get_nonempty_list(g1_points, "K")],
    }


def _convert_gnark_point(value: object) -> object:
    """Convert gnark's points {X, Y} and elements {A0, A1} to lists."""
    for names in (("X", "Y"), ("A0", "A1")):
        if isinstance(value, dict) and set(names) <= value.keys():
            return [_convert_gnark_point(value[name]) for name in names]
    return value


def _get_nonempty_list(value: Mapping[str, Any], name: str) -> list[Any]:
    items = value.get(name)
    if not isinstance(items, list) or not items:
        raise DecodeError(f"{name}: expected a list")
    return items


def _parse_integer(value: object, label: str) -> int:
    if isinstance(value, int) and not isinstance(value, bool) and value >= 0:
        return value
    if isinstance(value, str) and re.fullmatch("0[xX][0-9a-fA-F]{1,64}", value):
        return int(value, 16)
    if not isinstance(value, str) or not value.isascii() or not value.isdecimal():
        raise DecodeError(f"{label}: got {value!r:.40}, expected a whole number as text")
    if len(value) > _MAX_DIGITS or str(int(value)) != value:
        raise NotCanonical(f"{label}: not a canonical decimal number of 256 bits")
    return int(value)


def _is_affine_point(point: object, label: str, *expected_z: int) -> TypeGuard[list[Any]]:
    """Return whether a point has two coordinates, or a third that equals `expected_z`."""
    if not isinstance(point, list) or len(point) != 3:
        return isinstance(point, list) and len(point) == 2
    z_parts = point[2] if isinstance(point[2], list) else [point[2]]
    return tuple(_parse_integer(part, label) for part in z_parts) == expected_z


def _parse_g1_point(point: object, label: str) -> tuple[int, int]:
    if not _is_affine_point(point, label, 1):
        raise DecodeError(f"{label}: expected [x, y, 1]; the identity point is not allowed")
    return _parse_integer(point[0], label), _parse_integer(point[1], label)


def _parse_g2_point(point: object, label: str) -> tuple[int, int, int, int]:
    if not _is_affine_point(point, label, 1, 0):
        raise DecodeError(f"{label}: expected [[x0, x1], [y0, y1], [1, 0]]")
    parts: list[int] = []
    for part in point[:2]:
        if not isinstance(part, list) or len(part) != 2:
            raise DecodeError(f"{label}: expected [c0, c1]")
        parts += [_parse_integer(element, label) for element in part]
    return parts[0], parts[1], parts[2], parts[3]


def _g1_to_json(values: Sequence[str]) -> list[str]:
    return [*values, "1"]


def _g2_to_json(values: Sequence[str]) -> list[list[str]]:
    return [[values[0], values[1]], [values[2], values[3]], ["1", "0"]]


# --------------------------------------------------------------------------- .r1cs and .wtns


@dataclass(frozen=True, slots=True)
class Inspection:
    """The sizes of a constraint system in an `.r1cs` file."""

    wires: int
    public_outputs: int
    public_inputs: int
    private_inputs: int
    constraints: int
    terms: int

    def __str__(self) -> str:
        return (
            f"{self.constraints} constraints over {self.wires} wires "
            f"({self.public_outputs} public outputs, {self.public_inputs} public inputs, "
            f"{self.private_inputs} private inputs), {self.terms} terms"
        )


def inspect_r1cs(raw: bytes) -> Inspection:
    """Check a whole `.r1cs` file, and count its parts. Raises: DecodeError."""
    info = native.r1cs_info(raw)
    system = read_r1cs(raw)
    return Inspection(
        wires=info.wires,
        public_outputs=info.public_outputs,
        public_inputs=info.public_inputs,
        private_inputs=info.private_inputs,
        constraints=info.constraints,
        terms=sum(len(part) for constraint in system.constraints for part in constraint),
    )


def read_r1cs(raw: bytes) -> R1cs:
    """Read a constraint system. Raises: DecodeError.

    Public outputs become public inputs. If a linear combination contains a wire several times, the
    coefficients are added, as provers do.
    """
    info = native.r1cs_info(raw)  # checks the whole file, so the code below need not
    body = _read_section(raw, 2)
    offset = 0
    constraints: list[Constraint] = []
    for _ in range(info.constraints):
        parts: list[Terms] = []
        for _ in range(3):
            terms, offset = _read_linear_combination(body, offset)
            parts.append(terms)
        constraints.append((parts[0], parts[1], parts[2]))
    return R1cs(n_wires=info.wires, n_public=info.publics, constraints=tuple(constraints))


def read_wtns(raw: bytes) -> tuple[int, ...]:
    """Return the wires in a `.wtns` file: 1, public wires, private wires. Raises: DecodeError."""
    return tuple(native.wtns_wires(raw))


# ------------------------------------------------------------------------------------- .zkey


_OTHER_PROTOCOLS = {2: "PLONK", 10: "FFLONK"}
"""snarkjs' numbers for the protocols of a `.zkey` other than Groth16."""

_ZKEY_START = struct.Struct("<4s8xIQI")
"""The magic bytes, and the kind, the size and the content of the first section."""


def check_zkey_protocol(zkey: bytes | Path) -> None:
    """Raise `DecodeError` for a key of another protocol, whose sections the parser would reject."""
    start = zkey if isinstance(zkey, bytes) else b""
    if isinstance(zkey, Path):
        with suppress(OSError), zkey.open("rb") as file:  # the parser reports an unreadable file
            start = file.read(_ZKEY_START.size)
    if len(start) < _ZKEY_START.size:
        return
    magic, kind, size, protocol = _ZKEY_START.unpack_from(start)
    if (magic, kind, size) == (b"zkey", 1, 4) and protocol in _OTHER_PROTOCOLS:
        raise DecodeError(
            f"zkey: got a key of the protocol {_OTHER_PROTOCOLS[protocol]}, expected Groth16",
            hint="create the key with `snarkjs groth16 setup`",
        )


class Zkey:
    """A proving key of snarkjs (Groth16). It is loaded once for many proofs.

    `raw` is the file's content, or the path of a regular file, which then takes less memory.

    Raises: DecodeError when the file is inconsistent, when it is for another curve or protocol, or
    when nobody contributed to its trusted setup, so that anybody could forge proofs (threat Z7 in
    docs/internals/threats.md).
    """

    def __init__(self, raw: bytes | Path) -> None:
        check_zkey_protocol(raw)
        self._native = native.Zkey(raw)
        self.wires, self.publics, self.domain, self.terms = self._native.info()
        self.vk = self._native.vk()
        check_key(self.vk, self.publics)

    def __str__(self) -> str:
        return (
            f"proving key over {self.wires} wires ({self.publics} public), "
            f"{self.domain} rows, {self.terms} terms"
        )

    def prove(self, wtns: bytes, *, seed: bytes | None = None) -> Proved:
        """Prove a witness. Proofs are random: two proofs of one witness differ (threat Z21).

        A `.zkey` file lacks the matrix C, so it cannot show which constraint a wrong witness
        breaks. Instead, this method verifies each proof that it makes. If you have the `.r1cs`
        file, `native.r1cs_check` names the constraint. `seed` is as for `groth16.Prover.prove`.

        Raises: ProofInvalid when the witness breaks a constraint; DecodeError; InvalidInput when
        the witness has the wrong number of wires.
        """
        return Proved(*self._native.prove(wtns, seed))


def _read_linear_combination(body: bytes, offset: int) -> tuple[dict[int, int], int]:
    count = int.from_bytes(body[offset : offset + 4], "little")
    offset += 4
    terms: dict[int, int] = {}
    for start in range(offset, offset + 36 * count, 36):
        wire = int.from_bytes(body[start : start + 4], "little")
        coefficient = int.from_bytes(body[start + 4 : start + 36], "little")
        terms[wire] = (terms.get(wire, 0) + coefficient) % native.R
    return terms, offset + 36 * count


def _read_section(raw: bytes, kind: int) -> bytes:
    offset = 12
    while offset < len(raw):
        section_kind = int.from_bytes(raw[offset : offset + 4], "little")
        size = int.from_bytes(raw[offset + 4 : offset + 12], "little")
        offset += 12
        if section_kind == kind:
            return raw[offset : offset + size]
        offset += size
    raise Truncated(f"the file has no section of kind {kind}")
