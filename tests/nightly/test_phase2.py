"""Ceremonies for real apps, by the commands and beside snarkjs."""

from __future__ import annotations

from pathlib import Path

import pytest
import reference
from drivers.shell import grail, told
from generators import ptau_file

from grail.zk import phase2
from grail.zk.r1cs import R1cs

FUND = Path(__file__).resolve().parents[2] / "sdk/grail/starter/fund.py"

pytestmark = pytest.mark.nightly


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    with reference.Snarkjs(tmp_path) as started:
        yield started


def test_both_tools_hold_the_ceremony_of_a_network(node):
    ptau = node.path("quick.ptau", ptau_file.quick(14))
    keys = [Path(key["path"]) for key in told("keys", "new", "--ptau", str(ptau), "keys")["keys"]]
    assert {key.parent.name for key in keys} == {"ZkBtc", "Token", "Pool"}
    for number, key in enumerate(keys):
        node.run("first", key.with_suffix(".r1cs"), ptau, f"{number}.zkey")
        assert key.read_bytes() == Path(f"{number}.zkey").read_bytes(), key
    told("keys", "contribute", "keys", "--name", "ann")
    for key in keys:
        node.run("contribute", key, "next.zkey", "ben")
        node.run("beacon", "next.zkey", key, "block", "c0ffee")
    told("keys", "contribute", "keys", "--name", "cat")
    found = told("keys", "verify", "keys")["contributors"]
    assert [each["name"] for each in found] == ["ann", "ben", "block", "cat"]
    for number, key in enumerate(keys):
        assert node.run("follows", f"{number}.zkey", ptau, key)["holds"] is True, key


@pytest.mark.parametrize("power", [15, 16])
def test_above_2_to_the_14_rows_the_circuits_hash_is_still_that_of_snarkjs(node, power):
    """It hashes one point too many, which lies beyond its section if the powers just suffice."""
    circuit = R1cs(4, 1, (({2: 1}, {3: 1}, {1: 1}),) * (1 << 14)).serialize()
    ptau = ptau_file.cut(ptau_file.quick(16), power)
    node.run("first", node.path("large.r1cs", circuit), node.path("quick.ptau", ptau), "0.zkey")
    equal = phase2.PowersOfTau(ptau, 15).create_initial_key(circuit) == Path("0.zkey").read_bytes()
    assert equal


def test_an_app_of_ones_own_is_named_in_each_command(node):
    app = ("--app", f"{FUND}:Fund")
    told("keys", "new", "--ptau", str(node.path("quick.ptau", ptau_file.quick(14))), "keys", *app)
    told("keys", "contribute", "keys", "--name", "ann", *app)
    assert {key["app"] for key in told("keys", "verify", "keys", *app)["keys"]} == {"Fund"}
    assert grail("keys", "verify", "keys").returncode == 2
