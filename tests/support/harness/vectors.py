"""Where test vectors are stored. tests/vectors/README.md gives their sources."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]

OWN_VECTORS = ROOT / "tests" / "vectors"
"""Made for this project, and part of every clone."""

EXTERNAL_VECTORS = ROOT.parent / "shared" / "vectors"
"""A clone may lack this folder. Tests get it from the fixture `vectors`, which then skips them."""

NO_EXTERNAL_VECTORS = "the external vectors are not installed: see tests/vectors/README.md"
