"""`ZkApp`, the base class of apps whose author writes each constraint by hand.

    class Counter(ZkApp):
        KIND = Kind(0, (("count", "u64"),))

        @action(0, gives={KIND: 1}, changes="n", fresh=True)
        def create(self, tx: Transaction) -> None:
            tx.fresh.assert_true()
            tx.port_out(self.KIND).uint("count").assert_equal(0)
            ...

Each action becomes a circuit with three public inputs: two for the transaction's digest, and one
for a hash of the facts. Facts are the numbers that the action reads from the transaction
(docs/internals/protocol.md, sections 3 and 6). `compile_app` refuses an action in which a fact, a
private input or a comparison has no constraint.
"""

from __future__ import annotations

import inspect
import warnings
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, ClassVar, cast

from grail import codec
from grail.contract.circuits.action_spec import ActionSpec, Kind
from grail.contract.circuits.view import Transaction, fact_labels
from grail.errors import InvalidInput
from grail.protocol.charms import fact_list
from grail.protocol.charms.app import fe
from grail.protocol.charms.fact_list import IN, OUT, OWN, AppRef, Fact, FieldRef, Name
from grail.zk.circuit import Circuit, Field
from grail.zk.gadgets.poseidon import poseidon
from grail.zk.r1cs import MODULUS, ONE

__all__ = [
    "Kind",
    "TracedAction",
    "Transaction",
    "ZkApp",
    "action",
    "fact_chain",
    "program_inputs",
    "trace",
]

GROUP = 15
"""Number of elements that each Poseidon hash of `fact_chain` takes, besides the previous hash."""


def action[Method: Callable[[Any, Transaction], None]](
    number: int,
    *,
    takes: Mapping[Kind, int] | None = None,
    gives: Mapping[Kind, int] | None = None,
    changes: str = "",
    tokens: Sequence[AppRef] = (),
    plain: bool = False,
    rows: int = 0,
    terms: int = 0,
    row_tokens: Sequence[AppRef] = (),
    pays: int = 0,
    pay_tokens: Sequence[AppRef] = (),
    signers: int = 0,
    args: int = 0,
    fresh: bool = False,
    supply: bool = False,
    height: bool = False,
    self_id: bool = False,
    net: bool = False,
    others: Sequence[Fact] = (),
) -> Callable[[Method], Method]:
    """Declare a method of a `ZkApp` as the action with this number.

    - `takes`, `gives`: the number of input ports and output ports of each kind. Ports are guarded
      inputs and outputs.
    - `changes`: contains "n" if the action may change the app's states, and "t" if it may change
      the supply of the contract's token.
    - `tokens`: the tokens that ports hold, besides the contract's own token.
    - `row_tokens`, `pay_tokens`: the tokens that are counted in spent escrows (rows) and in
      payments.
    - `supply`: set it to read the supply of the contract's token without changing that supply.
    - `others`: the facts about other apps, such as `call`, and `received`.

    An action declares only the facts that the protocol does not add automatically.
    docs/internals/protocol.md, section 5, explains the other arguments.
    """

    def declare_action(method: Method) -> Method:
        input_ports = _sort_ports(takes)
        output_ports = _sort_ports(gives)
        flags = {Name.FRESH: fresh, Name.HEIGHT: height, Name.SELF: self_id, Name.NET: net}
        facts = set(others)
        facts.update(Fact(Name.ARG, (index,)) for index in range(args))
        facts.update(Fact(Name.SIGNER, (index,)) for index in range(signers))
        facts.update(
            Fact(Name.PAY, (index, *_sort_token_refs(pay_tokens))) for index in range(pays)
        )
        facts.update(Fact(name, ()) for name, is_set in flags.items() if is_set)
        if supply:
            facts.update(Fact(Name.SUPPLY, (side, OWN)) for side in (IN, OUT))
        if rows > 0:
            facts.add(Fact(Name.ROWS, _sort_token_refs(row_tokens)))
        code = inspect.unwrap(method).__code__
        spec = ActionSpec(
            number=number,
            name=method.__name__,
            ports_in=_list_port_counts(input_ports),
            ports_out=_list_port_counts(output_ports),
            plain=plain,
            rows=rows,
            terms=terms,
            pays=pays,
            signers=signers,
            args=max([args, *map(_count_required_args, others)]),
            changes=tuple(sorted(changes)),
            facts=(),
            vk=b"",
            method=method,
            takes=input_ports,
            gives=output_ports,
            file=code.co_filename,
            line=code.co_firstlineno,
        )
        refs = {*fact_list.named(facts), *tokens}
        kinds = {kind.number: kind.to_bundle_kind() for kind, _ in (*input_ports, *output_ports)}
        facts |= fact_list.automatic(spec, kinds, refs)
        sorted_facts = sorted(facts, key=lambda fact: codec.encode(fact.to_cbor()))
        spec = replace(spec, facts=tuple(sorted_facts))
        method.__dict__["action_spec"] = spec
        return method

    return declare_action


def _count_required_args(fact: Fact) -> int:
    """Return how many args an action needs for a fact."""
    if fact.number == Name.INVOKE:
        return 1 + cast(int, fact.args[0])
    return fact_list.EXTERNAL_ARGS * (fact.number == Name.EXTERNAL)


def _sort_ports(ports: Mapping[Kind, int] | None) -> tuple[tuple[Kind, int], ...]:
    return tuple(sorted((ports or {}).items(), key=lambda port: port[0].number))


def _list_port_counts(ports: tuple[tuple[Kind, int], ...]) -> tuple[tuple[int, int], ...]:
    return tuple((kind.number, count) for kind, count in ports)


def _sort_token_refs(refs: Sequence[AppRef]) -> tuple[AppRef, ...]:
    # the protocol requires references to be sorted by their encoded bytes
    return tuple(sorted(refs, key=lambda ref: codec.encode(Fact(Name.PAY, (ref,)).to_cbor())))


class ZkApp:
    """An app. Its class attributes are kinds of state, and its methods under `@action` are actions.

    Set `backed = "t"` if the app guards one sat for each unit of its own token. These sats are in
    guarded outputs without tokens or states.
    """

    backed: ClassVar[str | None] = None
    _children: ClassVar[tuple[bytes, ...]] = ()

    @classmethod
    def actions(cls) -> tuple[ActionSpec, ...]:
        """Return the actions by number. Raises: InvalidInput when two have the same number."""
        by_number: dict[int, ActionSpec] = {}
        for name in dir(cls):
            spec = getattr(getattr(cls, name), "action_spec", None)
            if isinstance(spec, ActionSpec):
                if spec.number in by_number:
                    raise InvalidInput(
                        f"{cls.__name__}: {spec.name} and {by_number[spec.number].name} share a "
                        "number"
                    )
                by_number[spec.number] = spec
        if not by_number:
            raise InvalidInput(f"{cls.__name__} declares no action")
        return tuple(by_number[number] for number in sorted(by_number))

    @classmethod
    def kinds(cls) -> dict[int, Kind]:
        """Return the kinds by number. Raises: InvalidInput when two have the same number."""
        declared_kinds = [
            value for value in map(cls.__dict__.get, cls.__dict__) if isinstance(value, Kind)
        ]
        for spec in cls.actions():
            declared_kinds += [kind for kind, _ in (*spec.takes, *spec.gives)]
        by_number: dict[int, Kind] = {}
        for kind in declared_kinds:
            if by_number.setdefault(kind.number, kind) != kind:
                raise InvalidInput(f"{cls.__name__}: two kinds have number {kind.number}")
        return dict(sorted(by_number.items()))


@dataclass(frozen=True)
class TracedAction:
    """The circuit of an action, without keys."""

    spec: ActionSpec
    circuit: Circuit
    facts: tuple[str, ...]
    private: tuple[str, ...]
    free: tuple[tuple[str, str], ...]

    def inputs(
        self, digest: bytes, facts: Sequence[int], private: Mapping[str, int | Sequence[int]]
    ) -> list[int]:
        """Return the witness program's inputs in order. Raises: InvalidInput for wrong inputs."""
        return program_inputs(self.facts, self.private, digest, facts, private)


def program_inputs(
    labels: Sequence[str],
    names: Sequence[str],
    digest: bytes,
    facts: Sequence[int],
    private: Mapping[str, int | Sequence[int]],
) -> list[int]:
    """Return the digest's two halves, the facts and the private inputs, as one list.

    Raises: InvalidInput when an input is missing or unknown, or the digest is not 32 bytes long.
    """
    if len(digest) != 32:
        raise InvalidInput(f"digest: got {len(digest)} bytes, expected 32")
    if len(facts) != len(labels):
        raise InvalidInput(f"facts: got {len(facts)}, expected {len(labels)}")
    values: dict[str, int] = {}
    for name, value in private.items():
        if isinstance(value, int):
            values[name] = int(value)
        else:
            values |= {f"{name}[{i}]": int(item) for i, item in enumerate(value)}
    if set(values) != set(names):
        missing = sorted(set(names) - set(values))
        unknown = sorted(set(values) - set(names))
        raise InvalidInput(f"private inputs: missing {missing}, unknown {unknown}")
    halves = [int.from_bytes(digest[:16], "big"), int.from_bytes(digest[16:], "big")]
    return [*halves, *facts, *(values[name] for name in names)]


def trace(app: type[ZkApp], spec: ActionSpec) -> TracedAction:
    """Run an action's method, record its constraints, and bind its facts to the public input.

    Raises: InvalidInput when a fact, a private input or a comparison has no constraint; Unsatisfied
    when an assertion about constants fails.
    """
    circuit = Circuit()
    circuit.public("digest.high")
    circuit.public("digest.low")
    chain = circuit.reserve_public("facts")
    tx = Transaction(circuit, spec)
    spec.method(app(), tx)
    _check_all_constrained(tx, circuit, spec)
    _warn_of_mutable_token_fields(tx, circuit, spec)
    with circuit.open_statement("the facts are not the ones that the public input commits to"):
        circuit.bind(chain, fact_chain(tx.elements))
    labels = tuple(label for fact in spec.facts for label in fact_labels(spec, fact))
    free = tuple(tx.free_facts.items())
    names = tuple(name for name, _ in tx.private_inputs)
    return TracedAction(spec, circuit, labels, names, free)


def fact_chain(elements: Sequence[Field]) -> Field:
    """Compute the hash chain F of docs/internals/protocol.md, section 6, in the circuit."""
    chain = Field.constant(fe(b"grail/facts/1" + len(elements).to_bytes(4, "little")))
    for start in range(0, len(elements), GROUP):
        group: list[Field | int] = list(elements[start : start + GROUP])
        chain = poseidon([chain, *group, *[0] * (GROUP - len(group))])
    return chain


def _check_all_constrained(tx: Transaction, circuit: Circuit, spec: ActionSpec) -> None:
    prefix = f"{spec.file}:{spec.line}: action {spec.name}"
    fact_wires = {wire for element in tx.elements for wire in element.terms}
    for unused in circuit.unused_comparisons():
        raise InvalidInput(
            f"{unused.file}:{unused.line}: the result of this comparison is never used",
            hint="call assert_true() on the result, or combine it with another condition",
        )
    touched = circuit.touched_inputs({*fact_wires, *range(circuit.n_public + 1)})
    used = {element.name for element in tx.elements if touched.intersection(element.terms)}
    names = [element.name for element in tx.elements]
    unconstrained = [name for name in names if name not in used and name not in tx.free_facts]
    if unconstrained:
        raise InvalidInput(
            f"{prefix} does not constrain {', '.join(unconstrained[:8])}"
            + (f" and {len(unconstrained) - 8} more" if len(unconstrained) > 8 else ""),
            hint="constrain each fact, or call tx.free(fact, reason)",
        )
    wrongly_free = [name for name in tx.free_facts if name in used]
    if wrongly_free:
        raise InvalidInput(
            f"{prefix} calls free() on {', '.join(wrongly_free)}, but constrains it too"
        )
    unconstrained = [
        name
        for name, field in tx.private_inputs
        if not touched.intersection(field.terms) and name not in tx.copied_inputs
    ]
    if unconstrained:
        raise InvalidInput(
            f"{prefix} does not constrain its private input {', '.join(unconstrained)}"
        )


def _warn_of_mutable_token_fields(tx: Transaction, circuit: Circuit, spec: ActionSpec) -> None:
    """Warn if an action counts a token whose id is in a state field, and may change that field.

    After such a change, no rule counts the units of the old token, so anybody can take them.
    """
    token_refs = {ref for fact in spec.facts for ref in fact.refs if isinstance(ref, FieldRef)}
    for ref in sorted(
        token_refs - tx.followed_tokens, key=lambda ref: (ref.kind, ref.j, ref.field)
    ):
        sides = [Fact(Name.STATE, (side, ref.kind, ref.j, ref.field)) for side in (IN, OUT)]
        if not set(sides) <= set(spec.facts):
            continue
        before, after = (next(iter(tx.fact(side).terms)) for side in sides)
        equality_terms = {before: 1, after: MODULUS - 1}, {before: MODULUS - 1, after: 1}
        rows = circuit.constraints.single
        if not any(a in equality_terms and set(b) == {ONE} and not c for a, b, c in rows):
            name = spec.kind(ref.kind).fields[ref.field][0]
            warnings.warn(
                f"{spec.file}:{spec.line}: action {spec.name} may change {name}, which names a "
                "token that the action counts. A caller who changes the field can take the units "
                "of the old token. Constrain the field to stay the same: "
                f"new.id({name!r}).assert_equal(old.id({name!r}))",
                stacklevel=3,
            )
