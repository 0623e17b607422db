"""Does in advance what each student's kernel would do: compiles modules, circuits and keys.

It runs in the site's Pyodide, and writes prepared.zip. Its folder `standard` belongs into the
standard library, and its folder `site` into the wheels.
"""

import marshal
import sys
from importlib import import_module
from importlib.util import MAGIC_NUMBER, cache_from_source, source_hash
from pathlib import Path
from zipfile import ZipFile

import_module("piplite")
import_module("pyodide_kernel")  # as in a notebook, it comes before Grail Pro
sys.stdout, sys.stderr = sys.__stdout__, sys.__stderr__

import grail
from grail import browser, course
from grail.storage.private_files import cache_root

SITE = Path(grail.__file__).parents[1]
UNCHECKED = (1).to_bytes(4, "little")
"""The flags of bytecode that Python does not compare with its source (PEP 552)."""


def first_steps() -> None:
    """Do what the lessons begin with."""
    with grail.local(automine=True) as net:
        alice = net.wallet("alice")
        gold, usd = (alice.issue(10**9, name).token for name in ("GOLD", "USD"))
        pool = alice.create_pool(gold, 10**6, usd, 10**6).pool
        alice.swap(pool, gold, 1_000)._repr_html_()
    with grail.local(proofs=False) as net:
        course.open_bank(net, net.wallet("alice"), net.wallet("bob"))
    grail.simulate().wallet("alice")


def bytecode(source: bytes, file: str) -> bytes:
    """The content of a .pyc file."""
    code = compile(source, file, "exec", dont_inherit=True)
    return MAGIC_NUMBER + UNCHECKED + source_hash(source) + marshal.dumps(code)


first_steps()
with ZipFile("prepared.zip", "w") as archive:
    specs = [getattr(module, "__spec__", None) for module in list(sys.modules.values())]
    for file, loader in {spec.origin: spec.loader for spec in specs if spec}.items():
        if not (file and file.endswith(".py")):
            continue
        if Path(file).is_relative_to(SITE):
            name = f"site/{Path(cache_from_source(file)).relative_to(SITE)}"
        else:
            name = f"standard/{file.partition('.zip/')[2]}c"
        archive.writestr(name, bytecode(loader.get_data(file), file))
    for path in sorted(cache_root().rglob("*")):
        if path.is_file():
            place = browser.PREBUILT_CACHE.relative_to(SITE) / path.relative_to(cache_root())
            archive.write(path, f"site/{place}")
