"""The entries that a deployer gives, and whole stories with real proofs."""

from __future__ import annotations

from functools import partial

import pytest
from sample_apps.map_apps import elsewhere, three_stories

import grail
from grail import SATS, U64, Map, Owner, PooledApp, Set, action
from grail.bitcoin.addresses import to_address
from grail.client.guards.name_clashes import AppWarning
from grail.commands.map_arguments import resolve_file_arguments
from grail.contract.pipeline.pooled_compiler import describe


def test_an_airdrop_a_poll_and_a_private_pool_with_real_proofs():
    with grail.local() as net:
        three_stories(net, partial(elsewhere, net))


class Grants(PooledApp):
    amounts: Map[Owner, U64] = Map(..., capacity=7)
    total: U64 = 0

    @action
    def count(self, tx):
        self.total += self.amounts[tx.sender]


class Funded(Grants):
    barred: Set[Owner] = Set(..., capacity=7)

    def start(self, tx, stock: U64):
        tx.pay_in(SATS, stock)


class Board(PooledApp):
    signers: list[Owner] = [...] * 2

    @action
    def rename(self, tx, label: str):
        tx.emit("Renamed", name=label)


def test_a_deploy_says_what_it_has_read_and_keeps_the_addresses(world, tmp_path, capsys):
    net = world.net
    stranger = grail.Account.generate("x", net.session.network.chain).address
    (tmp_path / "a.csv").write_text(f"address;amount\nbob;100\n{stranger};200\n")
    given = resolve_file_arguments(describe(Grants), {"amounts": f"@{tmp_path / 'a.csv'}"})
    app = world.alice.deploy(Grants, **given)
    assert "amounts: 2 entries, 300 in all" in capsys.readouterr().err
    assert dict(app.state.amounts) == {"bob": 100, stranger: 200}
    assert len(net.session.known_apps.owners(app.contract.vk)) == 2
    net.mine()
    again = world.alice.deploy(Grants, amounts=app.state.amounts.to_frame())
    assert again.contract.vk == app.contract.vk


def test_a_deploy_that_pays_in_warns_of_an_empty_map_and_goes_on(world):
    with pytest.warns(AppWarning, match="amounts"):
        app = world.alice.deploy(Funded, amounts={}, barred=["bob"], stock=5_000)
    assert app.state.holds["sats"] == 5_000
    assert len(world.alice.deploy(Grants, amounts={}).state.amounts) == 0
    with pytest.warns(AppWarning, match="barred"):
        world.alice.deploy(Funded, amounts={"bob": 1}, barred=[], stock=5_000)


def test_a_simulation_reads_the_same_lists(tmp_path, capsys):
    sim = grail.simulate()
    alice, _ = sim.wallet("alice"), sim.wallet("bob")
    (tmp_path / "a.csv").write_text("who,units\nbob,100\n")
    assert dict(alice.deploy(Grants, amounts=tmp_path / "a.csv").state.amounts) == {"bob": 100}
    assert "amounts: 1 entry, 100 in all" in capsys.readouterr().err
    assert len(alice.deploy(Grants, amounts={}).state.amounts) == 0
    with pytest.warns(AppWarning, match="amounts"):
        alice.deploy(Funded, amounts={}, barred=["bob"], stock=5_000)


def test_an_address_that_can_never_send_gets_a_warning_before_anything_is_paid(world):
    script = to_address(b"\x00\x20" + bytes(range(32)), "bcrt")
    before = world.alice.balance()
    with pytest.raises(AppWarning, match="entry 2"):  # the tests turn warnings into errors
        world.alice.deploy(Grants, amounts={"bob": 1, script: 2})
    assert world.alice.balance() == before


def test_a_list_comes_from_a_file_and_a_hidden_name_is_told_at_the_users_line(world, tmp_path):
    (tmp_path / "s.csv").write_text("signer\r\nbob\r\ncarol\r\n")
    given = resolve_file_arguments(describe(Board), {"signers": f"@{tmp_path / 's.csv'}"})
    with pytest.warns(AppWarning, match="Renamed.name") as caught:
        board = world.alice.deploy(Board, **given)
    assert board.state.signers == ["bob", "carol"]
    assert [each.filename for each in caught] == [__file__]
