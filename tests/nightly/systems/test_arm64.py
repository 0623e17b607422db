"""Linux on arm64, under QEMU: the published vectors, the demo, an oracle, and the ids of x86-64."""

import json
import os
import platform
import shutil
import sys
import time
from importlib.metadata import distribution

import pytest
from environments import (
    CACHE,
    ROOT,
    UV,
    all_ids_program,
    from_conda_forge,
    ids_here,
    ids_in,
    own_folders,
    run,
)
from test_published import EXPECTED

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.long,
    pytest.mark.skipif(platform.machine() != "x86_64", reason="compares arm64 with x86-64"),
    pytest.mark.skipif(
        not (shutil.which("qemu-aarch64") and shutil.which("aarch64-linux-gnu-g++")),
        reason="needs Debian's qemu-user and g++-aarch64-linux-gnu",
    ),
]

TARGET = "aarch64-unknown-linux-gnu"
RUST, PYTHON = "1.94.0", "3.13"
QEMU = "qemu-aarch64", "-L", "/usr/aarch64-linux-gnu"
FOR_VECTORS = "fido2", "noiseprotocol", "py-bitcoinkernel", "pytest"

SWAP = """
import platform

with grail.local(1, 1, automine=True) as net:
    alice = net.wallet("alice")
    gold, usd = (alice.issue(10**9, name).token for name in ("GOLD", "USD"))
    pool = alice.deploy(grail.Pool(asset_a=gold, asset_b=usd, fee=30), a=10**6, b=10**6)
    assert alice.swap(pool, gold, 1_000).gets["USD"] == 996
    grail.Oracle().sign(pool, 100)
print("ran on", platform.machine())
"""
VECTORS = """
import json, pathlib, sys
from published.ledger import tally
from published.sources import SOURCES

found = tally(pathlib.Path(sys.argv[1]), SOURCES)
print(json.dumps({name: (t.failures, t.passed, t.reasons.total()) for name, t in found.items()}))
"""


def cargo_variables():
    """Return the variables with which cargo builds for arm64, and runs programs under QEMU."""
    rust = from_conda_forge(f"rust={RUST}", f"rust-std-{TARGET}={RUST}")
    return {
        "PATH": f"{rust / 'bin'}:{os.environ['PATH']}",
        "CARGO_BUILD_TARGET": TARGET,
        "CARGO_TARGET_DIR": CACHE / "target",
        "CARGO_PROFILE_RELEASE_OPT_LEVEL": "1",  # a higher level takes too long to compile
        "CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_LINKER": shutil.which("cc"),
        "CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER": "aarch64-linux-gnu-gcc",
        "CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER": " ".join(QEMU),
        "PYO3_CROSS_PYTHON_VERSION": PYTHON,
    }


def install(cargo, site):
    """Put our packages and their dependencies, built for arm64, into a folder."""
    run(
        *("cargo", "rustc", "--quiet", "--locked", "--release", "--lib", "--crate-type", "cdylib"),
        *("--manifest-path", "sdk/native/Cargo.toml", "--features", "pyo3/extension-module"),
        "--ignore-rust-version",  # conda-forge has no newer Rust for this target
        env=cargo,
    )
    locked = site.with_name("locked.txt")
    locked.write_text(run(UV, "export", "--quiet", "--frozen", "--no-hashes", "--no-emit-project"))
    run(
        *(UV, "pip", "install", "--python", sys.executable, "--target", site),
        *("--python-version", PYTHON, "--python-platform", "aarch64-manylinux_2_34"),
        *("--only-binary", ":all:", "-r", "pyproject.toml", *FOR_VECTORS, "-c", locked),
    )
    for package in (
        ROOT / "sdk/grail",
        *ROOT.glob("enclave/grail_*"),
        *ROOT.glob("devnet/grail_*"),
    ):
        shutil.copytree(
            package, site / package.name, ignore=shutil.ignore_patterns("*.so", "*.pyc")
        )
    shutil.copy(CACHE / "target" / TARGET / "release/lib_native.so", site / "grail/_native.abi3.so")
    ours = distribution("grail-pro")
    (about := site / f"grail_pro-{ours.version}.dist-info").mkdir()
    (about / "METADATA").write_text(f"Name: grail-pro\nVersion: {ours.version}\n")
    # The same Python for x86-64 writes the same bytecode, many times as fast.
    run(from_conda_forge(f"python={PYTHON}") / "bin/python", "-m", "compileall", "-q", site)


def test_arm64_makes_the_proofs_that_arkworks_keys_make():
    # The crate's tests never call Python, so its symbols may stay undefined.
    output = run(
        *("cargo", "test", "--locked", "--release", "--lib", "--ignore-rust-version"),
        *("--manifest-path", "sdk/native/Cargo.toml", "--features", "pyo3/extension-module"),
        "key_forms_tests",
        env=cargo_variables()
        | {"RUSTFLAGS": "-C link-arg=-Wl,--unresolved-symbols=ignore-in-object-files"},
    )
    assert "both_forms_give_the_same_proofs ... ok" in output


def test_arm64_computes_what_x86_64_does(tmp_path, vectors, capsys):
    cargo, site = cargo_variables(), tmp_path / "site"
    install(cargo, site)
    python = from_conda_forge(f"python={PYTHON}", platform="linux-aarch64") / "bin/python"
    env = cargo | own_folders(tmp_path / "arm64")
    env |= {
        "PYTHONPATH": f"{site}:tests:tests/support:tests/scripts",
        "PYTHONDONTWRITEBYTECODE": "",
    }

    def emulated(what, *words):
        begun = time.monotonic()
        shown = run(*QEMU, python, *words, env=env)
        with capsys.disabled():
            print(f"\narm64: {what} ran in {time.monotonic() - begun:.0f} s", end="")
        return shown

    (file := tmp_path / "apps.py").write_text(all_ids_program() + SWAP)
    shown = emulated("four classes, a swap and an oracle", file)
    assert "ran on aarch64" in shown
    assert ids_in(shown) == [ids_here(tmp_path)]

    emulated("the demo", "examples/demo.py", "--local")

    counted = emulated("the published vectors", "-c", VECTORS, vectors).splitlines()[-1]
    assert json.loads(counted) == {name: [[], *counts] for name, counts in EXPECTED.items()}
