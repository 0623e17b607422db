"""The page's JSON API. A request with a body is a POST, and `;` joins requests."""

import json

from scenarios.page_world import Served

from compat import worlds
from compat.facts import facts_of

REQUESTS = """
network
operators
wallets
wallets/{who}
wallets/nobody
wallets "name": "carol"
apps
apps/{app}
apps/{app}/state
apps/{app}/history
apps/FUND/events
apps/FUND/maps/given
quote?give=A&get={token}&amount={n}
quote?give=B&get=C&amount={odd}
faucet "wallet": "{who}"
pay "wallet": "alice", "to": "bob", "amount": "{n}"
pay "wallet": "alice", "to": "bob", "amount": "{n}", "token": "{token}"
pay "wallet": "alice", "to": "bob", "amount": "{odd}"
swap "wallet": "alice", "give": "B", "amount": "{n}", "pools": ["{pool}"]
swap "wallet": "alice", "give": "A", "amount": "{n}", "pools": ["POOL", "AMM"], "least": "{odd}"
deposit "wallet": "bob", "sats": "1000000";mine "blocks": 6;peg-in "wallet": "bob";peg-out "wallet": "bob", "sats": "{n}"
apps/FUND/ask/missing "arguments": {}
apps/FUND/preview/pledge "wallet": "alice", "arguments": {"amount": "{n}"}
apps/FUND/use/pledge "wallet": "alice", "arguments": {"amount": "{n}"}
apps/FUND/use/pledge "wallet": "alice", "arguments": {"amount": "{odd}"}
apps/FUND/use/withdraw "wallet": "{who}", "arguments": {"pledge": "1"}
apps/AMM/use/sell "wallet": "alice", "arguments": {"token": "B", "paid": "{n}"}
"""


def inputs(random):
    return ({"requests": each} for each in worlds.variants(random, REQUESTS))


def answer(requests):
    facts = {}
    with worlds.market("chain") as net, Served(net) as served:
        for at, request in enumerate(requests.split(";")):
            path, _, body = request.partition(" ")
            sent = json.loads(f"{{{body}}}") or None
            reply = served.http.request("POST" if body else "GET", path, json=sent)
            facts[f"status[{at}]"] = str(reply.status_code)
            facts[f"json[{at}]"] = facts_of(reply.json())
    return facts
