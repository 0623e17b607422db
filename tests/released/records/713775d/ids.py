"""Records or checks the vks of apps.py.

    python ids.py write > ids.json
    python ids.py check                ends with `released ids: ok`; else exit code 1
"""

import json
import sys
from pathlib import Path

import grail
from program import begin

with grail.local(1, 1, proofs=False, automine=True) as net:
    begin(net)
    now = {"apps:Booth": net.app("BOOTH").contract.vk.hex()}
    now["built-in pool"] = net.app("POOL").contract.vk.hex()

if sys.argv[1] == "write":
    print(json.dumps(now, indent=1))
else:
    was = json.loads(Path(__file__).with_name("ids.json").read_text())
    other = [name for name in was if now[name] != was[name]]
    print("\n".join(f"{name} has another vk" for name in other) or "released ids: ok")
    sys.exit(bool(other))
