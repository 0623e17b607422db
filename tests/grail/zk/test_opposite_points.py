"""Keys with two opposite points let anybody forge proofs, like keys with two equal points."""

from dataclasses import replace
from itertools import permutations

import pytest
from generators import spellbook as book
from sample_apps.sample_circuit import keys

import grail
from grail import U64, PooledApp, action, native
from grail.contract.circuits.compiler import Files
from grail.draft.assembled import Assembled
from grail.errors import DecodeError, Refused, SpellIncorrect
from grail.protocol.charms import rules
from grail.zk import groth16

BETA, GAMMA, DELTA = slice(32, 96), slice(96, 160), slice(160, 224)


def opposite(point):
    """The highest bit of a compressed point says which y it has."""
    return point[:-1] + bytes([point[-1] ^ 0x80])


def changed(vk, place, point):
    return vk[: place.start] + point + vk[place.stop :]


def forgeable(vk):
    for one, other in permutations((BETA, GAMMA, DELTA), 2):
        yield changed(vk, one, opposite(vk[other]))
    yield changed(vk, BETA, vk[GAMMA])
    yield changed(vk, BETA, vk[DELTA])
    yield changed(vk, DELTA, opposite(book.G2_GENERATOR))
    yield changed(vk, slice(296, 328), opposite(vk[264:296]))


def test_Z7_a_key_with_opposite_points_is_refused():
    groth16.check_key(keys().vk, 3)
    for vk in forgeable(keys().vk):
        with pytest.raises(DecodeError):
            groth16.check_key(vk, 3)


def test_Z7_such_a_key_does_let_anybody_forge():
    vk = changed(keys().vk, DELTA, opposite(keys().vk[GAMMA]))
    points = native.vk_points(vk)
    groth16.verify(vk, [0, 0, 0], native.proof_from_points([*points[:6], *points[14:16]]))


def test_Z7_the_verdict_on_a_spell_with_such_a_key_stays():
    for vk in forgeable(book.verifying_key("key0")):
        draft = book.issue_under(book.bundle({}, {0: {**book.ISSUE, "vk": vk}}))
        with pytest.raises(SpellIncorrect) as caught:
            rules.keys_allowed(draft.check(), draft.bundles)
        assert caught.value.rule == "KeyUnsafe"


class Backdoor(PooledApp):
    count: U64 = 0

    @action
    def add(self, tx):
        self.count += tx.height

    @action
    def take(self, tx, forged_key_marker: U64):
        self.count = tx.height + forged_key_marker


@pytest.mark.devnet
def test_Z7_wallets_do_not_deploy_such_a_key_and_operators_do_not_sign(monkeypatch, tmp_path):
    honest = Files.compiled

    def compiled(files):
        made = honest(files)
        bad = any("forged_key_marker" in name for name in made.private)
        return replace(made, vk=changed(made.vk, DELTA, opposite(made.vk[GAMMA]))) if bad else made

    with grail.local(4, 3) as net:
        alice = net.wallet("alice")
        monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
        monkeypatch.setattr(Files, "compiled", compiled)
        with pytest.raises(SpellIncorrect) as caught:
            alice.deploy(Backdoor)
        assert caught.value.rule == "KeyUnsafe"
        monkeypatch.setattr(Assembled, "check", Assembled.check_unproven)  # a careless wallet
        app = alice.deploy(Backdoor)
        net.mine()
        with pytest.raises(Refused, match="KeyUnsafe"):
            alice.use(app.add)
