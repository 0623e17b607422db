"""What links are made of: X25519, ChaCha20-Poly1305 and Noise's HKDF as the crate has them locked.

The extension gives them to nobody, so they are asked through the crate's example `links`.
"""

from __future__ import annotations

import atexit
import os
import subprocess
import sys
from functools import cache
from pathlib import Path
from runpy import run_path

CRATE = Path(__file__).resolve().parents[2] / "sdk" / "native"


@cache
def _running() -> subprocess.Popen[str]:
    """The example's process, which answers all questions. It ends when its input is closed."""
    # the interpreter that the Makefile names: with another one cargo would build all anew each time
    environment = os.environ | {"PYO3_PYTHON": str(Path(sys.prefix) / "bin" / "python")}
    command = ["cargo", "build", "--release", "--locked", "--quiet", "--example", "links"]
    command += ["--features", ",".join(run_path(str(CRATE / "features.py"))["features"]())]
    subprocess.run(command, cwd=CRATE, env=environment, check=True)
    program = CRATE / "target" / "release" / "examples" / "links"
    process = subprocess.Popen(
        [program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1
    )
    atexit.register(process.communicate)
    return process


def ask(question: str, *values: str) -> str:
    """The answer to a question of the example, all in hex."""
    process = _running()
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(" ".join([question, *values]) + "\n")
    answer = process.stdout.readline()
    assert answer, f"no answer to {question}"
    return answer.strip()
