"""Networks with tokens, exchanges and apps, which go back to their start for each input."""

import importlib.util
import json
import os
import sys
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import grail

RELEASES = json.loads(os.environ["RELEASES"])
"""The folder of each release, the newest first."""


@cache
def released(release, module):
    """Import a module of a release's `tests/support` that makes only public calls."""
    name = f"{module}_{release}"
    [file] = Path(RELEASES[release], "tests/support").rglob(f"{module}.py")
    spec = importlib.util.spec_from_file_location(name, file)
    sys.modules[name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules[name])
    return sys.modules[name]


def network(kind):
    if kind == "simulation":
        return grail.simulate()
    return grail.local(1, 1, proofs=False, automine=True)


@cache
def _market(kind):
    from scenarios.page_world import Amm, Fund

    net = network(kind)
    alice, _ = net.wallet("alice"), net.wallet("bob")
    a, b, c = (alice.issue(10**12, name).token for name in "ABC")
    alice.deploy(grail.Pool(asset_a=a, asset_b=b, fee=30), a=10**9, b=2 * 10**9, name="POOL")
    alice.deploy(Amm(token0=b, token1=c), amount0=10**9, amount1=10**9, name="AMM")
    alice.use(alice.deploy(Fund(money=a, goal=10**6), name="FUND").pledge(700))
    for amount in (1_000, 50_000, 7_000_000):
        alice.swap(net.app("POOL"), a, amount)
    return net


@contextmanager
def market(kind):
    """Alice has A, B and C. POOL trades A and B, AMM trades B and C, and FUND collects A."""
    with (net := _market(kind)).undo():
        yield net


def filled(random, template):
    """Replace `{n}` by an amount, `{pool}` by an exchange of B, and so on."""
    choices = {"pool": ("POOL", "AMM"), "app": ("POOL", "AMM", "FUND"), "token": "ABC"}
    choices |= {"who": ("alice", "bob"), "n": [int(10 ** random.uniform(3.5, 5.9))]}
    choices |= {"odd": (0, 1, -1, 10**13, 2**64)}
    for name, values in choices.items():
        template = template.replace(f"{{{name}}}", str(random.choice(values)))
    return template


def variants(random, templates, count=3):
    """Up to `count` different fillings of each line."""
    lines = templates.strip().splitlines()
    return dict.fromkeys(filled(random, line) for line in lines for _ in range(count))
