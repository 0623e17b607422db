"""The gallery's apps, as in `from grail.examples.apps.uniswap_v3 import PoolV3`.

A wheel has a copy of the gallery in this folder. In a checkout, the import uses `examples/apps`.
"""

from pathlib import Path

_FOLDER = Path(__file__).resolve().parent

if not (_FOLDER / "apps").is_dir():
    __path__.append(str(_FOLDER.parents[2] / "examples"))
