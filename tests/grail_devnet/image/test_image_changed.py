"""A test build changes the file that is meant, in images of every version."""

from __future__ import annotations

from pathlib import Path

import pytest

from grail.errors import InvalidInput
from grail_devnet.image import changed

FLAT, NESTED = "app/enclave/signer.py", "app/enclave/group/signer.py"


def image_of(folder: Path, *files: str) -> Path:
    for file in files:
        (folder / file).parent.mkdir(parents=True, exist_ok=True)
        (folder / file).write_bytes(b"1")
    return folder


@pytest.mark.parametrize("asked", [FLAT, NESTED])
@pytest.mark.parametrize("there", [FLAT, NESTED])
def test_a_module_is_found_before_and_after_it_moved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, asked: str, there: str
) -> None:
    monkeypatch.setattr(changed, "measure_image", lambda folder: folder)
    image = image_of(tmp_path / "image", there, "app/other/signer.py")
    changed.copy_with_change(image, tmp_path / "copy", asked, b"2")
    assert (tmp_path / "copy" / there).read_bytes() == b"12"
    assert (tmp_path / "copy/app/other/signer.py").read_bytes() == b"1"
    assert (image / there).read_bytes() == b"1"


@pytest.mark.parametrize("asked", [FLAT, "", "app/enclave", "app/enclave/no.py", "../outside.py"])
def test_a_file_that_is_missing_or_ambiguous_is_refused(tmp_path: Path, asked: str) -> None:
    image = image_of(tmp_path / "image", NESTED, "app/enclave/rules/signer.py", "../outside.py")
    with pytest.raises(InvalidInput):
        changed.copy_with_change(image, tmp_path / "copy", asked, b"2")
    assert not (tmp_path / "copy").exists()
