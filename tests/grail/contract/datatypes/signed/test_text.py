"""The text of a signed message gives back what was signed, or a clear refusal."""

from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.contract.datatypes.abi.message_shape import MessageShape
from grail.contract.datatypes.abi.parsing import parse_message_shape
from grail.contract.datatypes.signed import text
from grail.contract.datatypes.signed.keys import derive_storable_key, hash_public_key
from grail.errors import InvalidInput
from grail.protocol.charms.app import script_fe

KEY = derive_storable_key(bytes(32))
SHAPE = MessageShape("Überweisung", (("an", "Owner"), ("n", "Number"), ("yes", "Condition")))
SIGNED = text.sign_message(KEY, SHAPE, (1, 2), [b"\x51\x20" + bytes(32), 5, 1])

quick = settings(max_examples=60, derandomize=True, deadline=None)


@quick
@given(st.binary(max_size=40), st.integers(0, 2**64 - 1), st.integers(0, 1))
def test_a_text_gives_back_its_fields(script, n, yes):
    found = text.parse_message(text.sign_message(KEY, SHAPE, (1, 2), [script, n, yes]))
    assert (found.shape, found.key) == (SHAPE, hash_public_key(KEY.public))
    assert found.inputs[:3] == (script_fe(script) if script else 0, n, yes)
    assert found.scripts == (script,) * bool(script)


@quick
@given(st.integers(0, len(SIGNED)), st.integers(0, 9), st.text("Aa0._-=é:", max_size=4))
def test_an_edited_text_is_refused_or_means_the_same(at, cut, more):
    with suppress(InvalidInput):
        assert text.parse_message(SIGNED[:at] + more + SIGNED[at + cut :]) == text.parse_message(
            SIGNED
        )


def test_a_signature_covers_both_halves_of_32_bytes():
    shape = MessageShape("Lock", (("digest", "Bytes32"),))
    assert len({shape.digest((1, 2), [n]) for n in (0, 1, 1 << 128, 1 << 255)}) == 4


def test_each_cut_is_refused():
    for end in range(len(SIGNED)):
        with pytest.raises(InvalidInput):
            text.parse_message(SIGNED[:end])


@pytest.mark.parametrize("values", [[b"", 2**64, 0], [b"", 0, 2]])
def test_a_signed_number_that_does_not_fit_its_type_is_refused(values, monkeypatch):
    with monkeypatch.context() as patch:
        for each in SHAPE.types.values():
            patch.setattr(each, "bits", 253)
        signed = text.sign_message(KEY, SHAPE, (1, 2), values)
    with pytest.raises(InvalidInput):
        text.parse_message(signed)


@pytest.mark.parametrize("type_", ["Signed[A]", "Signed[A n:U n:U]", "Signed[<b> n:U]", "A n:U"])
def test_a_type_that_no_class_has_is_no_message(type_):
    assert parse_message_shape(type_) is None
