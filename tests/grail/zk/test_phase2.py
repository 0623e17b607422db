"""Phase 2 for one circuit: its keys prove, and nothing in a key can be changed unnoticed."""

from __future__ import annotations

import hashlib

import pytest
from adversaries.curve import Q
from generators import ptau_file
from generators.phase2_keys import chain, changed, links, mixed_circuit, powers, with_links
from generators.ptau_file import ALPHA, BETA, G1, G2, TAU, joined, lagrange, quick, sections
from harness.sample_size import sample_size
from harness.scale import scale_cases
from hypothesis import given, settings
from hypothesis import strategies as st
from sample_apps.sample_circuit import CIRCUIT, PUBLICS, R1CS, WTNS

from grail.errors import CeremonyInvalid, DecodeError, InvalidInput
from grail.native import R, generator_multiples
from grail.zk import groth16, hermez, phase2, snarkjs
from grail.zk.r1cs import R1cs


def refusal(zkey, r1cs=R1CS):
    """The check that fails, and the contribution's number and name."""
    with pytest.raises(CeremonyInvalid) as caught:
        powers().verify(r1cs, zkey)
    return caught.value.rule, caught.value.number, caught.value.contributor


def put(raw, at, part):
    return raw[:at] + part + raw[at + len(part) :]


def test_a_key_with_contributions_verifies_and_proves():
    assert [each.name for each in powers().verify(R1CS, chain()[3])] == ["ann", "ben", "cat"]
    key = snarkjs.Zkey(chain()[3])
    groth16.verify(key.vk, PUBLICS, key.prove(WTNS).proof)


def test_Z7_the_first_key_does_not_prove():
    assert powers().verify(R1CS, chain()[0]) == ()
    with pytest.raises(DecodeError):
        snarkjs.Zkey(chain()[0])


def test_each_contribution_has_a_new_secret():
    again = phase2.add_contribution(chain()[0], "ann")
    assert sections(again)[2][-G2:] != sections(chain()[1])[2][-G2:]


@settings(max_examples=8)
@given(st.integers(0, 1 << 32), st.integers(1, 29))
def test_the_first_key_has_the_points_of_the_paper(seed, rows):
    r1cs = mixed_circuit(seed, rows)
    basis = lagrange(1 << phase2.compute_min_ptau_power(r1cs))
    u, v, w = sums = [[0] * 10 for _ in range(3)]
    u[:3] = basis[rows : rows + 3]
    for value, row in zip(basis, snarkjs.read_r1cs(r1cs).constraints, strict=False):
        for side, terms in zip(sums, row, strict=True):
            for wire, coefficient in terms.items():
                side[wire] = (side[wire] + coefficient * value) % R
    key = powers().create_initial_key(r1cs)
    parts = sections(key)
    mixed = [(BETA * a + ALPHA * b + c) % R for a, b, c in zip(u, v, w, strict=True)]
    assert parts[3] + parts[8] == generator_multiples(1, mixed)
    assert parts[5] + parts[6] == generator_multiples(1, u + v)
    assert parts[7] == generator_multiples(2, v)
    assert len(powers().verify(r1cs, phase2.add_contribution(key, "ann"))) == 1


@pytest.mark.parametrize(
    ("row", "rule"),
    [(({4: 2}, {5: 1}, {3: 1}), "Circuit"), (({4: 1}, {5: 1}, {3: 2}), "Points")],
    ids=["a factor", "the product, which a key does not list"],
)
def test_Z9_the_key_of_another_circuit_is_refused(row, rule):
    other = R1cs(CIRCUIT.n_wires, CIRCUIT.n_public, (row,)).serialize()
    assert refusal(phase2.add_contribution(powers().create_initial_key(other), "eve"))[0] == rule


def test_Z9_a_product_with_another_private_wire_is_refused():
    other = R1cs(6, 3, (({4: 1}, {5: 1}, {3: 1, 4: 1}),)).serialize()
    first = powers().create_initial_key(other)
    assert refusal(phase2.add_contribution(first, "eve"))[0] == "Circuit"
    disguised = changed(first, 10, lambda _: sections(chain()[0])[10])
    assert refusal(phase2.add_contribution(disguised, "eve"))[0] == "Points"


def test_Z9_a_key_from_other_powers_of_tau_is_refused():
    parts = sections(quick(5))
    other = phase2.PowersOfTau(joined({**parts, 4: parts[5], 14: parts[15]}), 5)
    other.check()
    assert refusal(phase2.add_contribution(other.create_initial_key(R1CS), "eve"))[0] == "Header"


@pytest.mark.parametrize(
    ("order", "expected"),
    [
        ((1, 2), ("Transcript", 1, "ben")),
        ((0, 2), ("Transcript", 2, "cat")),
        ((0, 1), ("Delta", None, "")),
        ((), ("Delta", None, "")),
        ((0, 2, 1), ("Transcript", 2, "cat")),
        ((0, 1, 2, 1), ("Reused", 4, "ben")),
    ],
)
def test_Z9_a_dropped_moved_or_reused_link_is_refused(order, expected):
    listed = links(chain()[3])
    assert refusal(with_links(chain()[3], [listed[at] for at in order])) == expected


def test_Z9_a_proof_from_another_ceremony_is_refused():
    foreign = phase2.add_contribution(powers().create_initial_key(mixed_circuit(1)), "ann")
    assert refusal(with_links(chain()[1], links(foreign))) == ("Transcript", 1, "ann")


def test_Z9_a_contributor_must_know_the_secret():
    ann, ben = links(chain()[2])
    false = put(ben, 3 * G1, ann[3 * G1 : 3 * G1 + G2])
    assert refusal(with_links(chain()[2], [ann, false])) == ("Proof", 2, "ben")


def test_Z9_a_delta_that_leaves_out_earlier_secrets_is_refused():
    """Eve lists ann, but hands on a key whose whole delta she knows."""
    own = phase2.add_contribution(chain()[0], "eve")
    ann, eve = links(phase2.add_contribution(chain()[1], "eve"))
    assert refusal(with_links(own, [ann, put(eve, 0, links(own)[0][:G1])])) == ("Link", 2, "eve")


def test_Z9_a_proof_of_identities_is_refused():
    """Every pairing with them is one, so they would vouch for any delta."""
    transcript = hashlib.blake2b(sections(chain()[0])[10][:64] + bytes(2 * G1)).digest()
    false = put(links(chain()[1])[0], G1, bytes(2 * G1 + G2) + transcript)
    assert refusal(with_links(chain()[1], [false])) == ("Proof", 1, "ann")


@pytest.mark.parametrize("kind", [3, 5, 6, 7, 8, 9])
def test_Z9_two_swapped_points_are_refused(kind):
    size = G2 if kind == 7 else G1

    def swapped(body):
        return body[: -2 * size] + body[-size:] + body[-2 * size : -size]

    assert refusal(changed(chain()[2], kind, swapped))[0] == "Points"


@pytest.mark.parametrize("kind", [8, 9])
def test_Z9_points_that_skipped_a_contribution_are_refused(kind):
    assert refusal(changed(chain()[2], kind, lambda _: sections(chain()[1])[kind]))[0] == "Points"


def test_Z9_a_delta_in_G2_that_no_contribution_made_is_refused():
    """L and H fit that delta, and the list fits the delta in G1."""
    own, listed = phase2.add_contribution(chain()[0], "eve"), links(chain()[1])
    false = changed(own, 2, lambda header: put(header, len(header) - G1 - G2, listed[0][:G1]))
    assert refusal(with_links(false, listed))[0] == "Delta"


@pytest.mark.parametrize("kind", range(12))
def test_Z9_extra_elements_and_sections_are_refused(kind):
    extra = generator_multiples(2 if kind == 7 else 1, [TAU])
    assert refusal(changed(chain()[1], kind, lambda body: body + extra))[1] is None


def test_Z9_bytes_after_the_end_and_a_second_section_are_refused():
    key = chain()[1]
    assert refusal(key + b"\0")[0] == "Format"
    assert refusal(put(key, 8, b"\x0b") + key[12:28])[0] == "Format"


def flipped_is_refused(place, bit):
    key = chain()[2]
    false = put(key, place, bytes([key[place] ^ 1 << bit]))
    names = [key.index(b"\x01\x03" + name, -1000) + 2 for name in (b"ann", b"ben")]
    if any(place - start in range(3) for start in names):  # no hash covers a name
        hashes = [each.hash for each in powers().verify(R1CS, false)]
        assert hashes == [each.hash for each in phase2.read_contributions(key)]
    else:
        refusal(false)


@settings(max_examples=sample_size(40))
@given(st.integers(0, 1 << 20), st.integers(0, 7))
def test_Z9_a_changed_bit_is_refused(place, bit):
    flipped_is_refused(place % len(chain()[2]), bit)


@pytest.mark.nightly
def test_Z9_a_changed_bit_in_every_byte_is_refused():
    for place in scale_cases(range(len(chain()[2])), minimum=50):
        flipped_is_refused(place, place % 8)


def test_Z9_a_coordinate_has_one_encoding():
    (ann,) = links(chain()[1])
    larger = (int.from_bytes(ann[G1 : G1 + 32], "little") + Q).to_bytes(32, "little")
    assert refusal(with_links(chain()[1], [put(ann, G1, larger)])) == ("Format", 1, "ann")


@given(st.integers(0, 3), st.lists(st.integers(0, 4) | st.integers(0, 255), max_size=12))
def test_any_parameters_are_read_or_refused_by_number(kind, parameters):
    more = kind.to_bytes(4, "little") + len(parameters).to_bytes(4, "little") + bytes(parameters)
    ann, ben = links(chain()[2])
    key = with_links(chain()[2], [ann, ben[:384] + more])
    try:
        listed = phase2.read_contributions(key)
    except CeremonyInvalid:
        assert refusal(key)[:2] == ("Format", 2)
    else:
        assert kind == (listed[1].beacon is not None)
        assert listed[1].hash == phase2.read_contributions(chain()[2])[1].hash


@given(st.integers(1, 3000))
def test_a_key_that_is_cut_short_is_refused(lacking):
    assert refusal(chain()[2][:-lacking])[0] == "Format"


@pytest.mark.parametrize("name", ["", " ", "a\nb", "\x1b[2J", "é" * 33, "\udc80"], ids=ascii)
def test_a_name_is_one_short_line(name):
    with pytest.raises(InvalidInput):
        phase2.add_contribution(chain()[0], name)


def ptau_refusal(raw, power=3):
    with pytest.raises(CeremonyInvalid) as caught:
        phase2.PowersOfTau(raw, power).check()
    return caught.value.rule


def test_unfit_powers_of_tau_are_refused_by_name():
    assert ptau_refusal(quick(5), 6) == "PtauTooSmall"
    assert ptau_refusal(ptau_file.cut(quick(5), 3, prepared=False)) == "PtauNotPrepared"
    assert ptau_refusal(quick(5)[:-1]) == ptau_refusal(b"<html>") == "PtauDamaged"
    parts = sections(quick(5))
    for kind in (2, 3, 4, 5, 12, 13, 14, 15):
        size = G2 if kind in (3, 13) else G1
        false = put(parts[kind], 5 * size, parts[kind][4 * size : 5 * size])
        assert ptau_refusal(joined({**parts, kind: false})) == "PtauDamaged"


def test_Z9_an_extra_element_in_the_last_block_of_the_powers_is_refused():
    """The block hides one point that no power of the file determines. snarkjs leaves it zero."""
    parts, root = sections(ptau_file.cut(quick(5), 3)), pow(5, (R - 1) // 16, R)

    def hiding(number):
        more = (number - pow(TAU, 15, R)) * pow(16, -1, R)
        block = [(value + more * pow(root, at, R)) % R for at, value in enumerate(lagrange(16))]
        return joined({**parts, 12: parts[12][: 15 * G1] + generator_multiples(1, block)})

    phase2.PowersOfTau(hiding(0), 3).check()
    assert ptau_refusal(hiding(ALPHA * BETA)) == "PtauDamaged"


def test_only_a_published_hash_is_the_hermez_ceremony(monkeypatch):
    assert not powers().hermez
    assert {len(bytes.fromhex(each)) for each in hermez.HASHES.values()} == {64}
    monkeypatch.setitem(hermez.HASHES, 5, hashlib.blake2b(quick(5)).hexdigest())
    assert phase2.PowersOfTau(quick(5), 3).hermez
