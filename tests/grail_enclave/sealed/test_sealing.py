"""Sealed records: what a host that keeps them can read, and what it cannot change unseen."""

from __future__ import annotations

import secrets

import pytest
from hypothesis import given
from hypothesis import strategies as st

from grail.crypto.schnorr import KeyPair
from grail.errors import DecodeError, TooNew
from grail_enclave.sealed.sealing import KEY, NONCE, STATE, SealedKey, Sealing

NETWORK = bytes(32)
ALICE, BOB = (KeyPair(bytes([n]) * 32).public for n in (1, 2))
DATA_KEY = secrets.token_bytes(32)


def sealing(network=NETWORK, operator=ALICE, data_key=DATA_KEY):
    return Sealing(network, operator, data_key)


def stored(*batches, of=None):
    """What a host has after these changes."""
    rows, seals = {}, of or sealing()
    for batch in batches:
        for name, value in seals.encrypt_changes(batch).items():
            rows.pop(name, None) if value is None else rows.update({name: value})
    return rows


CHANGES = st.dictionaries(
    st.sampled_from([b"a", b"b", b"c"]), st.none() | st.binary(max_size=9), max_size=3
)


@given(st.lists(CHANGES, min_size=1, max_size=5), CHANGES)
def test_what_was_sealed_opens_in_the_next_process_which_goes_on(batches, later):
    plain = {}
    for batch in batches:
        plain |= batch
    rows, again = stored(*batches), sealing()
    assert again.decrypt_rows(rows.items()) == {n: v for n, v in plain.items() if v is not None}
    rows |= again.encrypt_changes(later)
    left = [(name, value) for name, value in rows.items() if value is not None]
    plain |= later
    assert sealing().decrypt_rows(left) == {n: v for n, v in plain.items() if v is not None}


@given(st.data())
def test_P2_a_record_that_was_set_back_deleted_or_hidden_is_noticed(data):
    one, two, three = {b"a": b"1", b"b": b"1"}, {b"a": b"2"}, {b"c": b"1", b"b": None}
    seals = sealing()
    before, after = stored(one, of=seals), stored(two, three, of=seals)
    now = before | after
    # The record b was deleted: the host is told so, and may keep it all the same.
    kept = next(iter(set(before) - set(after)))
    honest = {name: value for name, value in now.items() if name != kept}
    assert sealing().decrypt_rows(honest.items()) == {b"a": b"2", b"c": b"1"}
    name = data.draw(st.sampled_from(sorted(honest)))
    choices = [None, before.get(name), now.get(kept)]
    forged = data.draw(st.sampled_from([each for each in choices if each != honest[name]]))
    rows = {**honest, name: forged}
    with pytest.raises(DecodeError, match="sealed store"):
        sealing().decrypt_rows([(n, v) for n, v in rows.items() if v is not None])
    with pytest.raises(DecodeError, match="sealed store"):
        sealing().decrypt_rows(now.items())


@pytest.mark.parametrize(
    "other",
    [{"network": b"\x01" * 32}, {"operator": BOB}, {"data_key": bytes(32)}],
    ids=["network", "operator", "key"],
)
def test_P3_a_record_of_another_network_operator_or_key_does_not_open(other):
    rows = stored({b"share/1": b"secret"})
    with pytest.raises(DecodeError, match="another operator's or network's"):
        sealing(**other).decrypt_rows(rows.items())


def test_P3_two_records_that_changed_places_do_not_open():
    rows = stored({b"share/1": b"1", b"share/2": b"2"})
    one, two = (name for name in rows if name != STATE)
    rows[one], rows[two] = rows[two], rows[one]
    with pytest.raises(DecodeError, match="was changed"):
        sealing().decrypt_rows(rows.items())


def test_P5_no_nonce_comes_twice_when_a_store_is_set_back_a_thousand_times():
    rows = stored({b"a": b"1"})
    nonces = set()
    for _ in range(1_000):
        again = sealing()
        again.decrypt_rows(rows.items())
        nonces |= {value[:NONCE] for value in again.encrypt_changes({b"a": b"2"}).values()}
    assert len(nonces) == 2_000


def test_P7_names_and_values_are_nowhere_in_clear():
    said = b"".join(n + v for n, v in stored({b"share/of/alice": b"the secret share"}).items())
    assert b"share" not in said
    assert b"alice" not in said


@given(st.binary(max_size=200), st.sampled_from([STATE, bytes(32)]))
def test_P6_any_bytes_in_the_store_are_refused_by_a_typed_error(raw, name):
    rows = {**stored({b"a": b"1"}), name: raw}
    with pytest.raises(DecodeError):
        sealing().decrypt_rows(rows.items())
    with pytest.raises(DecodeError):
        SealedKey.parse(raw)


def test_P20_a_store_of_another_format_is_refused_before_anything_is_opened():
    record = SealedKey(1, ALICE, b"wrapped", "arn")
    assert SealedKey.parse(written(record)) == record
    with pytest.raises(TooNew):
        SealedKey.parse(written(SealedKey(2, ALICE, b"wrapped", "arn")))
    with pytest.raises(DecodeError, match="format 0"):
        SealedKey.parse(written(SealedKey(0, ALICE, b"wrapped", "arn")))
    assert KEY not in stored({b"a": b"1"})


def written(record):
    from grail.codec import encode

    return encode(record.fields())


def test_no_key_is_shown():
    assert DATA_KEY.hex() not in repr(sealing())
    assert repr(DATA_KEY)[2:-1] not in repr(sealing())
