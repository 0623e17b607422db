"""The first steps and a swap's proof in Pyodide, beside the native build on one thread.

    make lite && python benchmarks/browser.py

Both run this file's `measure` in a new process, and report CPU seconds. Pyodide runs in Node.js,
which has Chromium's engine and, unlike a page, a clock for CPU time.
"""

from __future__ import annotations

import json
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

SWAPS = 9

IN_NODE = """
const [folder, source] = process.argv.slice(1);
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


def main() -> None:
    """Run both, and print their ratio. An argument names another folder with Pyodide."""
    here = Path(__file__).resolve()
    usual = here.parents[1] / "build/lite/site/jupyter/static/pyodide"
    folder = Path(sys.argv[1]).resolve() if sys.argv[1:] else usual
    native = [sys.executable, "-c", f"import runpy; runpy.run_path({str(here)!r})['measure']()"]
    node = ["node", "--input-type=module", "-e", IN_NODE, str(folder), here.read_text()]
    one_thread = os.environ | {"RAYON_NUM_THREADS": "1"}
    ours, theirs = (json.loads(subprocess.check_output(c, env=one_thread)) for c in (node, native))
    for what, seconds in ours.items():
        ratio = seconds / theirs[what]
        print(f"{what}: {seconds:.3f} s, natively {theirs[what]:.3f} s: {ratio:.1f} times")


if __name__ == "__main__":
    main()
