"""Decides whether a key in AWS KMS is safe enough to encrypt the data that an enclave stores.

The key's policy must let only accepted builds of the enclave use the key. It must let nobody change
the policy, not even the key's owner, because the owner's credentials can be stolen. So it may allow
only the actions in `USE`, for those builds, and the actions in `HARMLESS`.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Mapping, Sequence
from typing import Any, Final

from grail.errors import InvalidInput

USE: Final = frozenset({"kms:decrypt", "kms:generatedatakey"})
"""The actions for which enclaves use the key."""

HARMLESS: Final = frozenset(
    {
        *("kms:describekey", "kms:getkeypolicy", "kms:listgrants", "kms:listkeypolicies"),
        *("kms:getkeyrotationstatus", "kms:listresourcetags"),
        *("kms:enablekey", "kms:disablekey", "kms:schedulekeydeletion", "kms:cancelkeydeletion"),
    }
)
"""Actions that read the key's settings, or that disable or delete the key, or undo that. Without
the key an operator may have to leave the network, but no secret is revealed."""

IMAGE: Final = frozenset({"kms:recipientattestation:imagesha384", "kms:recipientattestation:pcr0"})
"""The condition keys that name a build. They match only calls with an attestation document of an
enclave that runs this build."""

EQUAL: Final = frozenset({"StringEquals", "StringEqualsIgnoreCase"})
"""The comparisons in a policy that fail if a call has no attestation document. Comparisons whose
names end in IfExists would let such a call pass."""

MADE: Final = {
    "Origin": "AWS_KMS",  # with another origin, the key's owner may know the key
    "MultiRegion": False,  # a replica in another region could have a different policy
    "KeySpec": "SYMMETRIC_DEFAULT",
    "KeyUsage": "ENCRYPT_DECRYPT",
}

HINT: Final = "make a new key with the policy in docs/internals/sealed-storage.md"


def check(
    metadata: Mapping[str, Any],
    policy: str,
    grants: Sequence[Any],
    images: Collection[str],
) -> None:
    """Raise `InvalidInput` unless only these builds can ever use the key.

    - `metadata`: from DescribeKey.
    - `policy`: from GetKeyPolicy.
    - `grants`: from ListGrants.
    - `images`: PCR0 of each accepted build, in hexadecimal.
    """
    for name, expected in MADE.items():
        if metadata.get(name) != expected:
            raise _unsafe_key_error(f"{name} {metadata.get(name)!r}", f"{expected!r}")
    if grants:
        raise _unsafe_key_error(f"{len(grants)} grants, which let others use it", "none")
    try:
        statements = json.loads(policy, object_pairs_hook=_reject_duplicate_keys)["Statement"]
    except (ValueError, KeyError, TypeError, RecursionError) as exc:
        raise _unsafe_key_error(
            f"a policy that cannot be read ({type(exc).__name__})", "JSON"
        ) from exc
    for statement in _as_list(statements):
        if not isinstance(statement, dict):
            raise _unsafe_key_error("a statement that is not a JSON object", "only objects")
        if statement.get("Effect") != "Deny":  # a denial allows nothing
            _check_allow_statement(statement, {image.lower() for image in images})


def _check_allow_statement(statement: Mapping[str, Any], images: Collection[str]) -> None:
    unknown = statement.keys() - {"Sid", "Effect", "Principal", "Action", "Resource", "Condition"}
    if unknown or statement.get("Effect") != "Allow":
        raise _unsafe_key_error(
            f"a statement with {', '.join(sorted(unknown)) or 'no effect'}", "Allow, Action"
        )
    actions = {str(each).lower() for each in _as_list(statement.get("Action"))}
    if forbidden := sorted(actions - USE - HARMLESS):
        raise _unsafe_key_error(
            f"a policy that allows {forbidden[0][:60]}", "one that nobody can change or evade"
        )
    if not actions & USE:
        return
    allowed_images = _read_allowed_images(statement.get("Condition"))
    if not allowed_images:
        raise _unsafe_key_error(
            "a policy that lets callers outside enclaves use the key", "a condition on PCR0"
        )
    if unaccepted := sorted(allowed_images - set(images)):
        raise _unsafe_key_error(
            f"a policy for the build with PCR0 {unaccepted[0][:24]}..", "accepted builds"
        )


def _read_allowed_images(condition: Any) -> set[str]:
    """Return the builds to which a condition limits the callers. Empty if it sets no such limit."""
    images = set()
    for operator, pairs in condition.items() if isinstance(condition, dict) else ():
        if operator in EQUAL and isinstance(pairs, dict):
            for key, values in pairs.items():
                if key.lower() in IMAGE:
                    images |= {str(each).lower() for each in _as_list(values)}
    return images


def _as_list(value: Any) -> list[Any]:
    """Return the value as a list. In a policy, a single item needs no array."""
    return value if isinstance(value, list) else [value]


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Make a JSON object. Raises `ValueError` for a duplicate name.

    Parsers treat duplicate names differently, so AWS and this module could disagree on what the
    policy says.
    """
    members = dict(pairs)
    if len(members) != len(pairs):
        raise ValueError("a name occurs twice")
    return members


def _unsafe_key_error(got: str, expected: str) -> InvalidInput:
    return InvalidInput(f"the key service's key: got {got}, expected {expected}", hint=HINT)
