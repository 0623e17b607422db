"""`grail attest`: fetches and verifies attestation documents, and measures enclave builds."""

from __future__ import annotations

import base64
import re
from pathlib import Path
from typing import Annotated

import typer

from grail.commands.input_files import prefix_errors_with_path, read_file
from grail.commands.shared_options import Network, format_epilog, open_network, print_result
from grail.commands.terminal import LOCAL_EXITS, READ_EXITS, Json, print_json_or_text
from grail.errors import InvalidInput
from grail.storage.output_files import check_distinct_files, write_files_atomically
from grail.user_input.pasted_text import joined
from grail.user_input.saved_files import saved_base64, saved_hex
from grail.user_input.text_files import decode_text

MAX_PEM = 16_384
"""Maximum number of bytes in a file with one certificate."""

COSE_PREFIXES = (b"\x84", b"\xd2\x84")
"""The first bytes of an attestation document: a COSE array of four, with or without a tag."""

HEX_COSE_PREFIX = re.compile("(0x)?(d2)?84", re.IGNORECASE)
"""The same first bytes in hexadecimal."""

verbs = typer.Typer(
    name="attest",
    help="Fetch and verify attestations, and measure enclave builds.",
    no_args_is_help=True,
)


@verbs.command(
    epilog=format_epilog("attest fetch operator-01 --out doc.b64 --root-out root.pem", READ_EXITS)
)
def fetch(
    operator: Annotated[
        str, typer.Argument(metavar="OPERATOR", help="An operator from `grail roster`.")
    ],
    *,
    out: Annotated[
        Path | None, typer.Option(metavar="FILE", help="Write the document here, in base64.")
    ] = None,
    root_out: Annotated[
        Path | None, typer.Option(metavar="PEM", help="Write the network's root certificate here.")
    ] = None,
    network: Network = None,
    as_json: Json = False,
) -> None:
    """Fetch a new attestation document from an operator.

    The document must have the network's root, a build that the roster accepts, the operator's key,
    and this command's nonce. `grail attest verify FILE --root PEM` checks the files offline.
    """
    check_distinct_files([], [path for path in (out, root_out) if path is not None])
    with open_network(network) as net:
        attestation = net.attestation(operator)
    files = {}
    if out is not None:
        files[out] = base64.encodebytes(attestation.document).decode()
    if root_out is not None:
        files[root_out] = attestation.root_pem
    write_files_atomically(files)
    print_result(attestation, as_json=as_json)


@verbs.command(
    epilog=format_epilog("attest verify document.cbor --root root.pem --json", LOCAL_EXITS)
)
def verify(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="An attestation document.")],
    *,
    root: Annotated[
        Path,
        typer.Option(
            "--root", metavar="PEM", help="The root certificate to trust: AWS's, or a devnet's."
        ),
    ],
    build: Annotated[
        list[Path] | None,
        typer.Option(
            "--build", metavar="FILE", help="A build to accept: its image file, or its PCRs."
        ),
    ] = None,
    allow_debug: Annotated[
        bool,
        typer.Option(
            "--allow-debug", help="Also show a document from debug mode, which must not be trusted."
        ),
    ] = False,
    as_json: Json = False,
) -> None:
    """Verify an attestation document, and show its content.

    The certificates have to be valid at the time that the document states. Exit code 1 means that
    the document is invalid; the message names the failed check. With --build, which can be
    repeated, the document has to come from one of these builds. The other values are only shown:
    compare user_data with the keys that you expect.
    """
    from grail.protocol.attestation.attested import attested
    from grail.protocol.attestation.builds import read_build
    from grail.protocol.attestation.cbor import MAX_DOCUMENT
    from grail.protocol.attestation.root import Root
    from grail.protocol.attestation.verifier import Policy

    pem = read_file(root, MAX_PEM)
    with prefix_errors_with_path(root):
        trusted_root = Root.from_pem(decode_text(pem, "the file").encode())
    document = read_file(file, 3 * MAX_DOCUMENT)
    with prefix_errors_with_path(file):
        document = _decode_attestation_file(document)
    builds = tuple(read_build(path) for path in build or ())
    attestation = attested(document, trusted_root, allow_debug=allow_debug)
    if builds:
        Policy(trusted_root, builds).check(attestation.pcrs)
    print_json_or_text(attestation.as_dict(), as_json=as_json, text=lambda: str(attestation))


@verbs.command(epilog=format_epilog("attest measure dist/grail-enclave.eif", LOCAL_EXITS))
def measure(
    file: Annotated[Path, typer.Argument(metavar="FILE", help="An image file, or its PCRs.")],
    *,
    as_json: Json = False,
) -> None:
    """Show the measurement of an enclave build: PCR0, PCR1 and PCR2.

    FILE is an image for AWS Nitro (.eif), the PCRs that `make eif` or `nitro-cli describe-eif`
    wrote, or the measurement.json of a devnet.
    """
    from grail.protocol.attestation.builds import read_build

    pcrs = {f"PCR{index}": pcr.hex() for index, pcr in sorted(read_build(file).pcrs.items())}
    print_json_or_text(
        pcrs, as_json=as_json, text="\n".join(f"{name:6}{pcr}" for name, pcr in pcrs.items())
    )


def _decode_attestation_file(raw: bytes) -> bytes:
    """The bytes of an attestation document.

    The file may also contain them as hexadecimal or base64. Any other content raises
    `InvalidInput`: the user gave the wrong file, which is not the same as an invalid document.
    """
    if not raw.startswith(COSE_PREFIXES):
        try:
            text = joined(decode_text(raw, "the file"))
            is_hex = HEX_COSE_PREFIX.match(text) is not None
            raw = saved_hex(text.encode()) if is_hex else saved_base64(text)
        except InvalidInput:
            raw = b""
    if not raw.startswith(COSE_PREFIXES):
        raise InvalidInput(
            "this is not an attestation document",
            hint="pass the security module's response as binary, base64 or hexadecimal",
        )
    return raw
