"""Invariants I5 and I6 on the book: what the slow model says of an entry, where else a proof fits.

Both are functions of the book alone, so they are asked once per process and entry.
"""

from __future__ import annotations

from model_sample import Sample
from reference_models import slow_rules, slow_stages
from reference_models.slow_reading import No

from grail.errors import SpellIncorrect
from simulation.book import Entry, book
from simulation.crew import per_crew
from simulation.unsafe import Unsafe


def plainly(entry: Entry) -> Sample:
    """An entry for the slow model: bytes, and what an enclave knows by itself."""
    built = entry.built
    context = built.context
    return Sample(
        built.tx.serialize_unsigned(),
        tuple(built.prevouts),
        {vk: bundle.serialize() for vk, bundle in built.bundles.items()},
        context.record,
        context.network,
    )


@per_crew
def slow_verdict(name: str) -> str | list[slow_rules.Facts]:
    """The slow model's verdict on an entry: a refusal's name, or each stage's facts and digests.

    The last of its steps is about proofs, which it knows as ideal ones only: it is left out here,
    and what the real ones must show is compared instead.
    """
    try:
        return slow_stages.list_facts(plainly(book()[name]))
    except No as no:
        return str(no)


def check_models_agree(entry: Entry) -> None:
    """Raise `Unsafe` unless the slow model takes this entry with the same facts."""
    slow = slow_verdict(entry.name)
    fast = [
        {
            bytes(found.contract): (tuple(found.facts), found.digest)
            for found in stage.contracts
            if found.action is not None
        }
        for stage in entry.checked.stages
    ]
    if slow != fast:
        raise Unsafe(f"I5: {entry.name}: {slow if isinstance(slow, str) else 'other facts'}")


@per_crew
def check_bound(name: str) -> None:
    """Raise `Unsafe` when a proof of this entry fits any other of the book (I6).

    A raise of the same family has the same spell and outputs, so it shares the proof (section 3).
    """
    entry = book()[name]
    ours = [proof.proof for stage in entry.built.stages for proof in stage.spell.proofs]
    for other in book().values():
        if not other.honest or other.family == entry.family:
            continue
        if len(other.built.acts) != len(ours):
            continue
        try:
            other.built.with_act_proofs(ours).check()
        except SpellIncorrect:
            continue
        raise Unsafe(f"I6: the proof of {name} is accepted in {other.name}")
