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

HINT: Final = "make a new key with the policy in docs/explanation/sealed-storage.md"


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
            raise _unfit(f"{name} {metadata.get(name)!r}", f"{expected!r}")
    if grants:
        raise _unfit(f"{len(grants)} grants, which let others use it", "none")
    try:
        statements = json.loads(policy, object_pairs_hook=_once)["Statement"]
    except (ValueError, KeyError, TypeError, RecursionError) as exc:
        raise _unfit(f"a policy that cannot be read ({type(exc).__name__})", "JSON") from exc
    for statement in _listed(statements):
        if not isinstance(statement, dict):
            raise _unfit("a statement that is not a JSON object", "only objects")
        if statement.get("Effect") != "Deny":  # a denial allows nothing
            _check_allowed(statement, {image.lower() for image in images})


def _check_allowed(statement: Mapping[str, Any], images: Collection[str]) -> None:
    unknown = statement.keys() - {"Sid", "Effect", "Principal", "Action", "Resource", "Condition"}
    if unknown or statement.get("Effect") != "Allow":
        raise _unfit(
            f"a statement with {', '.join(sorted(unknown)) or 'no effect'}", "Allow, Action"
        )
    actions = {str(each).lower() for each in _listed(statement.get("Action"))}
    if more := sorted(actions - USE - HARMLESS):
        raise _unfit(f"a policy that allows {more[0][:60]}", "one that nobody can change or evade")
    if not actions & USE:
        return
    named = _images(statement.get("Condition"))
    if not named:
        raise _unfit(
            "a policy that lets callers outside enclaves use the key", "a condition on PCR0"
        )
    if strange := sorted(named - set(images)):
        raise _unfit(f"a policy for the build with PCR0 {strange[0][:24]}..", "accepted builds")


def _images(condition: Any) -> set[str]:
    """Return the builds to which a condition limits the callers. Empty if it sets no such limit."""
    found = set()
    for operator, pairs in condition.items() if isinstance(condition, dict) else ():
        if operator in EQUAL and isinstance(pairs, dict):
            for key, values in pairs.items():
                if key.lower() in IMAGE:
                    found |= {str(each).lower() for each in _listed(values)}
    return found


def _listed(value: Any) -> list[Any]:
    """Return the value as a list. In a policy, a single item needs no array."""
    return value if isinstance(value, list) else [value]


def _once(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Make a JSON object. Raises `ValueError` for a duplicate name.

    Parsers treat duplicate names differently, so AWS and this module could disagree on what the
    policy says.
    """
    made = dict(pairs)
    if len(made) != len(pairs):
        raise ValueError("a name occurs twice")
    return made


def _unfit(got: str, expected: str) -> InvalidInput:
    return InvalidInput(f"the key service's key: got {got}, expected {expected}", hint=HINT)
