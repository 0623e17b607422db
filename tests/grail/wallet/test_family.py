"""The family of an app has its children, minters and fixed callees, at all depths."""

import pytest

import grail
from grail import PooledApp, Token, action
from grail.client.chain.apps.related_apps import load_description
from grail.protocol.charms.app import Contract
from grail.wallet import family


class Leaf(PooledApp):
    @action
    def touch(self, tx):
        tx.mint(1)


class Branch(PooledApp):
    @action
    def grow(self, tx):
        tx.deploy(Leaf())


class Trunk(PooledApp):
    branch: Branch
    fruit: Token = grail.OwnToken()

    @action
    def grow(self, tx):
        tx.call(self.branch.grow())


@pytest.fixture(scope="module")
def tree():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        alice = net.wallet("alice")
        branch = alice.deploy(Branch)
        yield net.session, alice.deploy(Trunk(branch=branch)).contract, branch.contract


def test_a_loop_can_fetch_each_member_before_the_walk_reads_it(tree):
    session, trunk, branch = tree
    fetched, seen = {}, []
    for member in family.iter_family_members(session.ledger, trunk, fetched.get):
        fetched[member.vk] = load_description(session, Contract(bytes(32), member.vk))
        [of] = family.find_member_classes(Trunk, member)
        assert of.__name__ == fetched[member.vk].name
        seen.append(member)
    assert [(each.role, each.path) for each in seen] == [
        ("app", ()),
        ("callee", ("branch",)),
        ("minter", ("fruit",)),
        ("child", ("branch", "Leaf")),
    ]
    assert seen[1].contract == seen[3].parent.contract == branch
    assert [each.__name__ for each in family.list_family_classes(Trunk)] == [
        e.name for e in fetched.values()
    ]


def test_a_member_without_a_description_ends_its_branch(tree):
    session, trunk, _ = tree
    only = {trunk.vk: load_description(session, trunk)}
    assert len([*family.iter_family_members(session.ledger, trunk, only.get)]) == 3
