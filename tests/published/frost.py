"""FROST: RFC 9591 with the hashes of its taproot suite, and the groups of BIP 445.

The extension draws its nonces and polynomials itself, so the cases are put to tests/plain_frost.py,
which tests/grail/crypto shows to agree with it.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any

from reference_models import plain_frost as plain

from grail.crypto.frost import GroupKey
from grail.errors import InvalidInput
from grail.types import XOnlyKey
from published.ledger import Case

SUITE = "another suite of RFC 9591, whose signatures are not BIP 340's"
REPAIR = "repairing a share: a lost one is dealt anew with all others"
FORMS = "how another library writes its objects; ours have forms of their own"
FACTORS = "BIP 445 binds nonces by one factor, RFC 9591 by one for each signer"


def same(found: object, expected: object) -> None:
    """Raise unless they are equal."""
    if found != expected:
        raise AssertionError(f"got {found!r}, expected {expected!r}")


def cases(folder: Path) -> Iterator[Case]:
    """One suite's examples in full, and of BIP 445 what does not hang on how nonces are bound."""
    for file in sorted((folder / "frost" / "frost-secp256k1").glob("*.json")):
        yield Case(f"frost-secp256k1 {file.stem}", None, SUITE)
    suite = folder / "frost" / "frost-secp256k1-tr"
    for name in ("vectors", "vectors-big-identifier"):
        yield from _signing(name, json.loads((suite / f"{name}.json").read_text()))
    yield from _generation(json.loads((suite / "vectors_dkg.json").read_text())["inputs"])
    invalid = json.loads((suite / "elements.json").read_text())["elements"]["invalid_element"]
    yield Case("invalid element", partial(_no_point, bytes.fromhex(invalid)))
    yield Case("repair-share", None, REPAIR)
    yield Case("samples", None, FORMS)
    for file in sorted((folder / "bip445").glob("*.json")):
        whole = json.loads(file.read_text())
        for group in whole.get("test_groups", [whole]):
            if "thresh_pk" in group and "n" in group:
                yield Case(f"{file.stem} group {group['tg_id']}", partial(_group, group))
            for kind in sorted(group):
                if kind.endswith("_tests"):
                    for place in range(len(group[kind])):
                        yield Case(f"{file.stem} {kind} {place}", None, FACTORS)


def _signing(name: str, example: dict[str, Any]) -> Iterator[Case]:
    given, first = example["inputs"], example["round_one_outputs"]["outputs"]
    shares = {
        one["identifier"]: int(one["participant_share"], 16) for one in given["participant_shares"]
    }
    nonces, listed = {}, {}
    for one in first:
        seat = one["identifier"]
        drawn = [bytes.fromhex(one[f"{kind}_nonce_randomness"]) for kind in ("hiding", "binding")]
        nonces[seat] = (plain.nonce(shares[seat], drawn[0]), plain.nonce(shares[seat], drawn[1]))
        listed[seat] = plain.commitments(nonces[seat])
    key = plain.read(bytes.fromhex(given["verifying_key_key"]))
    package = plain.Package(key, listed, bytes.fromhex(given["message"]))
    for one in first:
        seat = one["identifier"]
        for found, kind in zip(nonces[seat], ("hiding", "binding"), strict=True):
            yield Case(
                f"{name} {kind} nonce {seat}",
                partial(same, plain.number(found).hex(), one[f"{kind}_nonce"]),
            )
        expected = one["hiding_nonce_commitment"] + one["binding_nonce_commitment"]
        yield Case(f"{name} commitments {seat}", partial(same, listed[seat].hex(), expected))
        factor = plain.number(package.factors[seat]).hex()
        yield Case(f"{name} factor {seat}", partial(same, factor, one["binding_factor"]))
    parts = {seat: package.part(seat, nonces[seat], shares[seat]) for seat in nonces}
    for one in example["round_two_outputs"]["outputs"]:
        seat = one["identifier"]
        yield Case(f"{name} share {seat}", partial(same, parts[seat].hex(), one["sig_share"]))
    signature = package.signature(parts.values()).hex()
    yield Case(f"{name} signature", partial(same, signature, example["final_output"]["sig"]))


def _generation(given: dict[str, Any]) -> Iterator[Case]:
    known = {int(seat): one for seat, one in given.items() if seat.isdecimal()}
    members = {
        seat: plain.Member(seat, [int(one["signing_key"], 16), int(one["coefficient"], 16)])
        for seat, one in known.items()
    }
    firsts = {
        seat: members[seat].commitments + bytes.fromhex(one["proof_of_knowledge"])
        for seat, one in known.items()
    }
    for seat, one in known.items():
        commitments = "".join(one["vss_commitments"])
        yield Case(f"dkg commitments {seat}", partial(same, firsts[seat][:66].hex(), commitments))
        yield Case(f"dkg proof {seat}", partial(same, plain.proven(seat, firsts[seat], 2), True))
        parts = {o: plain.value(m.polynomial, seat) for o, m in members.items() if o != seat}
        written = {str(other): plain.number(part).hex() for other, part in parts.items()}
        yield Case(f"dkg packets {seat}", partial(same, written, one["signing_shares"]))
        # Theirs are shares of the key before it is made even; ours of the one that signs.
        share = plain.finished(members[seat], firsts, parts)
        sign = 1 if given["verifying_key"].startswith("02") else -1
        found = [plain.number(sign * share.secret).hex(), share.group.key.hex()]
        expected = [one["signing_share"], given["verifying_key"][2:]]
        yield Case(f"dkg share {seat}", partial(same, found, expected))


def _no_point(element: bytes) -> None:
    try:
        GroupKey(1, XOnlyKey(element[1:]), {1: element})
    except InvalidInput:
        return
    raise AssertionError("taken for a point")


def _group(group: dict[str, Any]) -> None:
    """Its members' seats are counted from 0; what follows them in the list is no member's."""
    key = plain.read(bytes.fromhex(group["thresh_pk"]))
    public = [plain.read(bytes.fromhex(one)) for one in group["pubshares"][: group["n"]]]
    (key, *public), _ = plain.evened([key, *public])
    shares = {seat: plain.write(one) for seat, one in enumerate(public, 1)}
    taken = GroupKey(group["t"], XOnlyKey(plain.write(key)[1:]), shares)
    same(taken.quorum, group["t"])
    for secret, one in zip(
        group.get("secshares", ()), group["pubshares"][: group["n"]], strict=False
    ):
        same(plain.write(plain.times(int(secret, 16))).hex(), one.lower())
