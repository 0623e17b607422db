"""Records or checks the vks of apps.py, and that of the built-in pool's adapter.

    python ids.py write > ids.json     with 6447395a only
    python ids.py check                ends with `released ids: ok`; else exit code 1
"""

import inspect
import json
import linecache
import sys
from pathlib import Path

import apps
import grail
from grail.apps.exchange.adapter import make_adapter_class
from grail.contract.pipeline.pooled_compiler import describe


def define_router() -> type:
    """Return `Router` with the rule of 0.16.0, under which `tx.swap` may sell less than its amount."""
    source = inspect.getsource(apps).replace("min_out=min_out)", "min_out=min_out, partial=True)")
    file = "partial_swaps.py"
    linecache.cache[file] = len(source), None, source.splitlines(keepends=True), file
    names = {"__name__": "__main__"}
    exec(compile(source, file, "exec"), names)
    return names["Router"]


classes = {
    "apps:Router": apps.Router if sys.argv[1] == "write" else define_router(),
    "apps:Kiosk": apps.Kiosk,
    "apps:Safe": apps.Safe,
    "adapter of the built-in pool": make_adapter_class(grail.Pool),
}
now = {name: describe(app).compiled.vk.hex() for name, app in classes.items()}

if sys.argv[1] == "write":
    print(json.dumps(now, indent=1))
else:
    was = json.loads(Path(__file__).with_name("ids.json").read_text())
    other = [name for name in was if now[name] != was[name]]
    print("\n".join(f"{name} has another vk" for name in other) or "released ids: ok")
    sys.exit(bool(other))
