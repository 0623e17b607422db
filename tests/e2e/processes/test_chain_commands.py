"""The commands that control a devnet's chain, on a real node."""

import pytest
from drivers.shell import grail, told

pytestmark = [pytest.mark.devnet, pytest.mark.usefixtures("state")]


def test_mining_a_reorg_and_zkbtc_from_the_faucet():
    assert grail("devnet", "up", "--network", "ci", "--operators", "1").returncode == 0
    try:
        told("address", "--wallet", "alice")
        height = told("devnet", "faucet", "alice", "0.02 BTC", "--zkbtc")["height"]
        assert told("balance", "alice", "--token", "zkBTC")["units"] == 2_000_000

        assert told("devnet", "mine", "--days", "0.125")["height"] == height + 18
        for _ in range(2):
            assert told("devnet", "mine", "--to", str(height + 20))["height"] == height + 20
        for wrong in ("--days 70", "--to 99999", "1 --days 1", "--days nan"):
            assert grail("devnet", "mine", *wrong.split()).returncode == 2

        txid = told("devnet", "faucet", "alice")["txid"]
        assert told("devnet", "mine")["height"] == height + 22
        assert grail("devnet", "reorg", "1", "--drop", txid).returncode == 2
        assert told("devnet", "reorg", "2", "--drop", txid)["height"] == height + 23
        assert [tx["txid"] for tx in told("mempool")["transactions"]] == [txid]
    finally:
        grail("devnet", "down", "--network", "ci")
