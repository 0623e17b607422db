"""The figures are those of `testMultipleMintDepositRedeemWithdraw`, in solmate's ERC4626.t.sol."""

from erc4626_vault import DAY, Vault

import grail

STEPS = [
    ("alice", "mint", 2_000, 2_000, 2_000),
    ("bob", "deposit", 4_000, 6_000, 6_000),
    ("carol", "harvest", 3_000, 6_000, 9_000),
    ("alice", "deposit", 2_000, 7_333, 11_000),
    ("bob", "mint", 2_000, 9_333, 14_001),
    ("carol", "harvest", 3_000, 9_333, 17_001),
    ("alice", "redeem", 1_333, 8_000, 14_573),
    ("bob", "withdraw", 2_929, 6_392, 11_644),
    ("alice", "withdraw", 3_643, 4_392, 8_001),
    ("bob", "redeem", 4_392, 0, 0),
]
"""Who does what with which number; then all shares, and all assets."""


def test_each_step_leaves_what_it_leaves_at_solmate(deploy):
    vault = deploy(Vault)
    for who, action, number, shares, assets in STEPS:
        if action == "harvest":
            vault.use(who, action, number)
            vault.wait(DAY)
        else:
            vault.use(who, action, number, who)
        assert (vault.state.shares, vault.holds("asset")) == (shares, assets), (who, action)


def test_an_inflated_share_takes_nothing_from_the_next_depositor(deploy):
    vault = deploy(Vault)
    vault.use("carol", "mint", 1, "carol")
    vault.use("carol", "harvest", 10_000)
    vault.wait(DAY)
    assert vault.use("bob", "deposit", 20_000, "bob") == {"shares": 1, "asset": -10_001}
    assert vault.use("carol", "redeem", 1, "carol") == {"shares": -1, "asset": 10_001}


def test_an_inflated_share_takes_nothing_from_a_small_withdrawal(deploy):
    vault = deploy(Vault)
    vault.use("carol", "mint", 1, "carol")
    vault.use("carol", "harvest", 10_000)
    vault.wait(DAY)
    vault.use("bob", "deposit", 20_000, "bob")
    assert vault.use("bob", "withdraw", 10, "bob") == {"shares": -1, "asset": 10_001}


def test_a_payment_to_a_receiver_who_is_the_sender_is_what_the_sender_gets():
    with grail.local(operators=1, quorum=1, proofs=False) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        usd = alice.issue(10_000, "USD").token
        net.mine()
        vault = alice.deploy(Vault(asset=usd), name="VAULT")
        net.mine()
        assert alice.use(vault.mint(500, alice)).gets == {"USD": -500, "VAULT": 500}
        own, other = (vault.preview(alice, vault.redeem(200, who)) for who in (alice, bob))
        assert (own.gets, own.paid) == ({"USD": 200, "VAULT": -200}, {})
        assert (other.gets, other.paid) == ({"VAULT": -200}, {"bob": {"USD": 200}})
