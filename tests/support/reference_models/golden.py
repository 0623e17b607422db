"""Reads the protocol's vectors into the types that the code under test takes.

Their network is of the first format, whose operators had no key together: its spells are judged as
any, and its guarded outputs move no more.
"""

from __future__ import annotations

import json
from functools import cache
from typing import Any

import pytest
from _pytest.mark import ParameterSet
from harness.vectors import OWN_VECTORS

from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import REGTEST, Network
from grail.bitcoin.tx import Tx
from grail.codec import decode
from grail.crypto.schnorr import NUMS
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.roster_record import Epoch, Record
from grail.protocol.charms.rules import Prevout
from grail.types import OutPoint


@cache
def load(name: str) -> Any:
    """One file of the vectors."""
    return json.loads((OWN_VECTORS / "protocol" / name).read_text())


def entries(name: str, key: str) -> list[dict[str, Any]]:
    """The entries of one list."""
    return load(name)[key]


def cases(name: str, key: str, label: str, kind: str | None = None) -> list[ParameterSet]:
    """The entries of one list as parameters."""
    found = [entry for entry in entries(name, key) if kind is None or entry["kind"] == kind]
    return [pytest.param(entry, id=str(entry[label]).replace(" ", "_")) for entry in found]


def network() -> Network:
    """The vectors' network."""
    return Network(REGTEST, OutPoint.from_text(load("addresses.json")["network"]["grail_outpoint"]))


def contract(name: str) -> Contract:
    """A contract by its name in the vectors."""
    return Contract.parse(bytes.fromhex(load("spells.json")["contracts"][name]))


@cache
def bundles() -> dict[bytes, Bundle]:
    """The four bundles by vk."""
    found = [
        Bundle.parse(bytes.fromhex(entry["cbor"])) for entry in entries("facts.json", "bundles")
    ]
    return {bundle.vk: bundle for bundle in found}


def first_format(name: str, key: str, label: str) -> list[ParameterSet]:
    """As `cases`, without what a group key would guard by other leaves."""
    return [
        case
        for case in cases(name, key, label)
        if case.values[0].get("internal_key", NUMS.hex()) == NUMS.hex()
    ]


def roster(entry: dict[str, Any], epoch: int) -> Roster:
    """A roster of the vectors."""
    keys = entry.get("keys_sorted") or entry["keys_given"]
    return Roster.of(
        epoch,
        map(bytes.fromhex, keys),
        entry["quorum"],
        bytes.fromhex(entry["internal_key"]),
    )


def record(reigns: list[dict[str, Any]]) -> Record:
    """The record that a case gives."""
    known = {entry["epoch"]: entry for entry in load("spells.json")["network"]["record"]}
    return Record(
        contract("zkBTC"),
        tuple(
            Epoch(roster(known[entry["epoch"]], entry["epoch"]), entry["from"]) for entry in reigns
        ),
    )


def prevouts(given: list[dict[str, Any]]) -> tuple[Prevout, ...]:
    """The prevouts of a case with their charms."""
    return tuple(
        Prevout(
            int(entry["sats"]),
            bytes.fromhex(entry["script"]),
            {
                App.from_text(charm["app"]): decode(bytes.fromhex(charm["cbor"]), free_keys=True)
                for charm in entry["charms"]
            },
        )
        for entry in given
    )


def transaction(entry: dict[str, Any]) -> Tx:
    """The unsigned transaction of a case."""
    return Tx.parse(bytes.fromhex(entry["unsigned_tx"]))
