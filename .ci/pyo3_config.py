"""Writes the file for PYO3_CONFIG_FILE with which a Rust program embeds this Python.

PyO3's own guess fails with conda's Python, which names a static library and has only a shared one.
The script prints the file's path.
"""

import sys
import sysconfig
from pathlib import Path

PATH = Path(sys.prefix, "pyo3-config.txt")

SETTINGS = f"""\
implementation=CPython
version={sysconfig.get_python_version()}
shared=true
lib_name=python{sysconfig.get_config_var("LDVERSION")}
lib_dir={sysconfig.get_config_var("LIBDIR")}
"""

if __name__ == "__main__":
    if not PATH.exists() or PATH.read_text() != SETTINGS:  # a newer file makes cargo compile again
        PATH.write_text(SETTINGS)
    sys.stdout.write(str(PATH))
