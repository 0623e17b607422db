#!/usr/bin/env bash
# Installs the locked Python tools into build/lite/python, and runs lite/build.py with the arguments.
set -euo pipefail
cd "$(dirname "$0")/.."

venv=build/lite/python
if ! cmp -s lite/tools.txt $venv/tools.txt; then
    python=
    for candidate in python3.14 python3.15 python3.13 python3; do
        if "$candidate" -c 'import sys; sys.exit(sys.version_info < (3, 13))' 2>/dev/null; then python=$candidate; break; fi
    done
    [ -n "$python" ] || { echo "lite: Python 3.13 or newer is missing" >&2; exit 1; }
    echo "lite: installing JupyterLite" >&2
    "$python" -m venv --clear $venv
    $venv/bin/pip install --quiet --disable-pip-version-check --no-compile --require-hashes -r lite/tools.txt
    cp lite/tools.txt $venv
fi
exec $venv/bin/python lite/build.py "$@"
