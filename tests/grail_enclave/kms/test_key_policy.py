"""Which keys of the key service an enclave seals under, and each way round that it refuses."""

from __future__ import annotations

import json

import pytest

from grail.errors import InvalidInput
from grail_devnet.aws.kms_keys import build_key_policy
from grail_enclave.kms.key_policy import MADE, check

IMAGE, OTHER = "ab" * 48, "cd" * 48
OWNER = {"AWS": "arn:aws:iam::111122223333:root"}


def test_a_key_for_accepted_builds_alone_is_taken():
    check(MADE, build_key_policy("111122223333", [IMAGE.upper()]), [], [IMAGE])
    check(MADE, build_key_policy("111122223333", [IMAGE, OTHER]), [], [OTHER, IMAGE])


def changed(**parts):
    """A good policy whose first statement has these parts otherwise; None: not at all."""
    made = json.loads(build_key_policy("111122223333", [IMAGE]))
    first = made["Statement"][0] | parts
    made["Statement"][0] = {name: part for name, part in first.items() if part is not None}
    return json.dumps(made)


def more(**parts):
    """A good policy with another statement."""
    made = json.loads(build_key_policy("111122223333", [IMAGE]))
    extra = {"Effect": "Allow", "Principal": OWNER, "Resource": "*", **parts}
    return json.dumps({**made, "Statement": [*made["Statement"], extra]})


PCR0 = "kms:RecipientAttestation:PCR0"


@pytest.mark.parametrize(
    "text",
    [
        changed(Condition=None),
        changed(Condition={"StringEqualsIgnoreCase": {PCR0: [IMAGE, OTHER]}}),
        changed(Condition={"StringEqualsIgnoreCase": {PCR0: []}}),
        changed(Condition={"StringEqualsIgnoreCase": {"kms:RecipientAttestation:PCR1": IMAGE}}),
        changed(Condition={"StringEqualsIfExists": {PCR0: IMAGE}}),
        changed(Condition={"StringNotEquals": {PCR0: IMAGE}}),
        changed(Condition={"ForAllValues:StringEquals": {PCR0: IMAGE}}),
        changed(Condition={"StringLike": {PCR0: "*"}}),
        changed(Action="kms:*"),
        changed(Action=None, NotAction="kms:PutKeyPolicy"),
        changed(Principal=None, NotPrincipal=OWNER),
        changed(Effect="allow"),
        *(
            more(Action=action)
            for action in (
                *("kms:PutKeyPolicy", "kms:CreateGrant", "kms:ReEncryptFrom", "kms:Encrypt", "*"),
                *("kms:Decrypt", "KMS:DECRYPT", "kms:GenerateDataKey*", "kms:ReplicateKey"),
                "kms:De?rypt",
            )
        ),
        '{"Statement": [], "Statement": [{}]}',
        '{"Statement": ["Allow"]}',
        "[]",
        "",
        "[" * 100_000,
    ],
)
def test_P22_a_policy_that_leaves_a_way_for_others_is_refused(text):
    with pytest.raises(InvalidInput, match="the key service's key"):
        check(MADE, text, [], [IMAGE])


@pytest.mark.parametrize(
    "metadata",
    [
        {**MADE, "Origin": "EXTERNAL"},
        {**MADE, "Origin": "EXTERNAL_KEY_STORE"},
        {**MADE, "MultiRegion": True},
        {**MADE, "KeySpec": "RSA_2048"},
        {},
    ],
)
def test_P22_a_key_that_its_owner_knows_or_has_elsewhere_is_refused(metadata):
    with pytest.raises(InvalidInput, match="the key service's key"):
        check(metadata, build_key_policy("111122223333", [IMAGE]), [], [IMAGE])


def test_P22_a_key_with_grants_is_refused():
    with pytest.raises(InvalidInput, match="1 grants"):
        check(MADE, build_key_policy("111122223333", [IMAGE]), [{"GrantId": "1"}], [IMAGE])


def test_what_may_be_denied_or_deleted_costs_no_secret():
    check(MADE, more(Effect="Deny", Action="kms:*"), [], [IMAGE])
    check(MADE, more(Action=["kms:ScheduleKeyDeletion", "kms:DisableKey"]), [], [IMAGE])
