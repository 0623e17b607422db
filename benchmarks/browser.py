"""The first steps and a swap's proof in Pyodide, beside the native build on one thread.

    make lite && python benchmarks/browser.py

Each runs this file's `measure` in a new process, and reports CPU seconds. Pyodide runs in Node.js,
which has Chromium's engine and, unlike a page, a clock for CPU time. It runs twice: as the site has
it, and without the bytecode, circuits and keys that the site's build has prepared.
"""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import statistics
import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import ZIP_DEFLATED, ZipFile

SWAPS = 9

IN_NODE = """
const [source, folder] = process.argv.slice(1);
const { loadPyodide } = await import(`${folder}/pyodide.mjs`);
const python = await loadPyodide({ packageBaseUrl: `${folder}/` });
await python.loadPackage(["ipython", "jedi"], { messageCallback() {} });
python.runPython("import IPython");
const cpu = () => (process.cpuUsage().user + process.cpuUsage().system) / 1e6;
const begun = cpu();
await python.loadPackage("grail-pro", { messageCallback() {} });
const globals = python.toPy({ __name__: "benchmark" });
python.runPython(source, { globals });
globals.get("measure")(cpu, begun);
"""


def measure(cpu=time.process_time, begun=0.0) -> None:  # noqa: ANN001
    """Print the seconds from `import grail` to the first swap, and those of a later proof."""
    import grail
    from grail.draft.assembled import Assembled

    with grail.local(automine=True) as net:
        alice = net.wallet("alice")
        gold, usd = (alice.issue(10**9, name).token for name in ("GOLD", "USD"))
        pool = alice.create_pool(gold, 10**6, usd, 2 * 10**6).pool
        alice.swap(pool, gold, 1_000)
        start, proofs, prove = cpu() - begun, [], Assembled.prove

        def timed(*given: object, **named: object) -> object:
            before = cpu()
            proven = prove(*given, **named)
            proofs.append(cpu() - before)
            return proven

        Assembled.prove = timed
        for _ in range(SWAPS):
            alice.swap(pool, gold, 1_000)
    print(json.dumps({"to the first swap": start, "a swap's proof": statistics.median(proofs)}))


def unprepared(site: Path, folder: Path) -> Path:
    """Copy the site's Pyodide, without what lite/prepare.py has added."""
    shutil.copytree(site, folder, dirs_exist_ok=True)
    for path in [*site.glob("*.whl"), *site.glob("*.zip")]:
        with ZipFile(path) as whole, ZipFile(folder / path.name, "w", ZIP_DEFLATED) as less:
            for name in whole.namelist():
                if not name.endswith(".pyc") and not name.startswith("grail/prepared/"):
                    less.writestr(name, whole.read(name))
    lock = json.loads((site / "pyodide-lock.json").read_text())
    for entry in lock["packages"].values():
        entry["sha256"] = hashlib.sha256((folder / entry["file_name"]).read_bytes()).hexdigest()
    (folder / "pyodide-lock.json").write_text(json.dumps(lock))
    return folder


def main() -> None:
    """Run all three, and print the ratios. The native build runs first to fill its cache."""
    here = Path(__file__).resolve()
    build = here.parents[1] / "build" / "lite"
    site = build / "site/jupyter/static/pyodide"
    native = [sys.executable, "-c", f"import runpy; runpy.run_path({str(here)!r})['measure']()"]
    node = [build / "tools/bin/node", "--input-type=module", "-e", IN_NODE, here.read_text()]

    def run(*command: str | Path) -> dict[str, float]:
        one_thread = os.environ | {"RAYON_NUM_THREADS": "1"}
        return json.loads(subprocess.check_output(command, env=one_thread))

    run(*native)
    with TemporaryDirectory() as folder:
        peers = {"native": run(*native), "unprepared": run(*node, unprepared(site, Path(folder)))}
    for what, seconds in run(*node, site).items():
        print(f"{what}: {seconds:.3f} s")
        for name, peer in peers.items():
            print(f"  {name}: {peer[what]:.3f} s, ratio {seconds / peer[what]:.2f}")


if __name__ == "__main__":
    main()
