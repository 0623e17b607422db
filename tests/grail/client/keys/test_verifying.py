"""`net.verify_app` passes an honest family, and raises for each thing that a deployer can swap."""

import warnings
from contextlib import nullcontext
from dataclasses import replace

import pytest
from drivers.shell import grail as shell
from drivers.shell import told
from sample_apps.ceremony_keys import Till, held

import grail
from grail import U64, Map, PooledApp, Token, action
from grail.client.chain.apps import local_trust
from grail.client.chain.keys.verifying import compile_ceremony_apps
from grail.client.keys import folder
from grail.errors import Incorrect, InvalidInput
from grail.storage import hashed_files


class Tills(PooledApp):
    @action
    def create(self, tx):
        tx.deploy(Till())


class Shop(PooledApp):
    till: Till
    stamp: Token = grail.OwnToken()
    prices: Map[U64, U64] = Map(capacity=3)

    @action
    def buy(self, tx):
        tx.call(self.till.put(1_000))


class Mall(PooledApp):
    till: Till

    @action
    def buy(self, tx):
        tx.mint(1)


class Listed(PooledApp):
    prices: Map[U64, U64]

    @action
    def buy(self, tx):
        tx.mint(1)


@pytest.fixture(scope="module")
def keys(tmp_path_factory):
    home = tmp_path_factory.mktemp("home")
    with pytest.MonkeyPatch.context() as patched:
        patched.setenv("XDG_STATE_HOME", str(home / "state"))
        patched.setattr(hashed_files, "cache_root", lambda: home / "cache")
        yield {
            app: held(compile_ceremony_apps([app]), tmp_path_factory.mktemp("keys"), "ann")
            for app in (Tills, Till, Mall)
        }


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, automine=True, proofs=False) as found:
        yield found


def test_apps_with_the_seeds_keys_need_no_folder(net):
    alice = net.wallet("alice")
    shop = alice.deploy(Shop(till=alice.deploy(Till)), name="SHOP")
    members = net.verify_app("SHOP", Shop).members
    assert [each.name for each in members] == ["SHOP", "SHOP.till", "SHOP.stamp"]
    assert net.verify_app(alice.deploy(Listed, prices={1: 2}), Listed).ceremonies == []
    with pytest.raises(Incorrect):
        net.verify_app(shop, Mall)
    with pytest.raises(InvalidInput):
        net.verify_app(replace(shop.contract, identity=bytes(32)), Shop)


def test_an_honest_factory_passes_and_then_opens_without_a_warning(net, keys, monkeypatch):
    factory = net.wallet("alice").deploy(Tills, keys=keys[Tills])
    monkeypatch.setattr(local_trust, "was_deployed", lambda *_: False)
    with pytest.warns(UserWarning, match="verify_app"):
        net.app(factory.contract, Tills)
    verified = net.verify_app(factory, Tills, keys[Tills])
    assert [each.role for each in verified.members] == ["app", "child"]
    assert "ann" in str(verified)
    assert "ann" in verified._repr_html_()
    with warnings.catch_warnings(action="error"):
        net.app(factory.contract, Tills)
    listed = {digest for _, digest, _ in factory.proving_keys().keys}
    assert listed == {key.sha256 for key in verified.ceremonies[0].keys}


def deployed_with(net, keys, monkeypatch, swap):
    """Deploy a factory whose child is `swap` of the ceremony's child and of a private one."""
    factory, child = folder.load_keys_for_apps(
        compile_ceremony_apps([Tills]), keys[Tills], show_progress=False
    )
    [private] = folder.load_keys_for_apps(
        compile_ceremony_apps([Till]), keys[Till], show_progress=False
    )
    with monkeypatch.context() as patch, warnings.catch_warnings(action="ignore"):
        patch.setattr(
            folder, "load_keys_for_apps", lambda *_, **__: [factory, swap(child, private)]
        )
        return net.wallet("mallory").deploy(Tills, keys=keys[Tills]).contract


def test_Z27_a_child_with_the_keys_of_another_ceremony(net, keys, monkeypatch):
    app = deployed_with(net, keys, monkeypatch, lambda _, private: private)
    with pytest.raises(Incorrect):
        net.verify_app(app, Tills, keys[Tills])


def test_Z27_a_verifying_key_that_is_not_that_of_the_listed_file(net, keys, monkeypatch):
    def swap(child, private):
        return replace(child, bundle=replace(child.bundle, actions=private.bundle.actions))

    app = deployed_with(net, keys, monkeypatch, swap)
    with pytest.raises(Incorrect):
        net.verify_app(app, Tills, keys[Tills])
    with pytest.raises(Incorrect):
        net.app(app).proving_keys()


def test_Z27_a_callee_needs_a_ceremony_too(net, keys):
    alice, both = net.wallet("alice"), [keys[Mall], keys[Till]]
    tills = alice.deploy(Till, keys=keys[Till]), alice.deploy(Till)
    honest, seeded = (alice.deploy(Mall(till=each), keys=keys[Mall]) for each in tills)
    assert len(net.verify_app(honest, Mall, both).ceremonies) == 2
    with pytest.raises(InvalidInput):
        net.verify_app(honest, Mall, keys[Mall])
    with pytest.raises(Incorrect):
        net.verify_app(seeded, Mall, both)


def test_the_command_fails_without_the_right_folder(net, keys, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))
    net.wallet("alice").deploy(Till, keys=keys[Till], name="TILL")
    verb = "app", "verify", "TILL", "sample_apps.ceremony_keys:Till", "--keys"
    assert told(*verb, str(keys[Till]))["members"][0]["keys"] == str(keys[Till])
    assert shell(*verb, str(keys[Mall])).returncode
