"""Builds the image file that AWS Nitro boots: `python -m grail_devnet.image.nitro OUT`.

The same source gives the same bytes, in any folder and on any date. The build has two steps:

1. Fetch Debian's, Python's and Rust's packages. Lock files contain the hashes of all packages.
2. Build the file in a bubblewrap sandbox without a network. Every folder has a fixed name there.
   The only programs of this machine in the sandbox are those of the Rust toolchain.
"""

from __future__ import annotations

import argparse
import hashlib
import json
import shutil
import stat
import sys
from pathlib import Path

from grail.errors import GrailError, InvalidInput
from grail.protocol.attestation.eif import registers, sections
from grail.storage.private_files import cache_root, ensure_private_folder
from grail_devnet.bitcoin_core.bitcoind_binary import alone, terminal_progress
from grail_devnet.image import debian, kernel, launch
from grail_devnet.image.build_sandbox import BuildSandbox
from grail_devnet.image.commands import run_command
from grail_devnet.image.cpio import CpioNode, build_cpio_archive, make_file_node, read_file_nodes
from grail_devnet.image.debian import Progress
from grail_devnet.image.eif_writer import encode_eif
from grail_devnet.image.measure import APP_PREFIX
from grail_devnet.image.rust_toolchain import RustToolchain
from grail_devnet.image.snapshot import DEBIAN_SNAPSHOTS, SnapshotService

ROOT = Path(__file__).resolve().parents[3]
"""The checkout of the project. The build needs a checkout, because an installed package has neither
the lock files nor the Rust crate's source."""

COMMAND_LINE = "reboot=k panic=30 console=ttyS0 random.trust_cpu=on"
"""The kernel options that AWS's tools use, without options for drivers that this kernel lacks."""

PYTHON = "3.13"
"""The Python version of Debian 13."""

CARGO_ENV = {
    "CARGO_HOME": "/tmp/cargo",  # noqa: S108 -- the sandbox has its own /tmp
    "CARGO_INCREMENTAL": "0",
    "CARGO_TARGET_DIR": "/target",
    "PATH": "/rust/bin:/usr/bin:/bin",
    "PYO3_BUILD_EXTENSION_MODULE": "1",
    "PYO3_NO_PYTHON": "1",
    "RUSTFLAGS": "-Cstrip=symbols",
}

SETUP_HINT = "make setup"

FOLDER = stat.S_IFDIR
LINK = stat.S_IFLNK
DEVICE = stat.S_IFCHR


def build_eif(
    root: Path,
    work_dir: Path,
    progress: Progress,
    rust: RustToolchain,
    snapshots: SnapshotService | None,
) -> bytes:
    """Build the image file from the checkout at `root`, and return its bytes.

    `work_dir` keeps files that the next build can use again. Debian's packages come from apt, else
    from `snapshots`. Raises `Unavailable` if this machine lacks something. The error's hint then
    says what to do.
    """
    tools, linux = prepare_tools_and_kernel(root / "enclave/image", progress, snapshots)
    with alone(work_dir / "lock", "an image", progress):
        library = _build_native_crate(BuildSandbox(tools), rust, root, work_dir, progress)
        progress("the enclave's files")
        image = _collect_enclave_files(BuildSandbox(tools), root, work_dir, library)
        ramdisks = build_ramdisks(image, (root / "enclave/image/init").read_bytes())
    return encode_eif((linux / "bzImage").read_bytes(), COMMAND_LINE, ramdisks, "grail-enclave")


def prepare_tools_and_kernel(
    recipe: Path, progress: Progress, snapshots: SnapshotService | None
) -> tuple[Path, Path]:
    """Return the folder of Debian's build tools, and the folder of the kernel.

    All checkouts on this machine share these folders. Raises `Unavailable`.
    """
    cache = ensure_private_folder(cache_root() / "eif")
    with alone(cache / "lock", "a kernel", progress):
        packages = debian.parse_lock_file((recipe / "packages.lock").read_text())
        tools = debian.unpack_packages(packages, cache, progress, snapshots)
        return tools, kernel.build_kernel(tools, recipe, cache, progress, snapshots)


def _build_native_crate(
    sandbox: BuildSandbox, rust: RustToolchain, root: Path, work_dir: Path, progress: Progress
) -> bytes:
    """Build the Rust crate from vendored sources. Returns the shared library."""
    vendor = work_dir / "vendor"
    target = work_dir / "target"
    lock = (root / "sdk/native/Cargo.lock").read_bytes()
    stamp = vendor / hashlib.sha256(lock).hexdigest()
    if not stamp.exists():
        shutil.rmtree(vendor, ignore_errors=True)
        manifest = str(root / "sdk/native/Cargo.toml")
        command = ["cargo", "vendor", "--locked", "--versioned-dirs", "--manifest-path", manifest]
        run_command([*command, str(vendor)], "fetching the crates", SETUP_HINT)
        stamp.touch()
    target.mkdir(exist_ok=True)
    command = ["cargo", "build", "--release", "--lib", "--locked", "--offline"]
    command += ["--no-default-features"]  # an enclave makes no proofs
    command += ["--config", 'source.crates-io.replace-with="vendored"']
    command += ["--config", 'source.vendored.directory="/vendor"']
    sandbox.run(
        [*command, "--manifest-path", "/crate/Cargo.toml"],
        "building the crate",
        environment=CARGO_ENV,
        readable={root / "sdk/native": "/crate", vendor: "/vendor", rust.sysroot: "/rust"},
        writable={target: "/target"},
        hidden=rust.list_hidden_folders("/rust"),
        on_output=lambda line: progress(
            f"building the crate (up to ten minutes): {line.strip()[:60]}"
        ),
    )
    return (target / "release/lib_native.so").read_bytes()


def _collect_enclave_files(
    sandbox: BuildSandbox, root: Path, work_dir: Path, library: bytes
) -> Path:
    """Return a folder with the enclave's files, in the same form as a devnet's image."""
    site = work_dir / "site"
    source = work_dir / "source"
    out = work_dir / "files"
    shutil.rmtree(site, ignore_errors=True)
    shutil.rmtree(source, ignore_errors=True)
    if out.exists():
        launch.remove_folder(out)
    out.mkdir()
    uv = str(root / ".tools/bin/uv")
    export_flags = ["--frozen", "--no-default-groups", "--no-emit-project", "--quiet"]
    export_command = [uv, "export", "--project", str(root), *export_flags]
    requirements = work_dir / "requirements.txt"
    requirements.write_text(run_command(export_command, "reading uv.lock", SETUP_HINT))
    wheel_flags = ["--require-hashes", "--no-deps", "--only-binary", ":all:", "--target", str(site)]
    platform_flags = ["--python-version", PYTHON, "--python-platform", "x86_64-manylinux_2_28"]
    command = [
        uv,
        "pip",
        "install",
        "--quiet",
        *wheel_flags,
        *platform_flags,
        "-r",
        str(requirements),
    ]
    run_command(command, "fetching Python's packages", SETUP_HINT)
    for name in ("sdk/grail", "enclave/grail_enclave", "devnet/grail_devnet"):
        ignore = shutil.ignore_patterns("*.so", "__pycache__")
        shutil.copytree(root / name, source / Path(name).name, ignore=ignore)
    (source / "grail/_native.abi3.so").write_bytes(library)
    python = [f"/usr/bin/python{PYTHON}", "-I", "-S", "-B", "-c", launch.BUILD]
    sandbox.run(
        [*python, "/source", "/site-packages", "/out/image"],
        "collecting the enclave's files",
        environment={"LC_ALL": "C", "PATH": "/usr/bin"},
        readable={source: "/source", site: "/site-packages"},
        writable={out: "/out"},
    )
    return out / "image"


def build_ramdisks(image: Path, init: bytes) -> tuple[bytes, bytes]:
    """Return two ramdisks: the files that boot, with `/init`, and the application.

    The hashes PCR1 and PCR2 then cover the same files as in a devnet's image.
    """
    files = read_file_nodes(image)
    boot_files = {path: node for path, node in files.items() if not path.startswith(APP_PREFIX)}
    application = {path: node for path, node in files.items() if path not in boot_files}
    system_nodes = {
        "init": make_file_node(init, 0o555),
        "lib64": CpioNode(LINK | 0o777, b"lib"),
        "dev": CpioNode(FOLDER | 0o755),
        "dev/console": CpioNode(DEVICE | 0o600, device=(5, 1)),
    }
    return build_cpio_archive({**boot_files, **system_nodes}), build_cpio_archive(application)


def compute_measurements(eif: bytes) -> dict[str, dict[str, str]]:
    """Return PCR0, PCR1 and PCR2 in the format of `nitro-cli describe-eif`."""
    pcrs = {f"PCR{index}": pcr.hex() for index, pcr in enumerate(registers(sections(eif)))}
    return {"Measurements": {"HashAlgorithm": "Sha384 { ... }", **pcrs}}


def main() -> int:
    """Write the image file, and a JSON file with its measurements and the Rust version."""
    parser = argparse.ArgumentParser(prog="make eif", description="the image that Nitro boots")
    parser.add_argument("out", type=Path)
    parser.add_argument(
        "--work",
        type=Path,
        default=ROOT / "build" / "eif",
        help="the folder for intermediate files",
    )
    parser.add_argument(
        "--apt-only",
        action="store_true",
        help="fail if apt cannot find a locked package, and do not ask Debian's snapshot service",
    )
    options = parser.parse_args()
    try:
        if not (ROOT / "enclave/image/packages.lock").exists():
            raise InvalidInput(
                "the image can be built only in a clone of the project, by `make eif`"
            )
        options.work.mkdir(parents=True, exist_ok=True)
        rust = RustToolchain.from_path()
        sys.stderr.write(f"building with {rust.version}\n{rust.format_warning()}")
        snapshots = None if options.apt_only else DEBIAN_SNAPSHOTS
        eif = build_eif(ROOT, options.work, terminal_progress(), rust, snapshots)
    except GrailError as exc:
        sys.stderr.write(f"\neif: {exc}\n{exc.hint and f'    {exc.hint}'}\n")
        return 1
    options.out.parent.mkdir(parents=True, exist_ok=True)
    partial_file = options.out.with_suffix(".part")
    partial_file.write_bytes(eif)
    partial_file.replace(options.out)
    measurements_json = (
        json.dumps({**compute_measurements(eif), "Rust": rust.version}, indent=2) + "\n"
    )
    options.out.with_suffix(".json").write_text(measurements_json)
    sys.stdout.write(f"{options.out}: {len(eif):,} bytes\n{measurements_json}")
    sys.stderr.write(rust.format_warning())  # the first warning was many minutes ago
    return 0


if __name__ == "__main__":
    sys.exit(main())
