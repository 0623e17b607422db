"""`grail zk ...`: circuits, witnesses, keys and proofs in the formats of circom and snarkjs."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from grail.commands.input_files import prefix_errors_with_path, read_file
from grail.commands.shared_options import format_epilog
from grail.commands.terminal import LOCAL_EXITS, Json, print_json_or_text
from grail.errors import GrailError, InvalidInput, ProofInvalid
from grail.storage.output_files import check_distinct_files, write_files_atomically

if TYPE_CHECKING:
    from grail.zk.snarkjs import Zkey

MAX_TEXT = 1 << 26
"""Maximum number of bytes in a JSON file. Copied from `grail.zk.snarkjs`, which loads slowly."""

MAX_FILE = 4 << 30
"""Maximum number of bytes in the file of a circuit, a witness or a proving key."""

CHECK_HINT = "to find the constraint that fails, run: grail zk check --r1cs R --wtns W"


verbs = typer.Typer(
    name="zk", help="Work with circom and snarkjs circuits, keys and proofs.", no_args_is_help=True
)


def _make_file_option(name: str, help_: str) -> Any:
    return typer.Option(name, metavar="FILE", help=help_)


Key = Annotated[Path, _make_file_option("--key", "The verifying key: verification_key.json.")]
Proof = Annotated[Path, _make_file_option("--proof", "The proof: proof.json.")]
Public = Annotated[Path, _make_file_option("--public", "The public inputs: public.json.")]
ZkeyFile = Annotated[Path, _make_file_option("--zkey", "The proving key: circuit.zkey.")]
WtnsFile = Annotated[Path, _make_file_option("--wtns", "The witness: witness.wtns.")]
R1csFile = Annotated[Path, _make_file_option("--r1cs", "The circuit: circuit.r1cs.")]
ProofOut = Annotated[Path, _make_file_option("--out", "Where to write the proof.")]
PublicOut = Annotated[Path, _make_file_option("--public", "Where to write the public inputs.")]
KeyOut = Annotated[Path, _make_file_option("--out", "Where to write the verifying key.")]


@verbs.command(
    epilog=format_epilog("zk verify --key key.json --proof proof.json --public u.json", LOCAL_EXITS)
)
def verify(key: Key, proof: Proof, public: Public, *, as_json: Json = False) -> None:
    """Verify a proof.

    The exit code is 0 if the proof is valid, 1 if not, and 2 if a file has the wrong format. Points
    with coordinates outside the curve's field are rejected, although snarkjs accepts them.
    """
    from grail.zk import groth16, snarkjs

    vk = _read_and_parse_file(key, MAX_TEXT, _parse_verifying_key)
    publics = _read_and_parse_file(public, MAX_TEXT, snarkjs.public_from_json)
    points = _read_and_parse_file(proof, MAX_TEXT, snarkjs.proof_from_json)
    with (
        prefix_errors_with_path(proof, ProofInvalid),
        prefix_errors_with_path(public, InvalidInput),
    ):
        groth16.verify(vk, publics, points)
    print_json_or_text(
        {"valid": True, "publics": [str(value) for value in publics]},
        as_json=as_json,
        text=f"the proof is valid for {_format_input_count(len(publics))}",
    )


@verbs.command(
    epilog=format_epilog(
        "zk prove --zkey c.zkey --wtns w.wtns --out p.json --public u", LOCAL_EXITS
    )
)
def prove(
    zkey: ZkeyFile, wtns: WtnsFile, out: ProofOut, public: PublicOut, *, as_json: Json = False
) -> None:
    """Prove a witness with a snarkjs proving key, as `snarkjs groth16 prove` does.

    The proof is verified before it is written: exit code 1 if the witness breaks a constraint.
    """
    from grail.zk import snarkjs

    check_distinct_files([zkey, wtns], [out, public])
    key = _load_proving_key(zkey)
    witness = _read_and_parse_file(wtns, MAX_FILE, bytes)
    started_at = time.monotonic()
    with prefix_errors_with_path(wtns, GrailError):
        try:
            result = key.prove(witness)
        except ProofInvalid as exc:
            exc.hint = CHECK_HINT
            raise
    seconds = time.monotonic() - started_at
    write_files_atomically(
        {out: snarkjs.proof_json(result.proof), public: snarkjs.public_json(result.publics)}
    )
    print_json_or_text(
        {
            "proof": str(out),
            "public": str(public),
            "publics": [str(value) for value in result.publics],
            "seconds": round(seconds, 3),
        },
        as_json=as_json,
        text=f"proof in {out}, {_format_input_count(len(result.publics))} in {public}, "
        f"{seconds:.2f} s",
    )


@verbs.command(
    epilog=format_epilog("zk check --r1cs circuit.r1cs --wtns witness.wtns", LOCAL_EXITS)
)
def check(r1cs: R1csFile, wtns: WtnsFile, *, as_json: Json = False) -> None:
    """Check a witness against a circuit, and show the first constraint that fails."""
    from grail import native
    from grail.errors import Unsatisfied

    circuit = _read_and_parse_file(r1cs, MAX_FILE, bytes)
    with prefix_errors_with_path(r1cs, GrailError):
        info = native.r1cs_info(circuit)
    witness = _read_and_parse_file(wtns, MAX_FILE, bytes)
    with prefix_errors_with_path(wtns, InvalidInput):
        failed_constraint = native.r1cs_check(circuit, witness)
    if failed_constraint is not None:
        raise Unsatisfied(
            f"{wtns}: constraint {failed_constraint} of {r1cs} does not hold",
            values={"constraint": failed_constraint},
            hint="compute the witness again with the program that was generated with this circuit",
        )
    print_json_or_text(
        {"satisfied": True, "constraints": info.constraints},
        as_json=as_json,
        text=f"{info.constraints:,} of {info.constraints:,} constraints hold",
    )


@verbs.command(
    "key",
    epilog=format_epilog("zk key --zkey circuit.zkey --out verification_key.json", LOCAL_EXITS),
)
def write_key(zkey: ZkeyFile, out: KeyOut, *, as_json: Json = False) -> None:
    """Extract the verifying key from a proving key, in the format of snarkjs."""
    from grail.zk import snarkjs

    check_distinct_files([zkey], [out])
    key = _load_proving_key(zkey)
    write_files_atomically({out: snarkjs.verification_key_json(key.vk)})
    print_json_or_text(
        {"key": str(out), "publics": key.publics},
        as_json=as_json,
        text=f"verifying key for {_format_input_count(key.publics)} in {out}",
    )


@verbs.command("show", epilog=format_epilog("zk show circuit.r1cs --json", LOCAL_EXITS))
def show_file(
    file: Annotated[
        Path,
        typer.Argument(
            metavar="FILE", help="A circuit, a witness, a proving key or powers of tau."
        ),
    ],
    *,
    as_json: Json = False,
) -> None:
    """Check a circom or snarkjs file, and show its sizes.

    FILE is a complete .r1cs, .wtns, .zkey or .ptau file. The values of a witness are not shown. For
    powers of tau, the command checks that all points come from the same secret.
    """
    description = _read_and_parse_file(file, MAX_FILE, _describe_zk_file)
    lines = [f"{name:16} {value}" for name, value in description.items()]
    print_json_or_text(description, as_json=as_json, text="\n".join(lines))


def _parse_verifying_key(raw: bytes) -> bytes:
    """Read a verifying key. Keys for which everybody could forge proofs are refused."""
    from grail import native
    from grail.zk import groth16, snarkjs

    vk = snarkjs.verification_key_from_json(raw)
    groth16.check_key(vk, (len(native.vk_points(vk)) - 14) // 2 - 1)
    return vk


def _load_proving_key(path: Path) -> Zkey:
    """Read a zkey; a regular file piece by piece, since it may have gigabytes."""
    from grail.zk.snarkjs import Zkey

    with suppress(OSError), prefix_errors_with_path(path, GrailError):
        if path.is_file() and path.stat().st_size <= MAX_FILE:
            return Zkey(path)
    return _read_and_parse_file(path, MAX_FILE, Zkey)  # a pipe, or an error that names the cause


def _describe_zk_file(raw: bytes) -> dict[str, Any]:
    from grail import native
    from grail.zk import snarkjs

    match raw[:4]:
        case b"r1cs":
            info = native.r1cs_info(raw)
            return {
                "kind": "r1cs",
                "constraints": info.constraints,
                "wires": info.wires,
                "public_outputs": info.public_outputs,
                "public_inputs": info.public_inputs,
                "private_inputs": info.private_inputs,
            }
        case b"wtns":
            return {"kind": "wtns", "wires": len(snarkjs.read_wtns(raw))}
        case b"zkey":
            zkey = snarkjs.Zkey(raw)
            return {
                "kind": "zkey",
                "wires": zkey.wires,
                "public_inputs": zkey.publics,
                "rows": zkey.domain,
                "terms": zkey.terms,
            }
        case b"ptau":
            import hashlib

            ptau = native.ptau_info(raw)
            return {
                "kind": "ptau",
                "constraints": 1 << ptau.power,
                "power": ptau.power,
                "ceremony_power": ptau.ceremony_power,
                "contributions": ptau.contributions,
                "prepared": ptau.prepared,
                "sha256": hashlib.sha256(raw).hexdigest(),
            }
    raise InvalidInput(
        f"got a file that begins with {raw[:4]!r}, expected r1cs, wtns, zkey or ptau",
        hint="pass an .r1cs or .wtns file from circom, or a .zkey or .ptau file from snarkjs",
    )


def _format_input_count(count: int) -> str:
    return f"{count} public input{'' if count == 1 else 's'}"


def _read_and_parse_file[T](path: Path, max_bytes: int, parse: Callable[[bytes], T]) -> T:
    raw = read_file(path, max_bytes)
    with prefix_errors_with_path(path, GrailError):
        return parse(raw)
