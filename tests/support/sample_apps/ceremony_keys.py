"""A small app with keys from a ceremony, and networks that refuse the keys of a single party."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from generators import ptau_file

import grail
from grail import SATS, U64, action
from grail.apps.shipped import compile_shipped_apps
from grail.contract.circuits.ceremony import folder
from grail.payments.apps import Apps
from grail.protocol.charms.bundle import Setup
from grail.zk import phase2
from grail_devnet.local import network
from grail_devnet.local.connection import LocalConnection


class Till(grail.PooledApp):
    """Takes sats, and gives none back."""

    @action
    def put(self, tx, sats: U64):
        tx.require(sats >= 1_000, "too little")
        tx.pay_in(SATS, sats)


def held(apps, into: Path, *names: str) -> Path:
    """The folder of a ceremony for these compiled apps. Its records stay in `into`."""
    power = max(
        phase2.compute_min_ptau_power(each.r1cs) for app in apps for each in app.circuits.values()
    )
    (into / "quick.ptau").write_bytes(ptau_file.quick(power))
    with patch.dict("os.environ", XDG_STATE_HOME=str(into / "state")):
        folder.create_ceremony(into / "keys", into / "quick.ptau", apps)
        for name in names:
            folder.contribute(into / "keys", apps, name)
    return into / "keys"


class _Strict(network.LocalNetwork):
    def __setattr__(self, name, value):
        if name == "configuration":
            value = replace(value, single_party=False)
        super().__setattr__(name, value)


def strict(apps: Apps | None = None, operators: int = 1, quorum: int = 1) -> LocalConnection:
    """A network in this process with `single_party` false.

    By default its token and pool have the seed's keys. So has zkBTC, but without the mark, or else
    the operators would sign nothing.
    """
    if apps is None:
        zkbtc = (apps := compile_shipped_apps(simulated=True)).zkbtc
        unmarked = replace(zkbtc.bundle, setup=Setup(bytes(32), (), single_party=False))
        apps = replace(apps, zkbtc=replace(zkbtc, bundle=unmarked))
    with patch.object(network, "compile_shipped_apps", lambda **_: apps):
        return LocalConnection(_Strict(operators, quorum), "full", 10_000_000)
