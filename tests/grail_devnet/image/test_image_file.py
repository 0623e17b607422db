"""The image file that Nitro boots: its bytes and measurements, and what lies in it."""

from __future__ import annotations

import hashlib
import re
import stat
import struct
import zlib
from pathlib import Path

import pytest
from drivers.ramdisks import check_files, unpacked
from hypothesis import given
from hypothesis import strategies as st

from grail.errors import DecodeError, Unavailable
from grail.protocol.attestation.eif import CRC, FIRST, HEAD, registers, sections
from grail_devnet.image import debian, nitro
from grail_devnet.image.build_sandbox import BuildSandbox
from grail_devnet.image.cpio import CpioNode, build_cpio_archive, make_file_node
from grail_devnet.image.eif_writer import encode_eif
from grail_devnet.image.measure import Image

ROOT = Path(__file__).resolve().parents[3]

BOOTS = build_cpio_archive(
    {
        "init": make_file_node(b"#!/python3\n", 0o555),
        "dev/console": CpioNode(stat.S_IFCHR | 0o600, device=(5, 1)),
        "lib64": CpioNode(stat.S_IFLNK | 0o777, b"lib"),
    }
)
APPLICATION = build_cpio_archive({"app/a.py": make_file_node(b"print(1)\n")})
SMALL = encode_eif(b"a kernel" * 100, "console=ttyS0 panic=30", (BOOTS, APPLICATION), "small")


def test_U12_files_and_measurements_are_those_of_awss_own_crate() -> None:
    """aws-nitro-enclaves-image-format 0.3.0 wrote this very file of the same parts, and read it."""
    assert hashlib.sha256(SMALL).hexdigest() == (
        "e95c2c46a286a1f100579be0d4e7f4190c5e62386e60e6a1bc92e2aff569da91"
    )
    assert nitro.compute_measurements(SMALL)["Measurements"] == {
        "HashAlgorithm": "Sha384 { ... }",
        "PCR0": "eaf6daf7579fde53049491fb1c3f253221dc23a9a4931cd5c757baeb163424cc"
        "8a3fad5a5e44e2c08a456af0914c3fc6",
        "PCR1": "f88733bfe06e19777572dc54fee67e23292bc2be85ddbadd403cefedc8337760"
        "17ef0524d3e55cbff1b6f60273e709ef",
        "PCR2": "3292e434a809c14ac7d1568f314701132bb27e6729b54d0585b569a75b06f7c8"
        "943454f9309c1e2113adf25c00494e1e",
    }


def test_A2_one_changed_byte_of_an_image_file_is_noticed() -> None:
    for at in range(len(SMALL)):
        changed = SMALL[:at] + bytes([SMALL[at] ^ 1]) + SMALL[at + 1 :]
        with pytest.raises(DecodeError, match="image file"):
            sections(changed)


def test_an_image_file_that_was_cut_is_refused() -> None:
    for size in range(0, len(SMALL), 7):
        with pytest.raises(DecodeError, match="image file"):
            sections(SMALL[:size])
    with pytest.raises(DecodeError, match="image file"):
        sections(SMALL + b"\0")


def forged(at: int, form: str, value: int) -> bytes:
    """The small image with one number of its header changed, and a checksum that fits."""
    raw = bytearray(SMALL)
    struct.pack_into(form, raw, at, value)
    CRC.pack_into(raw, HEAD.size, zlib.crc32(raw[FIRST:], zlib.crc32(raw[: HEAD.size])))
    return bytes(raw)


COUNT, OFFSETS, SIZES = 26, 28, 28 + 32 * 8


@pytest.mark.parametrize(
    ("at", "form", "value"),
    [
        *((4, ">H", version) for version in (0, 3, 5)),
        (6, ">H", 1),
        *((COUNT, ">H", count) for count in (0, 4, 6, 33, 65_535)),
        *((OFFSETS + 8, ">Q", offset) for offset in (0, FIRST, 1 << 63)),
        *((SIZES + 8, ">Q", size) for size in (0, 23, 1 << 63)),
    ],
)
def test_a_header_that_lies_is_refused(at: int, form: str, value: int) -> None:
    assert sections(forged(COUNT, ">H", 5))
    with pytest.raises(DecodeError, match="image file"):
        sections(forged(at, form, value))


def test_an_image_file_without_its_parts_has_no_measurement() -> None:
    for ramdisks in ((), (BOOTS,)):
        with pytest.raises(DecodeError, match="two ramdisks"):
            registers(sections(encode_eif(b"kernel", "", ramdisks, "")))


NAMES = st.text("abc/", min_size=1, max_size=12).filter(
    lambda name: not re.search("^/|//|/$", name)
)


@given(st.dictionaries(NAMES, st.binary(max_size=20), max_size=8))
def test_a_ramdisk_has_its_files_and_the_folders_above_them(files: dict[str, bytes]) -> None:
    above = {name.rpartition("/")[0] for name in files}
    if above & set(files):
        return  # a file that is a folder, too
    nodes = {name: make_file_node(data) for name, data in files.items()}
    raw = build_cpio_archive(nodes)
    found = unpacked(raw)
    assert {name: found[name].data for name in files} == files
    assert all(stat.S_ISDIR(found[name].mode) for name in found.keys() - set(files))
    assert {name for name in above if name} <= set(found)
    assert raw == build_cpio_archive(dict(reversed(nodes.items())))
    order = list(found)
    assert all(order.index(n.rpartition("/")[0]) < order.index(n) for n in order if "/" in n)


# --- what is in the enclave's image file ---


@pytest.fixture(scope="module")
def ramdisks(image: Image) -> list[dict]:
    """Those of this machine's own enclave; the nightly tests look at the real file's."""
    init = (ROOT / "enclave/image/init").read_bytes()
    return [unpacked(raw) for raw in nitro.build_ramdisks(image.folder, init)]


def test_D15_U1_the_image_holds_the_enclave_and_nothing_of_the_devnets(ramdisks) -> None:
    check_files(ramdisks)
    assert ramdisks[0]["init"].data.startswith(b"#!/python3 -IB\n")
    source = b"".join(entry.data for name, entry in ramdisks[1].items() if name.endswith(".py"))
    assert b"EmulatedModule" not in source


# --- Debian's packages ---


def test_U9_a_package_that_is_another_than_the_locked_one_is_refused(tmp_path: Path) -> None:
    text = f"# a comment\nlibx 1.0-1 {hashlib.sha256(b'right').hexdigest()} pool/libx_1.0-1_amd64.deb\n"
    (package,) = debian.parse_lock_file(text)
    place = tmp_path / "libx_1.0-1_amd64.deb"
    place.write_bytes(b"right")
    assert debian.fetch_package(package, tmp_path) == place
    place.write_bytes(b"wrong")
    with pytest.raises(Unavailable, match="SHA-256"):
        debian.fetch_package(package, tmp_path)
    assert not place.exists()


def test_what_the_build_lacks_is_named_with_what_to_do(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (package,) = debian.parse_lock_file(f"libx 1.0-1 {'00' * 32} pool/libx_1.0-1_amd64.deb")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(Unavailable, match="apt-get: No such file") as caught:
        debian.fetch_package(package, tmp_path / "packages")
    assert f"snapshot.debian.org/binary/libx/ into {tmp_path / 'packages'}" in caught.value.hint
    apt = tmp_path / "apt-get"
    apt.write_text("#!/bin/sh\necho 'E: Version 1.0-1 was not found' >&2\nexit 100\n")
    apt.chmod(0o700)
    with pytest.raises(Unavailable, match="was not found"):
        debian.fetch_package(package, tmp_path / "packages")
    with pytest.raises(Unavailable, match="bubblewrap is missing") as caught:
        BuildSandbox(tmp_path).run(["true"], "a step", environment={}, readable={}, writable={})
    assert caught.value.hint == "apt-get install bubblewrap"


def test_the_lock_files_name_each_package_with_its_hash() -> None:
    for name in ("packages.lock", "kernel.lock"):
        found = debian.parse_lock_file((ROOT / "enclave/image" / name).read_text())
        assert len({package.name for package in found}) == len(found) >= 1
    with pytest.raises(DecodeError, match="lock file"):
        debian.parse_lock_file("libx\n")
