"""Finds hashes that anybody can guess, and code that probably shows what should be hidden."""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from grail.contract.app_class.parameters import find_private_parameters, iter_parameters
from grail.contract.app_class.secret import Secret
from grail.contract.app_class.utxo_classes import MainUtxo
from grail.contract.checks.privacy.dataflow import (
    HASHES,
    SHOWS,
    Dataflow,
    InputSource,
    get_parameter_name,
    list_shown_parameters,
)
from grail.contract.checks.privacy.forks import iter_forks
from grail.contract.datatypes.abi.composites import NOTE_PART
from grail.contract.datatypes.abi.defined import count_words
from grail.contract.datatypes.bytes32.halves import list_piece_input_names
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.composites.packed import Packed, list_leaf_classes
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.maps.hashes import Hash, Note
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.execution.traced.call import TracedCall
from grail.contract.language.doubts import Leak
from grail.contract.reflection.source import locate_function
from grail.protocol.charms.fact_list import Name
from grail.zk.r1cs import ONE

SourceLine = tuple[str, int]

Finding = tuple[SourceLine, str]


def find_likely_leaks(
    app: type[MainUtxo], runs: Mapping[str, Sequence[TracedCall]]
) -> Iterator[Finding]:
    """Yield the line and the text of each `PrivacyWarning` about a class."""
    for calls in filter(None, runs.values()):
        types = dict(iter_parameters(calls[0].method, app))
        has_secret = any(type_ in (Note, Secret) for type_ in types.values())
        if has_secret and len(calls) > 1:
            flows = [Dataflow.from_parameters(call, types) for call in calls]
            yield from _find_revealing_forks(flows)


def find_certain_leaks(
    app: type[MainUtxo], runs: Mapping[str, Sequence[TracedCall]]
) -> Iterator[Leak]:
    """Yield each published hash from which anybody can find a private value or a member."""
    for calls in filter(None, runs.values()):
        types = dict(iter_parameters(calls[0].method, app))
        private_names = find_private_parameters(calls[0].method, app)
        has_private_key = any(_list_salt_inputs(name, types[name]) for name in private_names)
        may_link = Note in types.values() or has_private_key
        if not (private_names or may_link):
            continue
        flows = [Dataflow.from_parameters(call, types) for call in calls]
        for flow in flows if private_names else ():
            yield from _find_unsalted_hashes(flow, types, private_names)
        for flow in flows if may_link else ():
            yield from _find_linking_hashes(flow)


# ---- forks in an action with a note or a secret


def _find_revealing_forks(flows: Sequence[Dataflow]) -> Iterator[Finding]:
    """Find the forks that alone show an argument, because both paths have the same effects.

    An argument that any path publishes is no secret, as the bid that an auction's reveal opens.
    """
    published = {name for flow in flows for name in flow.published_inputs}
    effects = {flow: _summarize_outputs(flow) for flow in flows}
    for fork in iter_forks(flows):
        flow, other = fork.paths
        unpublished = (each for each in fork.sources if each.input not in published)
        shown = list_shown_parameters(unpublished)
        if shown and effects[flow] == effects[other]:
            text = (
                f"{flow.call.method_name} does not publish {' or '.join(shown)}, but this line "
                "branches on it, and the chain shows which circuit a call uses. To hide it, "
                "declare its type as grail.Private[...]; to allow this, test grail.reveal(...)"
            )
            yield fork.line, text


def _summarize_outputs(flow: Dataflow) -> object:
    """Return a value that differs between paths whose outputs tell them apart anyway."""
    inputs = {ONE, *flow.call.circuit.given}
    summary = []
    for output, sources in flow.outputs:
        shown_inputs = {source.input for source in sources if source.visibility != HASHES}
        coefficients = [
            [coefficient for wire, coefficient in value.terms.items() if wire in inputs]
            for value in output.values
        ]
        summary.append((output.label, shown_inputs, coefficients))
    return summary


# ---- hashes without a salt


def _find_unsalted_hashes(
    flow: Dataflow, types: Mapping[str, Any], private_names: Collection[str]
) -> Iterator[Leak]:
    salts = {salt for name, type_ in types.items() for salt in _list_salt_inputs(name, type_)}
    public_inputs = {
        source.input for source in flow.published | flow.looked_up if source.via is None
    }
    salts -= public_inputs
    # A secret's number can be the salt of other values, but not its own.
    secret_numbers = {f"{name}.number" for name, type_ in types.items() if type_ is Secret}
    secret_numbers -= public_inputs
    unknowns = _find_unknown_preimages(flow)
    for output, sources in flow.outputs:
        for digest in _collect_digests(sources):
            inputs = {source.input for source in unknowns[digest]}
            whole_inputs = {source.input for source in unknowns[digest] if source.via is None}
            if whole_inputs & salts or (whole_inputs & secret_numbers and len(inputs) > 1):
                continue
            if names := sorted(set(map(get_parameter_name, inputs)).intersection(private_names)):
                text = (
                    f"{output.label} has a hash of {' and '.join(names)} without a salt, so "
                    "anybody can find a private value by hashing guesses"
                )
                hint = (
                    "add a parameter `salt: grail.Note` to that hash, and not a hash that the app "
                    "stores; to allow this, publish grail.reveal(hash)"
                )
                yield Leak(output.line or locate_function(flow.call.method), text, hint)


def _find_linking_hashes(flow: Dataflow) -> Iterator[Leak]:
    """Find a nullifier such as `hash(leaf, "voted")`, which anybody can compute for each leaf."""
    if Name.SIGNER in flow.call.known:
        return  # the call shows its sender anyway
    keys = _collect_digests(flow.looked_up) | flow.searched_digests
    hidden_keys = keys - _collect_digests(flow.published)
    if not hidden_keys:
        return
    derived = set[Hashable]()
    for digest, preimage in flow.preimages.items():
        if _collect_digests(preimage) & (hidden_keys | derived):
            derived.add(digest)
    unknowns = _find_unknown_preimages(flow)
    for output, sources in flow.outputs:
        for digest in _collect_digests(sources):
            is_computable = all(each.input in flow.published_inputs for each in unknowns[digest])
            if is_computable and digest in derived:
                text = (
                    f"{output.label} has a hash of a key that the call looks up. The keys of a map "
                    "and the items of a list are public, so anybody can find that key by hashing "
                    "each"
                )
                hint = (
                    'hash the note itself, as in grail.hash(note, "spent"); to allow this, '
                    "publish grail.reveal(hash)"
                )
                yield Leak(output.line or locate_function(flow.call.method), text, hint)


def _collect_digests(sources: Iterable[InputSource]) -> set[Hashable]:
    return {source.via for source in sources if source.visibility == HASHES}


def _find_unknown_preimages(flow: Dataflow) -> dict[Hashable, set[InputSource]]:
    """Return what an observer must guess to compute each hash.

    A hash needs no guess if the call publishes it, looks it up, or compares it with the state.
    """
    public = {source.via for source in flow.published | flow.looked_up} | flow.compared_digests
    unknowns: dict[Hashable, set[InputSource]] = {}
    for digest, sources in flow.preimages.items():
        inner_digests = _collect_digests(sources)
        own_inputs = {source for source in sources if source.visibility == SHOWS}
        unknowns[digest] = own_inputs.union(*(unknowns[each] for each in inner_digests - public))
    return unknowns


def _list_salt_inputs(name: str, type_: Any) -> list[str]:
    """Return the inputs of a parameter that are wide enough to be unguessable."""
    if type_ is Note:
        return [f"{name}.{NOTE_PART}"]
    if type_ is Secret:
        return [f"{name}.salt"]
    if type_ is Hash:
        return [name]
    if type_ is Bytes32:
        return list_piece_input_names(name)
    if isinstance(type_, ListType):
        rows = type_.list_input_names(name, max(type_.lengths))
        items = (item for row in rows for item in zip(row, type_.parts, strict=True))
        return [salt for item in items for salt in _list_salt_inputs(*item)]
    if isinstance(type_, MessageType):
        fields = zip(type_.shape.names, type_.parts, strict=True)
        return [f"{name}.{salt}" for field in fields for salt in _list_salt_inputs(*field)]
    if isinstance(type_, type) and issubclass(type_, Packed):
        leaves = [leaf for leaf in list_leaf_classes(type_) for _ in range(count_words(leaf.ABI))]
        pieces = zip(list_piece_input_names(name, type_.COUNT), leaves, strict=True)
        return [piece for piece, leaf in pieces if leaf in (Hash, Bytes32)]
    return []
