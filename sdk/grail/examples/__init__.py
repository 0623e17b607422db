"""The gallery's apps, as in `from grail.examples.apps.uniswap_v3 import PoolV3`.

A wheel has a copy of the gallery in this folder. In a checkout, the import uses `examples/apps`.
"""

import sys
from importlib.machinery import ModuleSpec
from importlib.util import module_from_spec
from pathlib import Path

_FOLDER = Path(__file__).resolve().parent

if not (_FOLDER / "apps").is_dir():
    # Extending `__path__` instead would also expose the checkout's other examples.
    _spec = ModuleSpec(f"{__name__}.apps", None, is_package=True)
    _spec.submodule_search_locations = [str(_FOLDER.parents[2] / "examples" / "apps")]
    apps = sys.modules[_spec.name] = module_from_spec(_spec)
