"""The compiler's tests on the newest release of each supported Python, with the locked packages.

The compiler runs Python's standard library on placeholders, so even a patch release can change a
circuit. COMPILER_TESTS replaces the arguments of pytest, as in COMPILER_TESTS="tests/grail/zk -x".
"""

import importlib.metadata
import os
import platform
import shlex
import shutil
import sys

import pytest
from environments import ROOT, UV, from_conda_forge, run
from harness.scale import scale_cases

from grail import _native

pytestmark = [
    pytest.mark.nightly,
    pytest.mark.skipif(
        (sys.platform, platform.machine()) != ("linux", "x86_64"), reason="needs Linux on x86-64"
    ),
]

FOLDERS = ("tests/grail/contract", "tests/grail/verification")
PACKAGES = ("sdk", "enclave", "devnet")


def choose_test_files():
    paths = sorted(path for folder in FOLDERS for path in (ROOT / folder).rglob("test_*.py"))
    files = [path.relative_to(ROOT) for path in paths if not path.match("contract/audit/test_*")]
    return scale_cases(files, minimum=3)


def copy_checkout(folder):
    """Copy the working tree. The crate uses the stable ABI, so it only needs another file name."""
    listing = run("git", "ls-files", "--cached", "--others", "--exclude-standard")
    for name in listing.splitlines():
        if (ROOT / name).is_file():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, folder / name)
    shutil.copy(_native.__file__, folder / "sdk/grail/_native.abi3.so")


def create_environment(version, checkout):
    """Install the locked packages and the checkout, without a build. Returns the interpreter."""
    home = checkout / ".venv"
    python = from_conda_forge(f"python={version}", newest=True) / "bin/python"
    run(
        *(UV, "sync", "--locked", "--no-install-project", "--python", python),
        *("--no-default-groups", "--group=dev", "--extra=notebook"),
        env={"UV_PROJECT_ENVIRONMENT": home},
    )
    site = home / f"lib/python{version}/site-packages"
    (site / "grail_pro.pth").write_text("".join(f"{checkout / name}\n" for name in PACKAGES))
    installed = importlib.metadata.distribution("grail-pro")
    metadata = site / f"grail_pro-{installed.version}.dist-info"
    metadata.mkdir()
    (metadata / "METADATA").write_text(f"Name: grail-pro\nVersion: {installed.version}\n")
    (metadata / "entry_points.txt").write_text(installed.read_text("entry_points.txt"))
    return home / "bin/python"


@pytest.mark.parametrize("version", ["3.13", "3.14", "3.15"])
def test_the_compiler_passes_its_tests(version, tmp_path, capsys):
    copy_checkout(tmp_path)
    python = create_environment(version, tmp_path)
    arguments = shlex.split(os.environ.get("COMPILER_TESTS", "")) or choose_test_files()
    env = {"PYTHONPATH": "", "PYTHONDONTWRITEBYTECODE": ""}
    output = run(python, "-m", "pytest", "-q", "--tb=short", *arguments, env=env, cwd=tmp_path)
    with capsys.disabled():
        print(f"\n{run(python, '--version').strip()}: {output.splitlines()[-1]}", end="")
