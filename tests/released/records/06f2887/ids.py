"""Records or checks the vks of apps.py.

    python ids.py write > ids.json
    python ids.py check                ends with `released ids: ok`; else exit code 1
"""

import json
import sys
from pathlib import Path

import apps
import grail

with grail.local(1, 1, proofs=False, automine=True) as net:
    alice = net.wallet("alice")
    usd = alice.issue(10**12, "USD").token
    values = {"Savings": {"usd": usd, "cap": 5}, "Ballot": {}}
    deployed = {name: alice.deploy(getattr(apps, name), **each) for name, each in values.items()}
    now = {f"apps:{name}": app.contract.vk.hex() for name, app in deployed.items()}

if sys.argv[1] == "write":
    print(json.dumps(now, indent=1))
else:
    was = json.loads(Path(__file__).with_name("ids.json").read_text())
    other = [f"{name} has another vk" for name in was if now[name] != was[name]]
    print("\n".join(other) or "released ids: ok")
    sys.exit(bool(other))
