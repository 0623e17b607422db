"""What links are made of: X25519, ChaCha20-Poly1305 and Noise's HKDF as the crate has them locked.

The extension gives them to nobody, so they are asked through the program `links`, which
shares the crate's lock file.
"""

from __future__ import annotations

import atexit
import subprocess
from functools import cache
from pathlib import Path

CRATE = Path(__file__).resolve().parents[2] / "sdk" / "native"


@cache
def _running() -> subprocess.Popen[str]:
    """The program's process, which answers all questions. It ends when its input is closed."""
    command = ["cargo", "run", "--release", "--locked", "--quiet", "--package", "links"]
    process = subprocess.Popen(
        command, cwd=CRATE, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1
    )
    atexit.register(process.communicate)
    return process


def ask(question: str, *values: str) -> str:
    """The answer to a question, all in hex."""
    process = _running()
    assert process.stdin is not None
    assert process.stdout is not None
    process.stdin.write(" ".join([question, *values]) + "\n")
    answer = process.stdout.readline()
    assert answer, f"no answer to {question}"
    return answer.strip()
