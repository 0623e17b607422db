"""Runs the tutorial's code and its test under pytest, with the installed package."""

import re
import subprocess
import sys
import tempfile
from pathlib import Path

page = (Path(__file__).resolve().parents[1] / "docs/tutorials/first-app.md").read_text("utf-8")
code = "\n\n".join(re.findall(r"```python\n(.*?)```", page, re.DOTALL))
with tempfile.TemporaryDirectory() as folder:
    Path(folder, "test_exchange.py").write_text(code, "utf-8")
    subprocess.run([sys.executable, "-m", "pytest"], cwd=folder, check=True)
