"""Interfaces and factories beside an enclave of 0.5, and without the deployer's machine."""

import hashlib
import shutil

import pytest
from sample_apps.ceremony_keys import held, strict
from sample_apps.open_apps import Lender, funded

import grail
from grail import NOBODY, PooledApp, action
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import QuorumNotReached
from grail.payments import signing
from grail.protocol.charms.bundle import vk_of
from grail.protocol.requests.evidence import SigningRequest
from grail.storage import hashed_files
from grail.storage.store import APPS
from grail_enclave.state import caches


@pytest.fixture(scope="module")
def chain():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield net


@pytest.fixture
def net(chain):
    with chain.undo():
        yield chain


def as_released(monkeypatch):
    """Let enclaves know no bundle of version 2, like those of 0.5."""

    def cached(self, vk, get=caches.BundleCache.get):
        found = get(self, vk)
        return found if found and found.version == 1 else None

    monkeypatch.setattr(caches, "vk_of", lambda raw: hashlib.sha256(raw).digest())
    monkeypatch.setattr(caches.BundleCache, "get", cached)


def test_an_old_enclave_signs_for_a_new_apps_token_that_only_moves(net, monkeypatch):
    alice, bob, usd = funded(net, "USD")
    lender = alice.deploy(Lender(asset=usd))
    alice.use(lender.deposit(10**7))
    alice.transfer(lender.token, 10**6, bob)
    pool = alice.create_pool(lender.token, 10**6, usd, 10**6)
    as_released(monkeypatch)
    asked, collect = [], signing.collect

    async def collecting(job, *rest, **named):
        asked.append({*map(vk_of, SigningRequest.parse(job.proposal.body).bundles)})
        return await collect(job, *rest, **named)

    monkeypatch.setattr(signing, "collect", collecting)
    assert bob.swap(pool, lender.token, 1_000).gets["USD"] > 0
    whole, lean = asked
    assert whole - lean == {lender.contract.vk}  # hosts still get the others for their full checks
    with pytest.raises(QuorumNotReached):
        bob.use(lender.redeem(1_000))
    assert lender.contract.vk in asked[-1]


class Leaf(PooledApp):
    @action
    def touch(self, tx):
        tx.mint(1)


class Branch(PooledApp):
    leaf: Leaf = NOBODY

    @action
    def make(self, tx) -> Leaf:
        self.leaf = tx.deploy(Leaf())
        return self.leaf


class Trunk(PooledApp):
    branch: Branch = NOBODY

    @action
    def make(self, tx) -> Branch:
        self.branch = tx.deploy(Branch())
        return self.branch


def use_all_as_a_stranger(net, trunk):
    for name in [*net.session.store.list_names(APPS)]:
        net.session.store.remove(f"{APPS}/{name}")
    with net.connect() as other:
        bob, app = other.wallet("bob"), other.app(trunk.contract)
        for _ in (Branch, Leaf):
            other.mine()
            app = other.app(bob.use(app.make()).returned)
        other.mine()
        bob.use(app.touch())
        assert bob.balance().units(app.token) == 1


def test_a_factory_of_factories_works_without_its_deployers_machine(net):
    use_all_as_a_stranger(net, net.wallet("alice").deploy(Trunk()))


def test_hosts_get_a_ceremonys_keys_of_all_descendants(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(hashed_files, "cache_root", lambda: tmp_path / "cache")
    apps = [describe(app).compiled for app in (Trunk, Branch, Leaf)]
    with strict() as net:
        trunk = net.wallet("alice").deploy(Trunk(), keys=held(apps, tmp_path, "ann", "bob"))
        shutil.rmtree(tmp_path / "cache")
        use_all_as_a_stranger(net, trunk)
