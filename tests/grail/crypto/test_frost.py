"""grail.crypto.frost: groups make keys and sign, and name whoever does not do its part.

Some members are plain ones (tests/support/reference_models/plain_frost.py), which may lie.
"""

from __future__ import annotations

import copy
import os
import pickle
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from itertools import combinations, count
from typing import Any

import pytest
from adversaries import own_memory
from hypothesis import given
from hypothesis import strategies as st
from reference_models import plain_frost as plain
from scenarios.ceremonies import generated, session, signature, three, without

from grail import _native
from grail.bitcoin import taproot
from grail.bitcoin.script import p2tr
from grail.bitcoin.taproot import TapScript
from grail.bitcoin.tx import Tx, TxIn, TxOut, sighash, verify_inputs
from grail.crypto import schnorr
from grail.crypto.frost import MAX_MEMBERS, Dealing, GroupKey, Share, aggregate, check_share
from grail.errors import Incorrect, InvalidInput, NotCanonical, PartInvalid, TooLarge, Truncated
from grail.protocol.rounds.messages import MAX_OPERATORS
from grail.types import OutPoint, Txid, XOnlyKey

DIGEST, ROOT, SESSION = bytes(range(32)), bytes(range(32, 64)), b"a ceremony"
SEATS = (1, 2, 3)


def blamed(seats: tuple[int, ...], act: Callable[..., Any], *given: Any) -> None:
    """These seats are named, and nobody else."""
    with pytest.raises(PartInvalid) as caught:
        act(*given)
    assert caught.value.seats == seats


def refused(act: Callable[[], Any], text: str | None = None) -> None:
    """As the caller's fault, and not by a fault of the crate."""
    with pytest.raises(InvalidInput, match=text) as caught:
        act()
    assert "internal" not in str(caught.value)


def test_any_quorum_of_a_group_signs_as_one_key():
    shares = generated(4, 3)
    (group,) = {share.group for share in shares.values()}
    output_key = taproot.output(group.key).output_key
    for seats in [*combinations(shares, 3), (1, 2, 3, 4)]:
        schnorr.verify(output_key, DIGEST, signature(shares, seats, DIGEST))
    with pytest.raises(InvalidInput, match="2 members, expected at least 3"):
        signature(shares, (1, 2), DIGEST)


def test_S33_a_group_too_large_to_vote_costs_no_arithmetic(monkeypatch):
    """One of 8,000 members kept an enclave busy for 19 s, and a wallet for a minute."""
    group, checked = three()[1].group, count()
    monkeypatch.setattr(_native, "frost_check_group", lambda *_: next(checked))
    share = group.shares[1]
    for members in (MAX_MEMBERS, MAX_MEMBERS + 1):
        listed = b"".join(seat.to_bytes(2, "little") + share for seat in range(1, members + 1))
        raw = b"\2\0" + bytes(group.key) + bytes([members]) + listed
        if members == MAX_MEMBERS:
            assert len(GroupKey.parse(raw).shares) == members
        else:
            with pytest.raises(TooLarge, match="65 members, expected at most 64"):
                GroupKey.parse(raw)
    assert next(checked) == 1
    assert MAX_MEMBERS == MAX_OPERATORS


@pytest.mark.parametrize("shares", [three(), {1: Share.alone()}], ids=["two of three", "alone"])
@pytest.mark.parametrize("parity", [0, 1])
def test_F15_the_signature_spends_the_taproot_output_of_the_group(shares, parity):
    """By the key path, with a tree and without, whether or not the output key had an odd y."""
    group, seats = shares[1].group, list(shares)[:2]
    trees = (TapScript(b"\x6a" + bytes([i])) for i in count())
    output = next(o for o in (taproot.output(group.key, t) for t in trees) if o.parity == parity)
    bare = taproot.output(group.key)
    prevouts = [TxOut(1_000, output.script_pubkey), TxOut(2_000, bare.script_pubkey)]
    inputs = [TxIn(OutPoint(Txid(bytes(32)), index)) for index in range(2)]
    tx = Tx(2, tuple(inputs), (TxOut(2_500, p2tr(schnorr.NUMS)),))
    signed = tx
    for index, root in enumerate((output.merkle_root, b"")):
        digest = sighash(tx, prevouts, index)
        signed = signed.with_witness(index, [signature(shares, seats, digest, root)])
    verify_inputs(signed, prevouts)
    with pytest.raises(Incorrect):
        verify_inputs(signed.with_witness(0, signed.inputs[1].witness), prevouts)


# ---------------------------------------------------------------------------- a second implementation


def mixed(parity: int | None = None) -> tuple[Dealing, dict[int, plain.Member], dict[int, bytes]]:
    """One member of ours among plain ones, and all first packages.

    The key that they make can be chosen to have an even or an odd y before it is made even.
    """
    dealing = Dealing(1, 3, 2)
    while True:
        others = {seat: plain.Member.drawn(seat, 2) for seat in (2, 3)}
        firsts = {1: dealing.first} | {seat: member.first for seat, member in others.items()}
        if parity is None or plain.write(plain.joined(firsts, 2)[0][0])[0] == 2 + parity:
            return dealing, others, firsts


@pytest.mark.parametrize("parity", [0, 1])
def test_F6_F15_an_independent_frost_makes_the_same_key_and_signatures(parity):
    dealing, others, firsts = mixed(parity)
    name = session(firsts)
    packets = dealing.deal(without(1, firsts), name)
    ours = dealing.finish(
        {seat: m.packet(1, dealing.first[-32:], name) for seat, m in others.items()}
    )
    theirs = {}
    for seat, member in others.items():
        parts = {1: member.part(1, packets[seat], name)}
        parts |= {o: plain.value(m.polynomial, seat) for o, m in others.items() if o != seat}
        assert all(plain.proven(o, firsts[o], 2) for o in parts)
        theirs[seat] = plain.finished(member, firsts, parts)
        assert theirs[seat].group == ours.group
    for root in (b"", ROOT):
        nonces, theirs_once = ours.commit(), (plain.nonce(theirs[2].secret, ROOT), 5)
        listed = {1: nonces.commitments, 2: plain.commitments(theirs_once)}
        package, tweak = plain.taproot_package(ours.group, listed, DIGEST, root)
        parts = {
            1: ours.sign(nonces, listed, DIGEST, root),
            2: package.part(2, theirs_once, theirs[2].secret + tweak),
        }
        check_share(ours.group, 2, parts[2], listed, DIGEST, root)
        assert aggregate(ours.group, parts, listed, DIGEST, root) == package.signature(
            parts.values()
        )


# --------------------------------------------------------------------------------------------- nonces


@pytest.mark.parametrize(
    ("commitments", "digest", "root"),
    [
        (lambda listed: listed, DIGEST, ROOT),
        (lambda listed: listed, b"short", ROOT),
        (lambda listed: listed, DIGEST, b"short"),
        (lambda listed: listed, None, ROOT),
        (lambda _: None, DIGEST, ROOT),
        (lambda _: {}, DIGEST, ROOT),
        (lambda listed: listed | {-1: b""}, DIGEST, ROOT),
        (lambda listed: listed | {2: bytes(66)}, DIGEST, ROOT),
        (lambda listed: listed | {1: listed[2]}, DIGEST, ROOT),
    ],
    ids=[
        "right",
        "digest",
        "root",
        "no digest",
        "no list",
        "empty list",
        "no seat",
        "no points",
        "foreign",
    ],
)
def test_F1_F3_nonces_serve_one_call_whatever_comes_of_it(commitments, digest, root):
    share, nonces = three()[1], three()[1].commit()
    listed = {1: nonces.commitments, 2: three()[2].commit().commitments}
    try:
        share.sign(nonces, commitments(listed), digest, root)
    except (TypeError, InvalidInput, PartInvalid):
        assert (digest, root) != (DIGEST, ROOT) or commitments(listed) != listed
    with pytest.raises(InvalidInput, match="nonces: used already"):
        share.sign(nonces, listed, DIGEST, ROOT)


def test_F5_sessions_that_are_offered_the_same_commitments_get_one_share():
    share, nonces = three()[1], three()[1].commit()

    def offered(_number: int) -> bytes | None:
        listed = {1: nonces.commitments, 2: three()[2].commit().commitments}
        try:
            return share.sign(nonces, listed, DIGEST, ROOT)
        except InvalidInput:
            return None

    with ThreadPoolExecutor(8) as pool:
        assert sum(found is not None for found in pool.map(offered, range(50))) == 1


def test_F1_each_commitment_is_new():
    share = three()[1]
    assert len({share.commit().commitments for _ in range(20)}) == 20


@pytest.mark.parametrize("secret", [three()[1], three()[1].commit(), Dealing(1, 3, 2)], ids=type)
def test_F1_F21_secrets_are_neither_shown_nor_copied(secret):
    for spread in (pickle.dumps, copy.copy, copy.deepcopy):
        with pytest.raises(TypeError, match="never pickled"):
            spread(secret)
    assert not hasattr(secret, "__dict__")


def test_F21_a_share_shows_its_seat_and_group():
    share = three()[2]
    assert repr(share) == f"Share(seat=2, group={share.group.key}, secret=<secret>)"


@pytest.mark.skipif(not own_memory.MEMORY.exists(), reason="memory is looked through on Linux")
def test_F21_a_share_is_gone_from_memory_when_nobody_holds_it():
    """In a process of its own: this one may have gigabytes to look through."""
    code = f"import runpy; runpy.run_path({__file__!r})['drop_a_share']()"
    paths = {"PYTHONPATH": os.pathsep.join(sys.path)}
    subprocess.run([sys.executable, "-c", code], env=os.environ | paths, check=True)


def drop_a_share():
    dealing, others, firsts = mixed()
    packets = dealing.deal(without(1, firsts), SESSION)
    key = dealing.first[-32:]
    share = dealing.finish({seat: m.packet(1, key, SESSION) for seat, m in others.items()})
    secrets = []
    for seat, member in others.items():
        parts = {1: member.part(1, packets[seat], SESSION)}
        parts |= {o: plain.value(m.polynomial, seat) for o, m in others.items() if o != seat}
        secrets.append(plain.finished(member, firsts, parts).secret)
    secret = 2 * secrets[0] - secrets[1]  # the line through the others', at seat 1
    pattern = plain.number(secret)[::-1]  # as the crate holds numbers
    assert own_memory.found(pattern) == 1
    del share
    assert own_memory.found(pattern) == 0


# ----------------------------------------------------------------------------------- key generation


def rogue(first: bytes, victims: list[bytes]) -> bytes:
    """A constant term that takes the others' away, so that only the liar's own would be left."""
    others = plain.total(plain.read(victim[:33]) for victim in victims)
    return plain.write(plain.add(plain.read(first[:33]), plain.opposite(others))) + first[33:]


def test_F7_who_does_not_know_its_constant_term_is_named():
    dealing, others, firsts = mixed()
    theirs = without(1, firsts)
    other = replace(others[3], seat=2)
    liars = {
        "no proof": theirs[2][:66] + bytes(64) + theirs[2][130:],
        "of another seat": others[2].commitments
        + replace(others[2], seat=3).proof()
        + others[2].key,
        "of another's": theirs[3],
        "rogue": rogue(theirs[2], [firsts[1], firsts[3]]),
    }
    for lie in liars.values():
        blamed((2,), dealing.deal, theirs | {2: lie}, SESSION)
    # The same polynomial by a member of seat 2 holds: it is the seat in the proof that did not.
    assert dealing.deal(theirs | {2: other.first}, SESSION).keys() == {2, 3}


@pytest.mark.parametrize("quorum", [1, 3])
def test_F8_who_deals_for_another_quorum_is_named(quorum):
    dealing, _, firsts = mixed()
    liar = plain.Member.drawn(3, quorum)
    blamed((3,), dealing.deal, without(1, firsts) | {3: liar.first}, SESSION)
    assert dealing.deal(without(1, firsts), SESSION).keys() == {2, 3}
    with pytest.raises(InvalidInput, match="dealt already"):
        dealing.deal(without(1, firsts), SESSION)


def test_F9_F13_a_packet_that_does_not_hold_names_its_dealer():
    dealing, others, firsts = mixed()
    dealing.deal(without(1, firsts), SESSION)
    key = dealing.first[-32:]
    good = {seat: member.packet(1, key, SESSION) for seat, member in others.items()}
    two = others[2]
    lies = [
        b"",
        good[2][:-1],
        good[3],
        two.packet(1, key, b"another ceremony"),
        two.packet(3, key, SESSION),
        replace(two, polynomial=[1, 2]).packet(1, key, SESSION),
        plain.seal(key, plain.context(SESSION, 2, 1), b"\xff" * 32),
    ]
    for lie in lies:
        blamed((2,), dealing.finish, good | {2: lie})
    assert dealing.finish(good).seat == 1
    with pytest.raises(InvalidInput, match="once"):
        dealing.finish(good)


def test_F11_a_ceremony_that_begins_again_draws_all_anew():
    one, two = Dealing(1, 3, 2).first, Dealing(1, 3, 2).first
    pieces = [(first[:33], first[33:66], first[-32:]) for first in (one, two)]
    assert len({piece for both in pieces for piece in both}) == 6


# ------------------------------------------------------------------------------------------- signing


def test_F13_F18_wrong_signature_shares_give_no_signature_and_name_all_whose_they_are():
    shares = generated(4, 4)
    nonces = {seat: share.commit() for seat, share in shares.items()}
    listed = {seat: one.commitments for seat, one in nonces.items()}
    parts = {s: shares[s].sign(nonces[s], listed, DIGEST, ROOT) for s in shares}
    lies = parts | {2: parts[1], 4: bytes(32)}
    group = shares[1].group
    blamed((2, 4), aggregate, group, lies, listed, DIGEST, ROOT)
    blamed((3,), aggregate, group, parts | {3: b"\xff" * 32}, listed, DIGEST, ROOT)
    for seat, lie in lies.items():
        if lie == parts[seat]:
            check_share(group, seat, lie, listed, DIGEST, ROOT)
        else:
            blamed((seat,), check_share, group, seat, lie, listed, DIGEST, ROOT)
    blamed((1, 2, 3, 4), aggregate, group, parts, listed, DIGEST, b"")
    assert len(aggregate(group, parts, listed, DIGEST, ROOT)) == 64


@pytest.mark.parametrize("seat", [0, 4, 65_536, 2**256, -1])
def test_F12_only_seats_of_the_group_take_part(seat):
    share, nonces = three()[1], three()[1].commit()
    listed = {1: nonces.commitments, 2: nonces.commitments}
    strange = listed | {seat: nonces.commitments}
    group, firsts = share.group, {2: b"", 3: b""}
    for act in (
        lambda: share.sign(nonces, strange, DIGEST, ROOT),
        lambda: Dealing(seat, 3, 2),
        lambda: Dealing(1, 3, 2).deal({2: b"", seat: b""}, SESSION),
        lambda: Dealing(1, 3, 2).deal(firsts | {seat: b""}, SESSION),
        lambda: Dealing(1, 3, 2).deal({2: b""}, SESSION),
        lambda: check_share(group, seat, bytes(32), listed, DIGEST, ROOT),
        lambda: aggregate(group, dict.fromkeys(strange, bytes(32)), strange, DIGEST, ROOT),
        lambda: GroupKey(2, group.key, {**group.shares, seat: group.shares[1]}),
    ):
        refused(act)


def test_what_does_not_fit_together_is_refused_with_what_was_expected():
    group, nonces = three()[1].group, three()[1].commit()
    listed = {1: nonces.commitments, 2: three()[2].commit().commitments}
    parts = dict.fromkeys(listed, bytes(32))
    refused(
        lambda: aggregate(group, {1: b""}, listed, DIGEST, ROOT), r"of seats \[1\], .* \[1, 2\]"
    )
    refused(lambda: check_share(group, 3, b"", listed, DIGEST, ROOT), "seat 3 has no commitments")
    for digest, root, text in ((b"", ROOT, "digest: got 0"), (DIGEST, b"root", "root: got 4")):
        refused(lambda d=digest, r=root: three()[1].sign(three()[1].commit(), listed, d, r), text)
        refused(lambda d=digest, r=root: check_share(group, 1, bytes(32), listed, d, r), text)
        refused(lambda d=digest, r=root: aggregate(group, parts, listed, d, r), text)


@given(st.binary(max_size=200), st.integers(0, 199), st.integers(1, 255))
def test_F19_malformed_values_are_refused_wherever_they_come_in(junk, place, change):
    """By an error that says whose they are or what is wrong, never by a fault of the crate."""
    dealing, _, firsts = MIXED
    nonces = three()[1].commit()
    listed = {1: nonces.commitments, 2: three()[2].commit().commitments}
    group = three()[1].group
    right = firsts[2]
    bent = bytearray(right)
    bent[place % len(right)] ^= change
    for act in (
        lambda: dealing.deal({2: junk, 3: firsts[3]}, SESSION),
        lambda: dealing.deal({2: bytes(bent)[:-32] + bytes(32), 3: firsts[3]}, SESSION),
        lambda: three()[1].sign(nonces, listed | {2: junk}, DIGEST, ROOT),
        lambda: aggregate(group, {1: junk, 2: junk}, listed, DIGEST, ROOT),
        lambda: check_share(group, 2, junk, listed, DIGEST, ROOT),
        lambda: GroupKey.parse(junk),
    ):
        with pytest.raises((InvalidInput, PartInvalid)) as caught:
            act()
        assert "internal" not in str(caught.value)


MIXED = mixed()


# -------------------------------------------------------------------------------------- the group key


def test_a_group_key_is_read_as_it_was_written():
    group = three()[2].group
    raw = group.serialize()
    assert GroupKey.parse(raw) == group
    assert hash(GroupKey.parse(raw)) == hash(group)
    assert len(raw) == 2 + 32 + 1 + 3 * 35
    with pytest.raises(Truncated):
        GroupKey.parse(raw[:-1])
    with pytest.raises(NotCanonical):
        GroupKey.parse(raw[:35] + raw[70:105] + raw[35:70] + raw[105:])


def test_F8_F17_a_group_key_whose_parts_do_not_belong_together_is_refused():
    group, other = three()[1].group, generated(3, 2)[1].group
    key, shares = group.key, dict(group.shares)
    for quorum, wrong, verifying in (
        (0, key, shares),
        (1, key, shares),
        (3, key, shares),
        (4, key, shares),
        (2, other.key, shares),
        (2, schnorr.NUMS, shares),
        (2, XOnlyKey(b"\xff" * 32), shares),
        (2, key, shares | {3: other.shares[3]}),
        (2, key, shares | {3: shares[2]}),
        (2, key, shares | {3: bytes(33)}),
        (2, key, {}),
    ):
        refused(lambda made=(quorum, wrong, verifying): GroupKey(*made))
    assert GroupKey(2, key, shares) == group
