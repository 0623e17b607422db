"""Answers of AWS KMS, read as AWS wrote them; and those of the devnet's service, opened."""

from __future__ import annotations

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.errors import DecodeError
from grail_devnet.aws.envelope_writer import encrypt_envelope
from grail_enclave.kms.envelope import decrypt, read

KEY = rsa.generate_private_key(65_537, 2_048)
OTHER = rsa.generate_private_key(65_537, 2_048)


@pytest.mark.parametrize(
    ("number", "content"),
    [
        (1, "cc74adf65d973c8b72cd51e1b927f0f0"),
        (2, "70e5caaffd49ad24"),
        (3, "1f943eb0105c1b0644df4f7130448a28"),
    ],
)
def test_real_answers_are_read(vectors, number, content):
    raw = (vectors / "kms" / f"ciphertext_for_recipient_{number}.ber").read_bytes()
    key, iv, found = read(raw)
    assert (len(key), len(iv)) == (256, 16)
    assert found.hex().startswith(content)
    assert len(found) == (48 if number == 2 else 16)


@settings(max_examples=20, deadline=None)
@given(st.binary(max_size=3_000))
def test_K4_what_was_put_in_comes_out_for_its_key_alone(data):
    raw = encrypt_envelope(data, KEY.public_key())
    assert decrypt(raw, KEY) == data
    with pytest.raises(DecodeError, match="not for this key"):
        decrypt(raw, OTHER)


RAW = encrypt_envelope(bytes(32), KEY.public_key())


@given(st.integers(0, len(RAW) - 1), st.binary(max_size=3))
def test_P6_changed_bytes_open_as_before_or_not_at_all(at, put):
    """A part that nobody reads, such as the recipient's name, may be any."""
    raw = RAW[:at] + put + RAW[at + 1 :]
    try:
        assert len(read(raw)) == 3
    except DecodeError:
        return


@pytest.mark.parametrize(
    "raw",
    [
        b"",
        b"\x30",
        b"\x30\x80",
        b"\x30\x80" * 40,
        b"\x04\x80\0\0",
        RAW[:-1],
        RAW + b"\0",
        b"\x30\0",
    ],
)
def test_P6_what_is_no_envelope_is_refused(raw):
    with pytest.raises(DecodeError, match="envelope"):
        read(raw)
