"""Runs the README's example as a script, with the installed package."""

import subprocess
import sys
import tempfile
from pathlib import Path

readme = (Path(__file__).resolve().parents[1] / "README.md").read_text("utf-8")
example = readme.split("```python\n")[1].partition("```")[0]
with tempfile.TemporaryDirectory() as folder:
    script = Path(folder, "example.py")
    script.write_text(example, "utf-8")
    subprocess.run([sys.executable, script], check=True)
