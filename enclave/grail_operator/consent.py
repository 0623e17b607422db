"""The checks before an operator accepts a charter or a proposal that somebody else has made."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import fields
from typing import Final

from grail.bitcoin.network import REGTEST, Network
from grail.contract.ceremony.keys import Keys
from grail.errors import FoundingInvalid, InvalidInput
from grail.node.own_node import CHAINS
from grail.protocol.attestation.root import AWS_ROOT
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter
from grail.protocol.requests.attesting import Attesting, Image
from grail.protocol.requests.configuration import Configuration

DIGITS: Final = 24
"""Number of hex digits of PCR0 by which an operator names a build: 96 bits."""


def short(build: Image) -> str:
    """Return the digits that name a build."""
    return build[0].hex()[:DIGITS]


def check_cards(listed: Sequence[Card], given: Collection[Card], where: str) -> None:
    """Raise unless each listed card is among those that the operator got from their owners.

    `where` names the list, such as "charter". Raises `FoundingInvalid` CardSwapped, or
    `InvalidInput` if cards were not given.
    """
    for card in listed:
        same = [each for each in given if each.name == card.name]
        if same and card not in same:
            raise FoundingInvalid(
                "CardSwapped",
                f"the {where} has another card of {card.name} than the one that you have",
                got=f"{card.fingerprint} at {card.url}",
                expected=f"{same[0].fingerprint} at {same[0].url}",
                hint=f"ask {card.name} which card is his, and do not use this {where} before",
            )
    if unknown := [card.name for card in listed if card not in given]:
        raise InvalidInput(
            f"the {where} has cards that you did not give: {', '.join(unknown)}",
            hint=f"get each card from its owner, not from the {where}'s maker, and name the files "
            f"after the {where}",
        )


def check_builds(
    builds: Collection[Image], known: Collection[Image], named: Sequence[str], cards: Sequence[Card]
) -> None:
    """Raise `FoundingInvalid` BuildWrong for a build that is neither known nor named.

    Any accepted build gets a share of the group key, so an operator must name each one that he
    does not run himself. `cards` say who runs which.
    """
    if unfit := [each for each in named if len(each.strip()) < DIGITS]:
        raise InvalidInput(f"build: got {unfit[0]!r}, expected at least {DIGITS} digits of PCR0")
    digits = tuple(each.strip().lower() for each in named)
    for build in sorted(builds):
        if build not in known and not build[0].hex().startswith(digits):
            owners = ", ".join(card.name for card in cards if card.build == build)
            raise FoundingInvalid(
                "BuildWrong",
                f"the build of {owners} is not accepted" if owners else "a new build is proposed",
                got=short(build),
                expected=", ".join(sorted(map(short, known))),
                hint=f"if you have checked what it runs, add: --accept-build {short(build)}",
            )


def check_founder(
    charter: Charter, own: Card, cards: Collection[Card], builds: Sequence[str]
) -> None:
    """Raise `FoundingInvalid` or `InvalidInput` unless this founder can accept the charter."""
    if own.name not in {card.name for card in charter.cards}:
        raise FoundingInvalid(
            "CardMissing",
            f"{own.name} is not among the charter's founders",
            hint="to join a network that exists, run its invite",
        )
    others = [card for card in cards if card.name != own.name]
    check_cards(charter.cards, [own, *others], "charter")
    if left_out := [card.name for card in others if card not in charter.cards]:
        raise FoundingInvalid(
            "CardMissing",
            f"the charter leaves out {', '.join(left_out)}",
            hint="if that was agreed, give only the founders' cards",
        )
    check_builds(charter.attesting.images, [own.build], builds, charter.cards)
    check_policy(charter)


def check_policy(charter: Charter) -> None:
    """Raise `FoundingInvalid` CharterInvalid if a limit or rule is not what `found` writes."""
    given, network, attesting = charter.policy, charter.policy.network, charter.attesting
    chain = CHAINS.get(network.chain.name, REGTEST)
    is_alone = any(bundle.setup.single_party for bundle in charter.parsed_bundles)
    usual = Configuration(
        Network(chain, network.grail_outpoint, network.k),
        given.pinned,
        given.zkbtc_vk,
        given.operators,
        given.quorum,
        single_party=is_alone and chain == REGTEST,
        attesting=Attesting(attesting.root, attesting.images),
    )
    for got, expected in ((network, usual.network), (attesting, usual.attesting), (given, usual)):
        for name in (each.name for each in fields(got)):
            if getattr(got, name) != getattr(expected, name):
                raise FoundingInvalid(
                    "CharterInvalid",
                    f"the charter's {name} is not the one that this version writes",
                    got=str(getattr(got, name))[:200],
                    expected=str(getattr(expected, name))[:200],
                    hint="make the charter with the same version of Grail Pro",
                )


def check_ceremony(keys: Keys, *, trusts_keys: bool, trusts_ptau: bool) -> None:
    """Raise `FoundingInvalid` if people whom the operator does not trust could forge proofs.

    `trusts_keys` accepts keys without his own contribution, and `trusts_ptau` any powers of tau.
    """
    if not (keys.mine or trusts_keys):
        names = ", ".join(each.name for each in keys.contributors)
        raise FoundingInvalid(
            "NotContributed",
            f"this user has not contributed to the keys: together, {names} can forge proofs",
            hint="run `grail keys contribute`, and ask for a new charter. If you contributed with "
            "snarkjs or elsewhere, or trust one of them, add --trust-keys",
        )
    if not (keys.hermez or trusts_ptau):
        raise FoundingInvalid(
            "PtauUnknown",
            "the powers of tau are not those of the Hermez ceremony: their makers can forge proofs",
            hint="begin the ceremony with a Hermez file. If you trust the makers, add --trust-ptau",
        )


def check_nitro(charter: Charter) -> None:
    """Raise `FoundingInvalid` RootWrong unless only AWS's hardware can attest in this network."""
    if charter.attesting.root != AWS_ROOT or charter.authority:
        raise FoundingInvalid(
            "RootWrong",
            "this operator runs on AWS Nitro, but the charter trusts another root certificate",
            got=charter.attesting.root.hex(),
            expected=AWS_ROOT.hex(),
            hint="all operators of a network run on Nitro, or all are emulated",
        )
