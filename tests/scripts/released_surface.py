"""Records the names, subcommands, routes and fixtures that a release offers.

    python released_surface.py CLONE tests/released/records/COMMIT/surface.json

Run it once, with the Python of that release. It uses records/e46c316/surface.py, which never
changes, and so looks for pages where 0.3.0 had them.
"""

import importlib.util
import runpy
import sys
import warnings
from pathlib import Path
from types import SimpleNamespace

SURFACE = Path(__file__).resolve().parents[1] / "released/records/e46c316/surface.py"
MANUAL = ("tutorials", "how-to", "reference", "explanation", "internals")


def list_reference_names(clone):
    """Return the names of the API reference as `module:name`, and their modules."""
    lines = (clone / "docs/reference/names.txt").read_text(encoding="utf-8").splitlines()
    pairs = [line.rsplit(".", 1) for line in lines if not line.startswith(" ")]
    assert pairs, "docs/reference/names.txt has no names"
    return {module for module, _ in pairs} | {f"{module}:{name}" for module, name in pairs}


def list_pages(clone):
    pages = list(clone.glob("docs/*.md"))
    for folder in MANUAL:
        in_folder = list(clone.glob(f"docs/{folder}/*.md"))
        assert in_folder, f"docs/{folder} has no pages"
        pages += in_folder
    return pages


def drop_unpromised_members(name, entry, promises):
    """Return a name's entry with only its operators and its promised members."""
    if "members" not in entry:
        return entry
    members = {
        member: parameters
        for member, parameters in entry["members"].items()
        if member.startswith("__") or promises.has_member(name.partition(":")[2], member)
    }
    return entry | {"members": members}


def record(clone):
    spec = importlib.util.spec_from_file_location("surface", SURFACE)
    surface = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(surface)

    def glob(pattern):
        return list_pages(clone) if pattern == "docs/*.md" else clone.glob(pattern)

    offered = dict.fromkeys(list_reference_names(clone), "reference")
    offered |= dict.fromkeys(surface.imported(SimpleNamespace(glob=glob)), "imported")
    offered |= {f"grail:{name}": "exported" for name in surface.find("grail:__all__")}
    promises = runpy.run_path(str(clone / "tests/scripts/promised_names.py"))[
        "Promises"
    ].from_checkout()
    entries = {}
    for name, source in sorted(offered.items()):
        entry = {"offered": source, **surface.described(surface.find(name))}
        entries[name] = drop_unpromised_members(name, entry, promises)
    surface.python = lambda _: entries
    return surface.write(clone)


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    Path(sys.argv[2]).write_text(record(Path(sys.argv[1])) + "\n", encoding="utf-8")
