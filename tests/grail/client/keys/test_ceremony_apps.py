"""Apps with a ceremony's keys, on a network that refuses the keys of a single party."""

from __future__ import annotations

import shutil
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from unittest.mock import patch

import pytest
from drivers.shell import grail as shell
from drivers.shell import told
from sample_apps.ceremony_keys import Till, held, strict

import grail
from grail import U64, action
from grail.apps.shipped import compile_network_apps, compile_shipped_apps
from grail.bitcoin.addresses import to_address
from grail.bitcoin.network import SIGNET
from grail.client.keys import folder as key_folder
from grail.contract import shipped_cache
from grail.contract.circuits.ceremony import folder
from grail.contract.circuits.compiler import Files
from grail.contract.circuits.keys.key_file import get_zkey_hashes
from grail.contract.circuits.keys.zkeys import with_bundle_keys, with_zkeys
from grail.contract.pipeline import pooled_compiler
from grail.contract.pipeline.pooled_compiler import describe
from grail.errors import (
    CeremonyInvalid,
    Incorrect,
    InvalidInput,
    KeysRefused,
    Unavailable,
    Unsatisfied,
    WrongArguments,
)
from grail.payments.keys import acceptance
from grail.protocol.charms.bundle import Bundle, Setup
from grail.storage import hashed_files
from grail.storage.hashed_files import open_download_cache


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    """The users' own folders. The cache of circuits stays the usual one."""
    home = tmp_path_factory.mktemp("home")
    with pytest.MonkeyPatch.context() as patched:
        patched.setenv("XDG_STATE_HOME", str(home / "state"))
        patched.setattr(hashed_files, "cache_root", lambda: home / "cache")
        yield home


@pytest.fixture(scope="module")
def keys(home):
    return held([describe(Till).compiled], home, "ann", "bob")


@pytest.fixture(scope="module")
def deployed(keys):
    with strict() as net:
        net.wallet("alice").deploy(Till, name="TILL", keys=keys)
        net.wallet("bob")
        net.mine()
        yield net


@pytest.fixture
def net(deployed, monkeypatch):
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(deployed))
    with deployed.undo():
        yield deployed


def as_a_stranger(home):
    """Forget the keys, as on a machine that has never used the app."""
    shutil.rmtree(home / "cache", ignore_errors=True)
    shipped_cache.clear_cache()


@contextmanager
def earlier_wallet():
    """A wallet of a version that did not look at keys."""
    with patch.object(acceptance, "accepts_single_party", lambda _: True):
        yield


@contextmanager
def refused(net, rule):
    """The call is refused, and the node has got no transaction."""
    with pytest.raises(KeysRefused) as caught:
        yield
    assert caught.value.rule == rule
    assert caught.value.hint
    assert not net.portal.call(net.session.node.getrawmempool)


@pytest.mark.parametrize("written_as", [None, Till])
def test_a_stranger_fetches_only_the_key_that_he_needs(net, home, written_as):
    as_a_stranger(home)
    with patch.object(Files, "pk", side_effect=AssertionError("the seed's key is derived")):
        till = net.app("TILL", written_as)
        assert not list(open_download_cache().folder.glob("*"))
        with pytest.raises(Unsatisfied):
            net.wallet("bob").use(till.put(5))
        assert net.wallet("bob").use(till.put(5_000)).gets["sats"] == -5_000
    bundle = till.inner.description.compiled.bundle
    assert not bundle.setup.single_party
    cached = [path.name for path in open_download_cache().folder.glob("*")]
    assert cached == [get_zkey_hashes(bundle)["put"].hex()]


def test_a_key_that_hosts_have_dropped_is_sent_again(net, home, keys):
    store = net.network.operators.files.keys
    for digest in [*store]:
        store.remove(digest)
    as_a_stranger(home)
    till, bob = net.app("TILL"), net.wallet("bob")
    for call in (lambda: bob.use(till.put(5_000)), till.send_keys):
        with pytest.raises(Unavailable):
            call()
    with pytest.raises(InvalidInput):
        till.send_keys(home / "elsewhere")
    assert told("app", "keys", "TILL", "--send", "--keys", str(keys))["kept"] == 1
    bob.use(till.put(5_000))
    listed = told("app", "keys", "TILL")
    assert {tuple(each["contributors"]) for each in listed["keys"]} == {("ann", "bob")}
    assert (listed["single_party"], listed["public_seed"]) == (False, False)


def test_Z9_a_folder_is_verified_before_the_deploy(net, keys, tmp_path):
    copy = shutil.copytree(keys, tmp_path / "keys")
    first, second = sorted(copy.glob("*/*.zkey"))
    first.write_bytes(second.read_bytes())
    with pytest.raises(CeremonyInvalid):
        net.wallet("alice").deploy(Till, keys=copy)
    assert shell(
        "app", "deploy", "sample_apps.ceremony_keys:Till", "--keys", str(copy), "-w", "bob"
    ).returncode
    assert told(
        "app", "deploy", "sample_apps.ceremony_keys:Till", "--keys", str(keys), "-w", "bob"
    )["contract"]
    with pytest.raises(WrongArguments):
        net.wallet("alice").deploy(Till, keys=True)


def test_Z8_one_contribution_is_a_single_party(net, keys):
    app = describe(Till).compiled
    verified = folder.verify(keys, [app])
    alone = tuple(replace(key, contributions=key.contributions[:1]) for key in verified.keys)
    with (
        patch.object(key_folder, "verify", return_value=replace(verified, keys=alone)),
        refused(net, "SingleParty"),
    ):
        net.wallet("alice").deploy(Till, keys=keys)


def test_a_key_must_fit_its_hash_its_bundle_and_its_circuit(keys):
    app = describe(Till).compiled
    zkeys = {path.stem: path.read_bytes() for path in keys.glob("*/*.zkey")}
    [other] = zkeys.keys() - {"put"}
    bundle = with_zkeys(app, zkeys, bytes(32)).bundle
    assert with_bundle_keys(app, bundle, lambda _: zkeys["put"]).circuits["put"].prover
    swapped = replace(bundle.setup, contributions=bundle.setup.contributions[::-1])
    for named in (bundle, replace(bundle, setup=swapped)):
        with pytest.raises(Incorrect):
            assert with_bundle_keys(app, named, lambda _: zkeys[other]).circuits["put"].prover
    forged = {n: replace(a, vk=app.bundle.actions[n].vk) for n, a in bundle.actions.items()}
    circuits = with_bundle_keys(
        app, replace(bundle, actions=forged), lambda _: zkeys["put"]
    ).circuits
    with pytest.raises(Incorrect):
        assert circuits["put"].prover
    with pytest.raises(Incorrect):
        with_bundle_keys(compile_shipped_apps().token, bundle)
    with pytest.raises(Incorrect):
        compile_shipped_apps().with_bundles(
            [compile_shipped_apps().zkbtc.bundle, bundle, compile_shipped_apps().pool]
        )
    assert (
        compile_shipped_apps().with_bundles(compile_shipped_apps().bundles[2::-1])
        == compile_shipped_apps()
    )


def test_Z8_nothing_is_made_with_keys_that_the_network_refuses(net):
    alice = net.wallet("alice")
    for call in (lambda: alice.deploy(Till), lambda: alice.issue(9)):
        with refused(net, "SingleParty"):
            call()
    with refused(net, "PublicSeed"):
        alice.deposit(90_000)


def test_Z8_no_app_is_funded_if_the_keys_of_zkbtc_are_refused(keys):
    with strict(compile_shipped_apps(simulated=True)) as net:
        alice = net.wallet("alice")
        net.mine()
        for call in (lambda: alice.deploy(Till, keys=keys), lambda: alice.deposit(90_000)):
            with refused(net, "SingleParty"):
                call()


def test_Z8_off_regtest_no_configuration_accepts_a_single_party(net):
    lenient = replace(net.session.configuration, single_party=True)
    assert acceptance.accepts_single_party(lenient)
    elsewhere = replace(lenient, network=replace(lenient.network, chain=SIGNET))
    assert not acceptance.accepts_single_party(elsewhere)


class Stand(grail.PooledApp):
    coin: grail.Token

    class Order(grail.Escrow):
        least: U64

    @action
    def fill(self, tx, order: Order):
        tx.require(order.least < 9, "too much")


def test_Z8_nothing_is_paid_into_an_app_that_operators_do_not_sign_for(net):
    alice = net.wallet("alice")
    with earlier_wallet():
        alice.issue(900_000, "A")
        alice.issue(900_000, "B")
        pool = net.app(alice.create_pool("A", 100_000, "B", 100_000).pool)
        stand = alice.deploy(Stand, coin="A")
    net.mine()
    address = to_address(
        net.session.context().get_guarded_address(pool.contract).script_pubkey, "bcrt"
    )
    for call in (
        lambda: alice.create_pool("A", 100_000, "B", 100_000),
        lambda: alice.swap(pool.contract, "A", 1_000),
        lambda: alice.place(stand, {"A": 1_000}, least=900),
        lambda: alice.pay(5_000, address),
        lambda: alice.transfer("A", 5, address),
    ):
        with refused(net, "SingleParty"):
            call()
    alice.transfer("A", 5, "bob")


def test_Z8_a_good_app_is_not_funded_with_a_token_whose_keys_are_refused(net):
    """Operators refuse every transaction that names such a token."""
    alice = net.wallet("alice")
    with earlier_wallet():
        alice.issue(900_000, "A")
        alice.issue(900_000, "B")
    net.mine()
    pool = compile_shipped_apps().pool
    vks = {
        n: replace(a, vk=compile_shipped_apps().token.bundle.actions[0].vk)
        for n, a in pool.actions.items()
    }
    good = replace(pool, actions=vks, setup=Setup(bytes(32), (bytes(32),) * len(vks), False))
    apps = replace(net.session.apps, pool=good)
    with patch.object(net.session, "apps", apps), refused(net, "SingleParty"):
        alice.create_pool("A", 100_000, "B", 100_000)


@pytest.mark.parametrize("ptau", [None, bytes(32)], ids=["the seed", "another"])
def test_Z8_the_seed_s_keys_are_recognised_without_their_mark(net, ptau):
    honest = describe(Till)
    setup = honest.compiled.bundle.setup
    setup = Setup(ptau or setup.ptau, (bytes(32),) * 2, single_party=False)
    bundle = Bundle.parse(replace(honest.compiled.bundle, setup=setup).serialize())
    liar = replace(honest, compiled=replace(honest.compiled, bundle=bundle))  # proves by the seed
    with (
        earlier_wallet(),
        patch.object(pooled_compiler, "describe_for_deploy", lambda _, **__: liar),
    ):
        net.wallet("alice").deploy(Till, name="LIAR")
    with pytest.warns(UserWarning, match="proving key") if ptau else nullcontext():
        net.mine()  # no host has the keys that the bundle claims
    with pytest.warns(UserWarning, match="public seed"):
        app = net.app("LIAR")
    with refused(net, "PublicSeed"):
        net.wallet("bob").use(app.put(5_000))
    assert app.proving_keys().public_seed


class Locksmith(grail.PooledApp):
    keys: U64

    @action
    def cut(self, tx):
        tx.require(self.keys < 9, "enough")
        self.keys += 1


def test_an_app_s_own_field_called_keys_stays_its_own():
    with grail.local(1, 1, proofs=False) as net:
        assert net.wallet("alice").deploy(Locksmith, keys=3).state.keys == 3


class Guests(grail.PooledApp):
    invited: grail.Set[grail.Owner]
    came: U64 = 0

    @action
    def come(self, tx):
        tx.require(tx.sender in self.invited, "not invited")
        self.came += 1


@pytest.mark.nightly
def test_an_app_with_first_entries_opens_with_its_class(net, home, tmp_path):
    keys, bob = held([describe(Guests).compiled], tmp_path, "ann", "bob"), net.wallet("bob")
    contract = net.wallet("alice").deploy(Guests, invited=[bob], keys=keys).contract
    net.mine()
    as_a_stranger(home)
    app = net.app(str(contract), Guests)
    bob.use(app.come())
    assert app.state.came == 1


@pytest.mark.nightly
@pytest.mark.usefixtures("home")
def test_a_network_whose_own_apps_have_a_ceremony_s_keys(tmp_path):
    verified = folder.verify(
        held(compile_network_apps(), tmp_path, "ann", "bob"), compile_network_apps()
    )
    keyed = [
        with_zkeys(app, {a: key.read() for a, key in verified.of(app.name).items()}, bytes(32))
        for app in compile_network_apps()
    ]
    deploy = keyed[0].circuits["deploy"]
    source = {deploy.key_file.digest: deploy.pk}.get
    with strict(
        compile_shipped_apps().with_bundles([app.bundle for app in keyed], source), 4, 3
    ) as net:
        for key in verified.keys:
            net.network.operators.files.own.put(key.read())
        alice = net.wallet("alice")
        pending = alice.deposit(900_000)
        net.mine(6)
        alice.peg_in(pending)
        alice.issue(900_000, "TOK")
        net.mine()
        pool = alice.create_pool("zkBTC", 300_000, "TOK", 300_000, name="POOL").pool
        net.mine()
        alice.swap(pool, "TOK", 2_000)
        net.mine()
        alice.peg_out(50_000)
        assert net.pool("POOL")
        assert net.app("POOL").proving_keys().keys[0][2] == ("ann", "bob")
        assert not net.wallet("mallory").steal("zkBTC").succeeded
