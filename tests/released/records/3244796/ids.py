"""Records or checks the vks of apps.py, and the hashes of records, lists and None.

    python ids.py write > ids.json
    python ids.py check                ends with `released ids: ok`; else exit code 1
"""

import json
import sys
from pathlib import Path

import apps
import grail
from program import BID, LISTING

HASHED = {
    "record": [BID[0]],
    "dataclass": [apps.Account(2**100, -7, apps.Option.INSURED)],
    "record with a script": [LISTING],
    "list": [[1, 2]],
    "empty list": [[]],
    "nested lists": [[1, [2, (3,)]], 4],
    "None": [None],
    "list with None": [[1, None]],
    "list of scalars": [[True, -1, "Zürich", bytes(32), apps.Phase.CLOSED, apps.Right.CLOSE]],
    "commitment": [*BID[:2], None, BID[2]],
}

with grail.local(1, 1, proofs=False, automine=True) as net:
    alice = net.wallet("alice")
    priced = {name: alice.issue(10**12, name.upper()).token for name in ("usd", "eth")} | {"oracle": alice}
    values = {
        "Lender": priced | {"cash": 5},
        "Market": priced | {"listing": LISTING, "rights": apps.Right.TRADE},
        "Auction": {},
    }
    deployed = {name: alice.deploy(getattr(apps, name), **each) for name, each in values.items()}
    now = {f"apps:{name}": app.contract.vk.hex() for name, app in deployed.items()}
now |= {f"hash:{name}": f"{int(grail.hash(*parts)):064x}" for name, parts in HASHED.items()}

if sys.argv[1] == "write":
    print(json.dumps(now, indent=1))
else:
    was = json.loads(Path(__file__).with_name("ids.json").read_text())
    other = [name for name in was if now[name] != was[name]]
    # No correction excuses another hash: apps have stored it.
    assert not any(name.startswith("hash:") for name in other), f"these have changed: {other}"
    print("\n".join(f"{name} has another vk" for name in other) or "released ids: ok")
    sys.exit(bool(other))
