"""What is asked of the enclave's kernel, and that it is built once; the nightly tests build it."""

from __future__ import annotations

import hashlib
from pathlib import Path
from typing import Any

import pytest

from grail.errors import Unavailable
from grail_devnet.image import debian, kernel

ROOT = Path(__file__).resolve().parents[3]


def test_the_kernel_has_what_nitros_machine_needs() -> None:
    """AWS's own kernel for enclaves has these, and Debian's ready one lacks two of them."""
    asked = kernel.parse_kernel_config((ROOT / "enclave/image/kernel.config").read_text())
    for name in ("VIRTIO_MMIO_CMDLINE_DEVICES", "X86_MPPARSE", "VIRTIO_VSOCKETS", "NSM", "ACPI"):
        assert asked[name] == "y"
    assert asked["RANDOMIZE_BASE"] == "n"


class Linux:
    """Stands for the build: it takes the configuration as Linux would, and says what it was told."""

    def __init__(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.recipe, self.cache = tmp_path / "recipe", tmp_path / "cache"
        self.recipe.mkdir()
        packages = self.cache / "packages"
        packages.mkdir(parents=True)
        (packages / "linux_1_all.deb").write_bytes(b"source")
        digest = hashlib.sha256(b"source").hexdigest()
        (self.recipe / "kernel.lock").write_text(f"linux 1 {digest} pool/linux_1_all.deb\n")
        self.ask("CONFIG_NET=y\n# CONFIG_PCI is not set\n")
        self.sources = {path: old for path, old, _new in kernel.PATCHES}
        self.refused = ""
        self.steps: list[str] = []
        monkeypatch.setattr(debian, "extract_package", lambda _file, _folder: None)
        monkeypatch.setattr(kernel.BuildSandbox, "run", self.run)

    def ask(self, config: str) -> None:
        (self.recipe / "kernel.config").write_text(config)

    def run(self, command: tuple[str, ...], _what: str, **given: Any) -> None:
        (folder,) = given["writable"]
        self.steps.append(command[-1])
        if command[0] == "sh":
            for path, source in self.sources.items():
                (folder / path).parent.mkdir(parents=True, exist_ok=True)
                (folder / path).write_bytes(source)
        elif command[-1] == "alldefconfig":
            asked = (self.recipe / "kernel.config").read_text()
            (folder / ".config").write_text(asked.replace(self.refused, "") + "CONFIG_64BIT=y\n")
        else:
            image = folder / "arch/x86/boot/bzImage"
            image.parent.mkdir(parents=True)
            image.write_bytes(b"".join((folder / path).read_bytes() for path in self.sources))

    def built(self) -> Path:
        return kernel.build_kernel(Path("tools-1"), self.recipe, self.cache, lambda _text: None)


@pytest.fixture
def linux(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Linux:
    return Linux(tmp_path, monkeypatch)


def test_the_kernel_is_built_once_for_each_configuration(linux: Linux) -> None:
    first = linux.built()
    assert linux.steps == ["sh", "alldefconfig", "bzImage"]
    assert (first / "bzImage").read_bytes() == b"".join(new for *_place, new in kernel.PATCHES)
    assert kernel.parse_kernel_config((first / "config").read_text()) == {
        "NET": "y",
        "PCI": "n",
        "64BIT": "y",
    }
    assert sorted(each.name for each in first.iterdir()) == ["bzImage", "config"]
    assert linux.built() == first
    assert len(linux.steps) == 3
    linux.ask("CONFIG_NET=y\n")
    assert linux.built() != first


def test_an_option_that_linux_does_not_take_is_named(linux: Linux) -> None:
    linux.refused = "CONFIG_NET=y"
    with pytest.raises(Unavailable, match=r"refuses these options: NET$"):
        linux.built()
    linux.refused = ""
    assert linux.built().exists()  # what was half done is in nobody's way


def test_another_source_than_was_looked_at_is_refused(linux: Linux) -> None:
    linux.sources["net/core/Makefile"] = b"obj-y := sock.o"
    with pytest.raises(Unavailable, match=r"Makefile: the text to change does not occur"):
        linux.built()
