"""A host's start and memory with 30 and with 3,000 stored apps: `python benchmarks/stored_apps.py`.

Each start is a new process, which builds the host and its HTTP application, and then serves every
description once. Each app has the pool's bundle, and a description of 300 kB.
"""

from __future__ import annotations

import hashlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path

import grail
from grail.contract.compiled import compression
from grail_host.storage.app_store import AppStore

HOST = """
import re, sys, time
from pathlib import Path
from grail_host.process import HostProcess
from grail_host.runtime.settings import read_settings

host = HostProcess(read_settings(Path(sys.argv[1])))
host.application()
seconds, apps = time.process_time(), host.files.apps
served = sum(
    bool(apps.load_bundle(vk) and apps.read_part(vk, "description")) for vk in apps.bundles
)
print(seconds, re.search(r"VmHWM:\\s*(\\d+)", Path("/proc/self/status").read_text())[1], served)
"""

COUNTS, RUNS = (30, 3_000), 5


def prepare(folder: Path, count: int) -> Path:
    """Store so many apps, and return the file of their host's settings."""
    store = AppStore(folder / "apps")
    with grail.local(1, 1, proofs=False) as net:
        pool = net.session.apps.pool
        (folder / "configuration.json").write_text(net.session.configuration.to_json())
    for _ in range(count):
        bundle = replace(pool, about=hashlib.sha256(about := os.urandom(300_000)).digest())
        store.try_put_bundles([bundle.serialize()])
        store.put_description(bundle.vk, compression.pack(about))
    settings = {
        "socket": str(folder / "enclave.sock"),
        "port": 1,  # the host neither listens nor connects
        "token": os.urandom(16).hex(),
        "node": {"url": "http://node.invalid", "cookie": str(folder / "cookie")},
        "configuration": str(folder / "configuration.json"),
        "apps": str(folder / "apps"),
    }
    (folder / "host.json").write_text(json.dumps(settings))
    return folder / "host.json"


def main() -> None:
    """Print the medians of alternating runs, and their ratios."""
    runs: dict[int, list[list[float]]] = {count: [] for count in COUNTS}
    with tempfile.TemporaryDirectory() as root:
        files = {count: prepare(Path(root) / str(count), count) for count in COUNTS}
        for count in COUNTS * RUNS:
            output = subprocess.check_output([sys.executable, "-c", HOST, files[count]])
            runs[count].append([*map(float, output.split())])
    few, many = ([*map(statistics.median, zip(*each, strict=True))] for each in runs.values())
    for seconds, kilobytes, served in (few, many):
        print(f"{served:,.0f} apps: start {seconds:.2f} CPU s, peak {kilobytes / 1_024:.1f} MiB")
    print(f"ratios: start {many[0] / few[0]:.2f}, memory {many[1] / few[1]:.2f}")


if __name__ == "__main__":
    main()
