"""Thefts on a whole network: each is refused, and succeeds exactly where the rules against it are off."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

import grail
from grail.errors import InsufficientFunds, InvalidInput, NodeError
from grail.node.node import VERIFY_ERROR, VERIFY_REJECTED, WARMING_UP
from grail.thefts.attempt import SILENT, Theft
from grail.thefts.gates import GATES, find_gate_index
from grail_enclave.rules.signing_rules import RULES, rule_names

LOOT = {
    "all of a pool, with a worthless proof": ("pool", "", {"ProofInvalid"}),
    "all of a pool, with no proof": ("pool", "no proof", {"ProofMissing"}),
    "a deposit": ("deposit", "", {"RowPayee"}),
    "half a deposit": ("deposit", "half", {"RowShort", "ProofInvalid"}),
    "the vault": ("vault", "", {"TurnstileBroken", "ProofInvalid"}),
}
"""What is stolen, in which way, and the rules that stand against it."""


@dataclass
class World:
    """A pool, a deposit and a vault with something in them, and a thief."""

    net: Any
    alice: Any
    mallory: Any
    loot: dict[str, Any]


@pytest.fixture(scope="module")
def world() -> Iterator[World]:
    with grail.local(proofs=False) as net:
        alice, mallory = net.wallet("alice"), net.wallet("mallory")
        served, waiting = alice.deposit(2_000_000), alice.deposit(1_000_000)
        net.mine(6)
        alice.peg_in(served)
        token = alice.issue(1_000_000, "TOK").token
        net.mine()
        pool = alice.create_pool(net.zkbtc, 500_000, token, 500_000, name="POOL").pool
        net.mine()
        yield World(net, alice, mallory, {"pool": pool, "deposit": waiting, "vault": net.zkbtc})


@pytest.mark.devnet
@pytest.mark.parametrize("name", LOOT)
def test_a_theft_succeeds_exactly_where_all_rules_against_it_are_off(
    world: World, name: str
) -> None:
    what, how, against = LOOT[name]
    known = sorted(set().union(*(rules for _, _, rules in LOOT.values())))
    for off in ([], *([rule] for rule in known), sorted(against), known):
        with world.net.undo(), world.net.without(*off):
            theft = world.mallory.steal(world.loot[what], how)
            assert theft.succeeded == against.issubset(off), off
            assert theft.succeeded != (theft.rule in against)


@pytest.mark.devnet
def test_what_was_stolen_without_a_rule_is_the_thiefs(world: World) -> None:
    with world.net.undo(), world.net.without("ProofInvalid"):
        world.mallory.steal(world.loot["pool"])
        world.net.mine()
        assert world.mallory.balance().units("TOK") == 500_000


@pytest.mark.devnet
def test_a_quorum_of_dishonest_operators_empties_the_vault_and_one_less_does_not(
    world: World,
) -> None:
    before = world.mallory.balance().sats
    with world.net.undo():
        world.net.corrupt(2)
        theft = world.mallory.steal(world.net.zkbtc)
        assert not theft.succeeded
        assert theft.refused_by == ["operator-03", "operator-04"]
        assert "2 agreed" in str(theft)
        world.net.corrupt(3)
        assert world.mallory.steal(world.net.zkbtc).succeeded
        world.net.mine()
        assert world.mallory.balance().sats > before + 1_000_000
    assert world.mallory.balance().sats == before
    assert not world.mallory.steal(world.net.zkbtc).succeeded, "all are honest again"


@pytest.mark.devnet
def test_only_the_owner_spends_a_wallets_coins(world: World) -> None:
    theft = world.mallory.steal(world.alice)
    assert not theft.succeeded
    assert "every Bitcoin node" in str(theft)


@pytest.mark.parametrize(
    ("said", "code"),
    [
        ("Loading block index", WARMING_UP),
        ("bad-txns-inputs-missingorspent", VERIFY_ERROR),
        ("mempool min fee not met", VERIFY_REJECTED),
    ],
)
def test_a_node_that_did_not_check_the_signature_has_refused_no_theft(
    world: World, said: str, code: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail(*_: object) -> None:
        raise NodeError(f"sendrawtransaction: {said}", code=code)

    monkeypatch.setattr(type(world.net.session.node), "sendrawtransaction", fail)
    with pytest.raises(NodeError, match=said):
        world.mallory.steal(world.alice)


@pytest.mark.devnet
def test_what_cannot_be_tried_says_why(world: World) -> None:
    with pytest.raises(InvalidInput, match="expected 'no proof'"):
        world.mallory.steal(world.loot["pool"], "by night")
    with pytest.raises(InvalidInput, match="expected nothing"):
        world.mallory.steal(world.alice, "by night")
    with (
        pytest.raises(InvalidInput, match=r"ProofInvalid") as found,
        world.net.without("proof_invalid"),
    ):
        pass
    assert "ProofInvalid" in found.value.hint
    with pytest.raises(InvalidInput, match="expected 0 to 4"):
        world.net.corrupt(5)


def test_the_gates_have_every_check_once_and_in_order() -> None:
    places = [find_gate_index(name) for name in dict.fromkeys(rule_names(RULES))]
    assert None not in places
    assert len({name for gate in GATES for name in gate.refusals}) == len(
        [name for gate in GATES for name in gate.refusals]
    )
    assert places == sorted(places)


def test_an_operator_that_did_not_answer_is_not_said_to_have_refused() -> None:
    refused = {"operator-01": "ProofInvalid", "operator-02": "ProofInvalid"}
    assert "All refused" in Theft("a theft", refused, 2)._repr_html_()
    shown = Theft("a theft", refused | {"operator-02": SILENT}, 2)._repr_html_()
    assert "All refused" not in shown
    assert '<s title="operator-02: no answer">' in shown


@pytest.mark.parametrize("answer", [SILENT, "QuotaExceeded"])
def test_a_theft_that_no_operator_has_checked_shows_no_passed_gate(answer: str) -> None:
    theft = Theft("a theft", {"operator-01": answer, "operator-02": SILENT}, 2)
    assert "unknown" in str(theft)
    assert GATES[-1].label not in str(theft)
    assert "unknown" in theft._repr_html_()
    assert 'class="passed"' not in theft._repr_html_()


@pytest.mark.devnet
def test_switching_rules_off_and_on_makes_no_corrupt_operator_honest(world: World) -> None:
    with world.net.undo():
        world.net.corrupt(2)
        with world.net.without("RowPayee"):
            pass
        assert world.mallory.steal(world.net.zkbtc).refused_by == ["operator-03", "operator-04"]


@pytest.mark.devnet
def test_rules_of_nested_blocks_are_all_off_until_their_own_block_ends(world: World) -> None:
    with world.net.undo(), world.net.without("TurnstileBroken"):
        with world.net.undo(), world.net.without("ProofInvalid"):
            assert world.mallory.steal(world.net.zkbtc).succeeded
        assert world.mallory.steal(world.net.zkbtc).rule == "ProofInvalid"


def test_the_sats_of_an_app_without_tokens_can_be_stolen() -> None:
    class Jar(grail.PooledApp):
        @grail.action
        def tip(self, tx: grail.Call, sats: grail.U64):
            tx.pay_in(grail.SATS, sats)

    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice = net.wallet("alice")
        bob = net.wallet("bob")
        jar = alice.deploy(Jar)
        with pytest.raises(InvalidInput, match="nothing to steal"):
            bob.steal(jar)
        alice.use(jar.tip(50_000))
        assert bob.steal(jar).rule == "ProofInvalid"
        before = bob.balance().sats
        with net.without("ProofInvalid"):
            theft = bob.steal(jar)
            assert bob.balance().sats == before + 50_000 - theft.receipt.fee
        assert theft.broken_rules == ["ProofInvalid"]
        assert "✓</b> proof valid" not in theft._repr_html_()


@pytest.mark.parametrize("how", ["", "half"])
def test_taking_ones_own_deposit_is_not_a_theft(world: World, how: str) -> None:
    with pytest.raises(InvalidInput, match="belongs to alice"):
        world.alice.steal(world.loot["deposit"], how)
    assert len(world.alice.deposits()) == 1


def test_taking_ones_own_coins_is_not_a_theft(world: World) -> None:
    with pytest.raises(InvalidInput, match="belong to alice"):
        world.alice.steal(world.alice)


@pytest.mark.parametrize("blocks", [0, 2])
def test_a_theft_of_a_new_deposit_names_the_missing_blocks(world: World, blocks: int) -> None:
    with world.net.undo():
        deposit = world.alice.deposit(50_000)
        for _ in range(blocks):
            world.net.mine()
        with pytest.raises(InvalidInput) as rejection:
            world.mallory.steal(deposit)
        assert f"net.mine({6 - blocks})" in rejection.value.hint
        world.net.mine(6 - blocks)
        assert world.mallory.steal(deposit).rule == "RowPayee"


def test_a_theft_of_an_unconfirmed_app_asks_for_a_block(world: World) -> None:
    with world.net.undo():
        pool = world.alice.create_pool(world.net.zkbtc, 50_000, "TOK", 50_000, name="NEW").pool
        with pytest.raises(InvalidInput, match="block"):
            world.mallory.steal(pool)


def test_void_tokens_are_not_called_the_thiefs(world: World) -> None:
    with world.net.undo():
        world.net.corrupt(3)
        effect = world.mallory.steal(world.loot["pool"]).effect
        assert "void" in effect
        assert "500,000 TOK" in effect
        assert "mallory got nothing" in effect
        assert "got 1,000 sats." in world.mallory.steal(world.loot["deposit"]).effect
        with pytest.raises(InvalidInput, match="theft"):
            world.net.app("POOL").state  # noqa: B018
    with world.net.undo(), world.net.without("ProofInvalid"):
        effect = world.mallory.steal(world.loot["pool"]).effect
        assert "500,000 TOK" in effect.partition("mallory got")[2]
        assert "void" not in effect


def test_a_robbed_vault_says_what_is_missing(world: World) -> None:
    with world.net.undo():
        backing = world.net.books().vault
        world.net.corrupt(3)
        world.mallory.steal(world.loot["pool"])  # it leaves sats at the pool's address
        assert world.mallory.steal(world.net.zkbtc).succeeded
        world.net.mine()
        books = world.net.books()
        assert books.vault == 100_000
        assert f"{books.supply - 100_000:,} sats are missing" in str(books)
        with pytest.raises(InsufficientFunds) as rejection:
            world.alice.peg_out(backing // 2)
        assert rejection.value.error_code == "vault_short"
        assert "block" not in rejection.value.hint
        with world.net.undo():
            world.alice.peg_out(int(rejection.value.details["maximum"]))
        assert world.mallory.steal(world.net.zkbtc).succeeded, "a small vault can be robbed too"
        assert world.net.books().vault == 0


@pytest.mark.parametrize("loot", ["pool", "deposit", "vault"])
def test_a_theft_is_listed_as_one_even_if_no_rule_was_checked(world: World, loot: str) -> None:
    with world.net.undo(), world.net.without("ProofInvalid", "RowPayee", "TurnstileBroken"):
        world.mallory.steal(world.loot[loot])
        assert world.mallory.history()[-1].action == "Theft"
    assert "Theft" not in [entry.action for entry in world.alice.history()]
