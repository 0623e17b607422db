"""What a build measures, from each kind of file that says it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from grail.errors import InvalidInput
from grail.protocol.attestation.builds import read_build
from grail_devnet.image.eif_writer import encode_eif
from grail_devnet.image.nitro import compute_measurements

EIF = encode_eif(b"kernel", "panic=30", (b"boots", b"application"), "x")


def test_all_forms_of_a_build_say_the_same(tmp_path: Path) -> None:
    """An image file, its PCRs as AWS's tool writes them, and as a devnet does."""
    image, text, devnet = (tmp_path / name for name in ("x.eif", "x.json", "measurement.json"))
    image.write_bytes(EIF)
    text.write_text(json.dumps(compute_measurements(EIF)))
    found = read_build(image)
    assert sorted(found.pcrs) == [0, 1, 2]
    devnet.write_text(json.dumps({str(at): pcr.hex() for at, pcr in found.pcrs.items()}))
    assert read_build(text) == read_build(devnet) == found


@pytest.mark.parametrize(
    ("raw", "why"),
    [
        (b"", "neither an image file nor PCRs"),
        (b"\xff\xfe", "neither"),
        (b"[]", "neither"),
        (b'{"Measurements": 7}', "neither"),
        (b'{"PCR0": "xyz"}', "neither"),
        (b'{"PCR0": 7}', "neither"),
        (b"{}", "PCR0 is missing"),
        (b'{"0": "00", "1": "00", "2": "00"}', "1 bytes, expected 48"),
        (json.dumps({str(at): "00" * 48 for at in range(3)}).encode(), "zero"),
        (EIF[:-1], "checksum"),
        (EIF[:100], "header"),
    ],
)
def test_a_file_that_says_no_build_is_refused_by_its_name(
    raw: bytes, why: str, tmp_path: Path
) -> None:
    (tmp_path / "wrong.file").write_bytes(raw)
    with pytest.raises(InvalidInput, match=rf"wrong\.file: .*{why}"):
        read_build(tmp_path / "wrong.file")


def test_a_file_that_is_not_there(tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match="No such file"):
        read_build(tmp_path / "none")
