#!/bin/sh
# The released version makes and stops a network; the `grail` on PATH opens it in another folder, uses and upgrades it.
#     open.sh RELEASED_BIN      the folder with `grail` and `python` of an install of 6447395a
# TMPDIR has to be short, since sockets lie below it.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
old=$(cd "$1" && pwd)
python=$(dirname "$(command -v grail)")/python
top=$(mktemp -d)
export XDG_STATE_HOME="$top/a" PYTHONDONTWRITEBYTECODE=1
mkdir -m 700 "$top/a"

end() {
    code=$?
    trap - EXIT
    grail devnet down --name keep >/dev/null || code=1
    cd / && chmod -R u+w "$top" && rm -rf "$top"
    [ "$code" = 0 ] && echo "released network: ok" && exit 0
    echo "released network: FAILED"
    exit 1
}
trap end EXIT
trap 'exit 1' INT TERM

cd "$top"
"$old/grail" devnet up --name keep --operators 4 --quorum 3 >/dev/null
"$old/python" "$here/look.py" fill
"$old/grail" devnet stop --name keep >/dev/null
mv "$top/a" "$top/b"
XDG_STATE_HOME="$top/b"

grail devnet start --name keep >/dev/null
"$python" "$here/look.py" figures
"$python" "$here/look.py" old
grail devnet upgrade --name keep >/dev/null
"$python" "$here/look.py" new
