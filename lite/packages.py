"""The site's Python packages: our wheel, Pyodide's lock file, and what was computed in advance."""

from __future__ import annotations

import hashlib
import json
import shutil
import tomllib
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any
from urllib.request import urlopen
from zipfile import ZIP_DEFLATED, ZipFile, ZipInfo

Entries = dict[str, dict[str, Any]]
"""The packages of a lock file of Pyodide, by name."""

LOCK = "pyodide-lock.json"
PLATFORM = "pyemscripten_2026_0_wasm32"
STANDARD_LIBRARY = "python_stdlib.zip"

OURS = ("sdk/grail", "enclave/grail_enclave", "enclave/grail_host", "devnet/grail_devnet")

KERNEL = ["micropip", "piplite", "ipykernel", "comm", "pyodide-kernel", "jedi", "ipython"]
"""What JupyterLite's kernel needs. Pyodide loads it faster than the kernel's own installer."""

DEPENDS = {
    "grail-pro": "anyio bytecode cbor2 cloudpickle httpx mnemonic msgspec sniffio wcwidth",
    "anyio": "idna typing-extensions",
    "ipython": "decorator ipython-pygments-lexers matplotlib-inline prompt-toolkit pygments "
    "stack-data traitlets",
    "jedi": "parso",
    "joblib": "cloudpickle",
    "prompt-toolkit": "wcwidth",
    "python-dateutil": "tzdata",
    "stack-data": "asttokens executing pure-eval",
}
"""What Pyodide loads with a package. It is less than pip installs: a browser runs no server."""

EXTRAS = ("pandas", "matplotlib")
"""Packages that only Pyodide's own distribution has."""


def own_wheel(root: Path, native: Path, folder: Path) -> Path:
    """Pack Grail Pro with the crate for WebAssembly."""
    version = tomllib.loads((root / "pyproject.toml").read_text())["project"]["version"]
    tag, info = f"cp313-abi3-{PLATFORM}", f"grail_pro-{version}.dist-info"
    files = {
        path.relative_to((root / package).parent).as_posix(): path.read_bytes()
        for package in OURS
        for path in sorted((root / package).rglob("*"))
        if path.is_file() and path.suffix not in (".so", ".pyc")
    }
    files["grail/_native.abi3.so"] = native.read_bytes()
    about = {
        "METADATA": f"Metadata-Version: 2.1\nName: grail-pro\nVersion: {version}\n",
        "WHEEL": f"Wheel-Version: 1.0\nRoot-Is-Purelib: false\nTag: {tag}\n",
        "RECORD": "",
    }
    files |= {f"{info}/{name}": text.encode() for name, text in about.items()}
    files |= {f"{info}/licenses/{each.name}": each.read_bytes() for each in root.glob("LICENSE-*")}
    path = folder / f"grail_pro-{version}-{tag}.whl"
    path.unlink(missing_ok=True)
    _append(path, files)
    return path


def fetch_extras(entries: Entries, distribution: str, folder: Path) -> Entries:
    """Copy pandas, matplotlib and their dependencies from a URL or a folder.

    Raises `OSError` for a missing file, and `ValueError` for one with another hash than its entry.
    """
    base = distribution if "://" in distribution else Path(distribution).resolve().as_uri()
    found, wanted = Entries(), list(EXTRAS)
    while wanted:
        name = _normalized(wanted.pop())
        if name in found:
            continue
        entry = found[name] = entries[name]
        wanted += entry["depends"]
        with urlopen(f"{base.rstrip('/')}/{entry['file_name']}", timeout=120) as answer:  # noqa: S310
            raw = answer.read()
        if (got := hashlib.sha256(raw).hexdigest()) != entry["sha256"]:
            raise ValueError(f"{entry['file_name']}: SHA-256 {got}, expected {entry['sha256']}")
        (folder / entry["file_name"]).write_bytes(raw)
    return found


def publish(wheels: Iterable[Path], info: object, extras: Entries, folder: Path) -> None:
    """Copy the wheels into the folder, and write its lock file. An extra replaces a wheel."""
    entries = dict(extras)
    for path in wheels:
        name, version = path.name.split("-")[:2]
        name = _normalized(name)
        if name in extras:
            continue
        with ZipFile(shutil.copy(path, folder)) as wheel:
            tops = {each.split("/")[0].removesuffix(".py") for each in wheel.namelist()}
        entries[name] = {
            "name": name,
            "version": version,
            "file_name": path.name,
            "install_dir": "site",
            "package_type": "package",
            "sha256": hashlib.sha256(path.read_bytes()).hexdigest(),
            "imports": sorted(filter(str.isidentifier, tops)),
            "depends": DEPENDS.get(name, "").split(),
        }
    (folder / LOCK).write_text(json.dumps({"info": info, "packages": entries}))


def add_prepared(prepared: Path, folder: Path) -> None:
    """Add the files of prepare.py to their wheels, and to the standard library.

    A changed wheel gets its hash into its name, so no browser takes an older one from its cache.
    """
    with ZipFile(prepared) as archive:
        files = {name: archive.read(name) for name in archive.namelist()}

    def below(place: str, tops: Iterable[str] = ("",)) -> dict[str, bytes]:
        starts = tuple(f"{place}/{top}" for top in tops)
        return {
            n.removeprefix(f"{place}/"): raw for n, raw in files.items() if n.startswith(starts)
        }

    _append(folder / STANDARD_LIBRARY, below("standard"))
    lock = json.loads((folder / LOCK).read_text())
    for entry in lock["packages"].values():
        tops = [start for top in entry["imports"] for start in (f"{top}/", f"__pycache__/{top}.")]
        if more := below("site", tops):
            path = folder / entry["file_name"]
            _append(path, more)
            entry["sha256"] = hashlib.sha256(path.read_bytes()).hexdigest()
            name, version, tags = path.name.split("-", 2)
            entry["file_name"] = f"{name}-{version}-0{entry['sha256'][:12]}-{tags}"
            path.rename(folder / entry["file_name"])
    (folder / LOCK).write_text(json.dumps(lock))


def _append(path: Path, files: Mapping[str, bytes]) -> None:
    with ZipFile(path, "a") as archive:
        for name, raw in sorted(files.items()):
            archive.writestr(ZipInfo(name), raw, ZIP_DEFLATED)  # no date: equal files, equal hash


def _normalized(name: str) -> str:
    return name.replace("_", "-").lower()
