"""What `make eif` says about this machine's Rust and bubblewrap. Scripts imitate both."""

import json
import os
import re
import sys

import pytest

from grail.errors import Unavailable
from grail.protocol.attestation.builds import read_build
from grail_devnet.image import build_sandbox, nitro
from grail_devnet.image.build_sandbox import BuildSandbox
from grail_devnet.image.eif_writer import encode_eif
from grail_devnet.image.rust_toolchain import RELEASE_RUST, RustToolchain
from grail_devnet.image.snapshot import DEBIAN_SNAPSHOTS


@pytest.fixture
def install(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def install_script(name, script):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o700)

    return install_script


@pytest.fixture
def make_eif(tmp_path, monkeypatch):
    """Runs the command around a build that compiles nothing. Returns the build's service."""

    def run(*flags):
        services = []

        def build_eif(_root, _work_dir, _progress, _rust, snapshots):
            services.append(snapshots)
            return encode_eif(b"kernel", "", (b"boot", b"application"), "small")

        monkeypatch.setattr(nitro, "build_eif", build_eif)
        out = str(tmp_path / "a.eif")
        monkeypatch.setattr(sys, "argv", ["eif", out, "--work", str(tmp_path), *flags])
        assert nitro.main() == 0
        return services[0]

    return run


@pytest.mark.parametrize(
    "version", [RELEASE_RUST, "rustc 1.85.0 (4d91de4e4 2025-02-17)", f"{RELEASE_RUST} (Fedora)"]
)
def test_the_rust_version_is_stored_and_compared(install, make_eif, tmp_path, capsys, version):
    install("rustc", f"echo '{version}'")
    make_eif()
    errors = capsys.readouterr().err
    assert version in errors
    assert ("RUSTUP_TOOLCHAIN=" in errors) == (version != RELEASE_RUST)
    assert json.loads((tmp_path / "a.json").read_text())["Rust"] == version
    assert read_build(tmp_path / "a.json") == read_build(tmp_path / "a.eif")


@pytest.mark.parametrize("has_source", [True, False])
def test_U2_the_crates_build_does_not_see_rusts_optional_source(install, tmp_path, has_source):
    """rustc would embed the source's path, so one version of Rust would give two images."""
    sysroot = tmp_path / "rust"
    (sysroot / "lib/rustlib" / ("src" if has_source else "etc")).mkdir(parents=True)
    install("cargo", f"mkdir '{tmp_path}/vendor'")
    install("bwrap", 'echo "$@"; exit 1')
    rust = RustToolchain(sysroot, RELEASE_RUST)
    with pytest.raises(Unavailable) as caught:
        nitro._build_native_crate(BuildSandbox(sysroot), rust, nitro.ROOT, tmp_path, print)
    _, later_flags = str(caught.value).split(f"--ro-bind {sysroot} /rust ")
    assert ("--tmpfs /rust/lib/rustlib/src " in later_flags) == has_source


def test_the_snapshot_service_can_be_switched_off(install, make_eif):
    install("rustc", f"echo '{RELEASE_RUST}'")
    assert make_eif() == DEBIAN_SNAPSHOTS
    assert make_eif("--apt-only") is None


@pytest.mark.parametrize(
    ("file", "pattern"),
    [
        ("CHANGELOG.md", r"build it with Rust ([\d.]+\d)"),
        (".github/workflows/upstream.yml", r"image: rust:([\d.]+)"),
    ],
)
def test_the_changelog_and_the_workflow_name_the_releases_rust(file, pattern):
    text = (nitro.ROOT / file).read_text("utf-8")
    assert re.search(pattern, text)[1] == RELEASE_RUST.split()[1]


@pytest.mark.parametrize(
    ("output", "setting", "advice"),
    [
        ("bwrap: setting up uid map: Permission denied", "1", {"sysctl", "--privileged"}),
        (
            "bwrap: loopback: Failed RTM_NEWADDR: Operation not permitted",
            "1",
            {"sysctl", "--privileged"},
        ),
        ("bwrap: No permissions to create new namespace", "0", {"--privileged"}),
        ("bwrap: No permissions to create new namespace", None, {"--privileged"}),
        ("error: no namespace of this name", "1", set()),
    ],
)
def test_apparmor_is_blamed_only_where_it_refuses_namespaces(
    install, tmp_path, monkeypatch, *, output, setting, advice
):
    install("bwrap", f"echo '{output}' >&2; exit 1")
    monkeypatch.setattr(build_sandbox, "APPARMOR_SETTING", tmp_path / "setting")
    if setting:
        (tmp_path / "setting").write_text(f"{setting}\n")
    with pytest.raises(Unavailable) as caught:
        BuildSandbox(tmp_path).run(["true"], "a step", environment={}, readable={}, writable={})
    assert output in str(caught.value)
    assert ("AppArmor" in str(caught.value)) == ("sysctl" in advice)
    assert set(re.findall("sysctl|--privileged", caught.value.hint)) == advice
