"""A user of several apps at once, with real proofs, who stops at each step as kill_client.py does."""

from __future__ import annotations

import json
import sys
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from kill_client import STEPS, Watched, _settle, _tell
from scenarios.markets import Market

from grail.apps.shipped import compile_shipped_apps
from grail.calls.sync_calls import Portal
from grail.connection.connection import Connection
from grail.storage import network_file


@dataclass(frozen=True)
class Wish:
    """A method of `Market`, the wallet that calls it, and its other arguments."""

    kind: str
    wallet: str
    named: dict[str, Any]

    def to_json(self) -> dict[str, Any]:
        return asdict(self)


def serve(folder: Path) -> None:
    """Carry out one wish after the other until the input ends."""
    portal = Portal()
    session = portal.call(Watched.open, network_file.load(folder), compile_shipped_apps())
    with Connection(session, portal, shown=False) as net:
        _tell(ready=net.name)
        for line in sys.stdin:
            asked = json.loads(line)
            STEPS.begin(told=asked.pop("trace"))
            wish = Wish(**asked)
            receipt = getattr(Market(net, None), wish.kind)(net.existing(wish.wallet), **wish.named)
            portal.call(_settle)
            _tell(done=receipt.as_dict())


if __name__ == "__main__":
    serve(Path(sys.argv[1]))
