"""Reads the PCRs of an enclave build (its measurement) from a file, to accept or verify the build.

PCRs are hashes of the build's files. Three kinds of files have a measurement:

- `grail-enclave.eif`: an image file for AWS Nitro. Its PCRs are computed from its contents.
- `grail-enclave.json`: the PCRs of an image file, as `make eif` and `nitro-cli describe-eif` write
  them.
- `measurement.json`: the PCRs of a devnet's enclaves. They are the same whether the enclaves run as
  processes or in containers.
"""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Final

from grail.errors import DecodeError, InvalidInput
from grail.protocol.attestation.eif import MAGIC, registers, sections
from grail.protocol.attestation.verifier import Measurement

MOST: Final = 1 << 30
"""Maximum number of bytes of an image file. The project's own image has 55 MB."""
MOST_TEXT: Final = 65_536
"""Maximum number of bytes of a JSON file."""

NAME: Final = re.compile(r"(?:PCR)?(\d{1,2})")


def read_build(path: Path) -> Measurement:
    """Return the measurement of a build. Raises `InvalidInput` if the file has none."""
    try:
        with path.open("rb") as file:
            head = file.read(MOST_TEXT)
            if head.startswith(MAGIC):
                raw = head + file.read(MOST)
                return Measurement(dict(enumerate(registers(sections(raw)))))
        return Measurement(_parse_json_pcrs(head))
    except OSError as exc:
        raise InvalidInput(f"{path}: {exc.strerror}", hint="pass a readable file") from exc
    except (DecodeError, InvalidInput) as exc:
        raise InvalidInput(f"{path}: {exc}", hint=exc.hint) from exc


def _parse_json_pcrs(raw: bytes) -> dict[int, bytes]:
    """Read PCRs from JSON: `{"0": "..", ..}`, or `{"Measurements": {"PCR0": "..", ..}}`."""
    try:
        document = json.loads(raw)
        document = document.get("Measurements", document)
        entries = [(NAME.fullmatch(name), value) for name, value in document.items()]
        return {int(name[1]): bytes.fromhex(value) for name, value in entries if name}
    except (ValueError, AttributeError, TypeError, RecursionError) as exc:
        raise InvalidInput(
            "got neither an image file nor PCRs",
            hint="pass a file that `make eif` wrote, or measurement.json from a devnet's folder",
        ) from exc
