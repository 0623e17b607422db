"""grail.protocol.keystore.passkey: which answers are taken, and what the library fido2 says of the same."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from fakes.passkeys import ORIGIN, Signer, base64url, fido2_takes
from harness.sample_size import sample_size
from hypothesis import given, settings
from hypothesis import strategies as st

from grail.errors import InvalidInput, PasskeyInvalid
from grail.protocol.keystore.passkey import (
    BACKED_UP,
    BACKUP_ELIGIBLE,
    PRESENT,
    VERIFIED,
    Answer,
    Passkey,
    check_answer,
)

CHALLENGE = bytes(range(32))
HERS, OTHER = Signer.of(), Signer.of()
FIXED = Signer.of("EdDSA")
"""Its signatures are all of one length."""


def rule(answer: Answer, by: Signer = HERS, challenge: bytes = CHALLENGE) -> str:
    """By which an answer is refused; nothing where it is taken."""
    try:
        check_answer(by.passkey, answer, challenge)
    except PasskeyInvalid as exc:
        return exc.rule
    return ""


@pytest.mark.parametrize("kind", ["ES256", "EdDSA", "RS256"])
def test_a_good_answer(kind: str) -> None:
    signer = Signer.of(kind)
    answer = signer.answer(CHALLENGE, counter=7)
    assert check_answer(signer.passkey, answer, CHALLENGE) == 7
    assert fido2_takes(signer.passkey, answer, CHALLENGE)


@pytest.mark.parametrize(
    "origin",
    [
        "http://localhost",
        "http://localhost:47246",
        "https://localhost:47245",
        "http://localhost:47245.evil.org",
        "http://localhost:47245/",
        "HTTP://LOCALHOST:47245",
        "http://127.0.0.1:47245",
        "null",
        None,
        7,
    ],
)
def test_W4_W10_an_answer_for_another_page(origin: Any) -> None:
    """Another site, or another program's page on this machine."""
    assert rule(HERS.answer(CHALLENGE, origin=origin)) == "OriginWrong"


def test_W4_a_page_inside_another_one() -> None:
    assert rule(HERS.answer(CHALLENGE, crossOrigin=True)) == "OriginWrong"
    assert rule(HERS.answer(CHALLENGE, crossOrigin="false")) == "OriginWrong"
    assert rule(HERS.answer(CHALLENGE, topOrigin="https://evil.org")) == "OriginWrong"
    assert rule(HERS.answer(CHALLENGE, crossOrigin=None)) == ""  # older browsers say nothing
    assert rule(HERS.answer(CHALLENGE, rp_id="evil.org")) == "OriginWrong"


@pytest.mark.parametrize("flags", [0, PRESENT, VERIFIED])
def test_W5_a_user_who_was_not_verified(flags: int) -> None:
    assert rule(HERS.answer(CHALLENGE, flags=flags)) == "UserUnverified"


def test_W6_a_passkey_that_is_backed_up_and_may_not_be() -> None:
    assert rule(HERS.answer(CHALLENGE, flags=PRESENT | VERIFIED | BACKED_UP)) == "AnswerForm"


@pytest.mark.parametrize("backup", [0, BACKUP_ELIGIBLE, BACKUP_ELIGIBLE | BACKED_UP])
def test_a_stored_passkey_answers_in_every_valid_backup_state(backup: int) -> None:
    """An entry stores no flags, so it still opens after its passkey was synchronised."""
    stored = Passkey.from_fields([HERS.credential, HERS.passkey.key, ORIGIN])
    answer = HERS.answer(CHALLENGE, flags=PRESENT | VERIFIED | backup, counter=3)
    assert check_answer(stored, answer, CHALLENGE) == 3


def test_W6_another_type_key_or_encoding() -> None:
    assert rule(HERS.answer(CHALLENGE, type="webauthn.create")) == "TypeWrong"
    answer = HERS.answer(CHALLENGE)
    for signature in (b"", answer.signature + b"\x00", answer.signature[:-1], bytes(64)):
        assert rule(replace(answer, signature=signature)) == "PasskeyWrong"
    wrong_curve = replace(HERS, key=ec.generate_private_key(ec.SECP256K1()))
    with pytest.raises(InvalidInput, match="must be P-256"):
        _ = wrong_curve.passkey


GOOD = {
    "type": "webauthn.get",
    "challenge": base64url(CHALLENGE),
    "origin": ORIGIN,
    "crossOrigin": False,
}
TEXT = json.dumps(GOOD)


@pytest.mark.parametrize(
    "client",
    [
        TEXT[:-1] + ', "origin": "https://evil.org"}',
        '{"origin": "https://evil.org", ' + TEXT[1:],
        "\ufeff" + TEXT,
        TEXT + "{}",
        TEXT + "\x00",
        TEXT.replace("false", "NaN"),
        "[" * 5_000,
        "[]",
        "7",
        "",
    ],
)
def test_W7_client_data_that_can_be_read_in_two_ways(client: str) -> None:
    assert rule(HERS.answer(CHALLENGE, client=client.encode())) == "AnswerForm"
    assert rule(HERS.answer(CHALLENGE, client=TEXT.encode("utf-16"))) == "AnswerForm"


def test_W7_escapes_are_what_they_stand_for() -> None:
    """JSON's own escapes give the same text to every reader."""
    assert rule(HERS.answer(CHALLENGE, client=TEXT.replace("web", "\\u0077eb").encode())) == ""


def test_W9_another_users_passkey() -> None:
    theirs = OTHER.answer(CHALLENGE)
    assert rule(theirs) == "PasskeyWrong"
    assert rule(replace(HERS.answer(CHALLENGE), credential=b"other")) == "PasskeyWrong"


def test_W2_an_answer_to_another_question() -> None:
    assert rule(HERS.answer(CHALLENGE), challenge=bytes(32)) == "ChallengeWrong"
    padded = TEXT.replace(GOOD["challenge"], GOOD["challenge"] + "=")  # type: ignore[operator]
    assert rule(HERS.answer(CHALLENGE, client=padded.encode())) == "ChallengeWrong"


ORIGINS = st.sampled_from([ORIGIN, "http://localhost", "https://evil.org", ORIGIN + "/"])
SAID = st.fixed_dictionaries(
    {
        "type": st.sampled_from(["webauthn.get", "webauthn.get", "webauthn.create"]),
        "origin": st.one_of(st.just(ORIGIN), ORIGINS),
        "crossOrigin": st.sampled_from([False, False, None, True]),
        "topOrigin": st.sampled_from([None, None, None, "https://evil.org"]),
        "rp_id": st.sampled_from(["localhost", "localhost", "evil.org"]),
        "flags": st.sampled_from([5, 5, 5, 0, 1, 4, 0x1D]),
        "counter": st.integers(0, 2**32 - 1),
    }
)


@settings(max_examples=sample_size(150))
@given(SAID, st.booleans(), st.sampled_from([CHALLENGE, CHALLENGE, bytes(32)]))
def test_verdicts_are_those_of_fido2(said: dict[str, Any], hers: bool, challenge: bytes) -> None:
    answer = (HERS if hers else OTHER).answer(challenge, **said)
    assert (rule(answer) == "") == fido2_takes(HERS.passkey, answer, CHALLENGE)


@settings(max_examples=sample_size(60))
@given(st.data())
def test_any_changed_byte_is_refused(data: st.DataObject) -> None:
    answer = FIXED.answer(CHALLENGE)
    name = data.draw(st.sampled_from(["authenticator", "client", "signature", "credential"]))
    raw = bytearray(getattr(answer, name))
    raw[data.draw(st.integers(0, len(raw) - 1))] ^= data.draw(st.integers(1, 255))
    assert rule(replace(answer, **{name: bytes(raw)}), FIXED)


@pytest.mark.parametrize(
    "origin", ["http://evil.org", "https://", "localhost", "https://a b", ORIGIN + "\n"]
)
def test_passkeys_of_pages_that_can_have_none(origin: str) -> None:
    with pytest.raises(InvalidInput, match="origin"):
        _ = replace(HERS, origin=origin).passkey
