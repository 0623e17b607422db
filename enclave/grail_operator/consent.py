"""The checks before an operator accepts a charter or a proposal that somebody else has made."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import fields
from typing import Final

from grail.bitcoin.network import REGTEST, Network
from grail.contract.circuits.ceremony.keys import Keys
from grail.errors import FoundingInvalid, InvalidInput
from grail.node.cluster_limits import MAX_UNCONFIRMED
from grail.node.own_node import CHAINS
from grail.protocol.attestation.root import AWS_ROOT
from grail.protocol.founding.card import Card
from grail.protocol.founding.charter import Charter
from grail.protocol.requests.attesting import Attesting, Image
from grail.protocol.requests.configuration import Configuration

BUILD_ID_DIGITS: Final = 24
"""Number of hex digits of PCR0 by which an operator names a build: 96 bits."""


def format_build_id(build: Image) -> str:
    """Return the digits that name a build."""
    return build[0].hex()[:BUILD_ID_DIGITS]


def check_cards(listed_cards: Sequence[Card], trusted_cards: Collection[Card], source: str) -> None:
    """Raise unless each listed card is among those that the operator got from their owners.

    `source` names the list, such as "charter". Raises `FoundingInvalid` CardSwapped, or
    `InvalidInput` if cards were not given.
    """
    for card in listed_cards:
        namesakes = [
            trusted_card for trusted_card in trusted_cards if trusted_card.name == card.name
        ]
        if namesakes and card not in namesakes:
            raise FoundingInvalid(
                "CardSwapped",
                f"the {source} has a card of {card.name} that differs from yours",
                got=f"{card.fingerprint} at {card.url}",
                expected=f"{namesakes[0].fingerprint} at {namesakes[0].url}",
                hint=f"ask {card.name} which card is theirs before you use this {source}",
            )
    if unknown_names := [card.name for card in listed_cards if card not in trusted_cards]:
        raise InvalidInput(
            f"the {source} has cards that you did not pass: {', '.join(unknown_names)}",
            hint=f"get each card from its owner, not from the {source}'s creator, and list the "
            f"files after the {source}",
        )


def check_builds(
    builds: Collection[Image],
    trusted_builds: Collection[Image],
    accepted_prefixes: Sequence[str],
    cards: Sequence[Card],
) -> None:
    """Raise `FoundingInvalid` BuildWrong for a build that is neither trusted nor accepted.

    Any accepted build gets a share of the group key, so an operator must name each one that he
    does not run himself. `cards` say who runs which.
    """
    if too_short := [
        prefix for prefix in accepted_prefixes if len(prefix.strip()) < BUILD_ID_DIGITS
    ]:
        raise InvalidInput(
            f"build: got {too_short[0]!r}, expected at least {BUILD_ID_DIGITS} digits of PCR0"
        )
    prefixes = tuple(prefix.strip().lower() for prefix in accepted_prefixes)
    for build in sorted(builds):
        if build not in trusted_builds and not build[0].hex().startswith(prefixes):
            owners = ", ".join(card.name for card in cards if card.build == build)
            raise FoundingInvalid(
                "BuildWrong",
                f"the build of {owners} is not accepted" if owners else "a new build is proposed",
                got=format_build_id(build),
                expected=", ".join(sorted(map(format_build_id, trusted_builds))),
                hint="if you have checked what it runs, add: "
                f"--accept-build {format_build_id(build)}",
            )


def check_charter_for_founder(
    charter: Charter, own_card: Card, cards: Collection[Card], builds: Sequence[str]
) -> None:
    """Raise `FoundingInvalid` or `InvalidInput` unless this founder can accept the charter."""
    if own_card.name not in {card.name for card in charter.cards}:
        raise FoundingInvalid(
            "CardMissing",
            f"{own_card.name} is not among the charter's founders",
            hint="to join an existing network, run its invite",
        )
    other_cards = [card for card in cards if card.name != own_card.name]
    check_cards(charter.cards, [own_card, *other_cards], "charter")
    if omitted_names := [card.name for card in other_cards if card not in charter.cards]:
        raise FoundingInvalid(
            "CardMissing",
            f"the charter omits {', '.join(omitted_names)}",
            hint="if that was agreed, pass only the founders' cards",
        )
    check_builds(charter.attesting.images, [own_card.build], builds, charter.cards)
    check_policy(charter)


def check_policy(charter: Charter) -> None:
    """Raise `FoundingInvalid` CharterInvalid if a limit or rule is not what `found` writes."""
    policy = charter.policy
    network = charter.policy.network
    attesting = charter.attesting
    chain = CHAINS.get(network.chain.name, REGTEST)
    is_single_party = any(bundle.setup.single_party for bundle in charter.parsed_bundles)
    standard_policy = Configuration(
        Network(chain, network.grail_outpoint, network.k),
        policy.pinned,
        policy.zkbtc_vk,
        policy.operators,
        policy.quorum,
        max_unconfirmed=min(policy.max_unconfirmed, MAX_UNCONFIRMED),
        single_party=is_single_party and chain == REGTEST,
        attesting=Attesting(attesting.root, attesting.images),
    )
    for actual, expected in (
        (network, standard_policy.network),
        (attesting, standard_policy.attesting),
        (policy, standard_policy),
    ):
        for name in (field.name for field in fields(actual)):
            if getattr(actual, name) != getattr(expected, name):
                raise FoundingInvalid(
                    "CharterInvalid",
                    f"the charter's {name} is not the one that this version writes",
                    got=str(getattr(actual, name))[:200],
                    expected=str(getattr(expected, name))[:200],
                    hint="create the charter with the same version of Grail Pro",
                )


def check_ceremony(keys: Keys, *, trusts_keys: bool, trusts_ptau: bool) -> None:
    """Raise `FoundingInvalid` if people whom the operator does not trust could forge proofs.

    `trusts_keys` accepts keys without his own contribution, and `trusts_ptau` any powers of tau.
    """
    if not (keys.mine or trusts_keys):
        names = ", ".join(contributor.name for contributor in keys.contributors)
        raise FoundingInvalid(
            "NotContributed",
            f"this user has not contributed to the keys: together, {names} can forge proofs",
            hint="run `grail keys contribute`, and ask for a new charter. If you contributed with "
            "snarkjs or elsewhere, or trust one of them, add --trust-keys",
        )
    if not (keys.hermez or trusts_ptau):
        raise FoundingInvalid(
            "PtauUnknown",
            "the powers of tau are not those of the Hermez ceremony: "
            "their creators can forge proofs",
            hint="begin the ceremony with a Hermez file. If you trust the creators, "
            "add --trust-ptau",
        )


def check_nitro_root(charter: Charter) -> None:
    """Raise `FoundingInvalid` RootWrong unless only AWS's hardware can attest in this network."""
    if charter.attesting.root != AWS_ROOT or charter.authority:
        raise FoundingInvalid(
            "RootWrong",
            "this operator runs on AWS Nitro, but the charter trusts another root certificate",
            got=charter.attesting.root.hex(),
            expected=AWS_ROOT.hex(),
            hint="run all operators of a network on Nitro, or emulate all of them",
        )
