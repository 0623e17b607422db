"""Declarations of an app: its kinds of state, and the ports and facts of each action.

The compiler makes the app's descriptor from these declarations. The descriptor tells verifiers
which inputs, outputs and facts each action has (docs/protocol.md, section 5). An action declares
only the facts that the protocol does not add automatically.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Literal, TypeVar

from grail import codec
from grail.charms import fact_list, state
from grail.charms.app import Data
from grail.charms.fact_list import IN, OUT, OWN, AppRef, Fact, FieldRef, Name
from grail.dataclasses import dataclass, field, replace
from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.contract.view import Transaction

FieldType = Literal["bool", "u64", "u128", "id", "blob"]


@dataclass(frozen=True)
class Kind:
    """A kind of state. Each state is the charm `[number, field, ...]` of a contract's NFT.

    If `free` is set, states of this kind may be in any output. If not, they must be in guarded
    outputs.
    """

    number: int
    fields: tuple[tuple[str, FieldType], ...]
    free: bool = False

    def index(self, name: str) -> int:
        """Return the position of a field. Raises: InvalidInput when the kind has no such field."""
        names = [known for known, _ in self.fields]
        if name not in names:
            raise InvalidInput(f"kind {self.number} has no field {name!r}")
        return names.index(name)

    def type_of(self, name: str) -> FieldType:
        """Return the type of a field. Raises: InvalidInput when the kind has no such field."""
        return self.fields[self.index(name)][1]

    def token(self, name: str, j: int = 0) -> FieldRef:
        """Return a reference to the token whose id is in the field `name` of this kind's port `j`.

        `action()` takes such references in `tokens`. Raises: InvalidInput unless the type is "id".
        """
        if self.type_of(name) != "id":
            raise InvalidInput(f"field {name!r} is not of type id, so it cannot name a token")
        return FieldRef(self.number, j, self.index(name))

    def described(self) -> state.Kind:
        """Return the kind as the bundle stores it."""
        return state.Kind(self.free, self.fields)

    def state(self, **values: Data) -> list[Data]:
        """Return the charm `[number, value, ...]` with these field values.

        Raises: InvalidInput when a field is missing or unknown; SpellIncorrect (StateInvalid) when
        a value does not have the type of its field.
        """
        names = [name for name, _ in self.fields]
        if set(values) != set(names):
            raise InvalidInput(f"state: got {sorted(values)}, expected {names}")
        charm = [self.number, *(values[name] for name in names)]
        state.check({self.number: self.described()}, charm)
        return charm

    def read(self, charm: Data) -> dict[str, Data]:
        """Return the fields of a charm by name.

        Raises: SpellIncorrect (StateInvalid) when the charm is not a state of this kind.
        """
        state.check({self.number: self.described()}, charm)
        return dict(zip((name for name, _ in self.fields), charm[1:], strict=True))


@dataclass(frozen=True)
class ActionSpec(fact_list.Action):
    """A declared action without its verifying key. `method` adds the constraints of its circuit."""

    method: Callable[..., None]
    takes: tuple[tuple[Kind, int], ...]
    gives: tuple[tuple[Kind, int], ...]
    file: str = field(compare=False)
    line: int = field(compare=False)

    def kind(self, number: int) -> Kind:
        """Return the kind with this number. Raises: InvalidInput when no port has this kind."""
        for kind, _ in (*self.takes, *self.gives):
            if kind.number == number:
                return kind
        raise InvalidInput(f"action {self.name} has no port of kind {number}")


Method = TypeVar("Method", bound="Callable[[Any, Transaction], None]")


def action(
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
) -> Callable[[Method], Method]:
    """Declare a method of a `ZkApp` as the action with this number.

    - `takes`, `gives`: the number of input ports and output ports of each kind. Ports are guarded
      inputs and outputs.
    - `changes`: contains "n" if the action may change the contract's NFT, and "t" if it may change
      the supply of the contract's token.
    - `tokens`: the tokens that ports hold, besides the contract's own token.
    - `row_tokens`, `pay_tokens`: the tokens that are counted in escrow rows and in payments.
    - `supply`: set it to read the supply of the contract's token without changing that supply.

    docs/protocol.md, section 5, explains the other arguments.
    """

    def declare(method: Method) -> Method:
        taken, given = _ports(takes), _ports(gives)
        flags = {Name.FRESH: fresh, Name.HEIGHT: height, Name.SELF: self_id, Name.NET: net}
        facts = {
            *(Fact(Name.ARG, (i,)) for i in range(args)),
            *(Fact(Name.SIGNER, (i,)) for i in range(signers)),
            *(Fact(Name.PAY, (i, *_rising(pay_tokens))) for i in range(pays)),
            *(Fact(name, ()) for name, on in flags.items() if on),
            *(Fact(Name.SUPPLY, (side, OWN)) for side in (IN, OUT) if supply),
            *(Fact(Name.ROWS, _rising(row_tokens)) for _ in range(min(rows, 1))),
        }
        code = inspect.unwrap(method).__code__
        spec = ActionSpec(
            number=number,
            name=method.__name__,
            ports_in=_counted(taken),
            ports_out=_counted(given),
            plain=plain,
            rows=rows,
            terms=terms,
            pays=pays,
            signers=signers,
            args=args,
            changes=tuple(sorted(changes)),
            facts=(),
            vk=b"",
            method=method,
            takes=taken,
            gives=given,
            file=code.co_filename,
            line=code.co_firstlineno,
        )
        refs = {*fact_list.named(facts), *tokens}
        kinds = {kind.number: kind.described() for kind, _ in (*taken, *given)}
        facts |= fact_list.automatic(spec, kinds, refs)
        rising = sorted(facts, key=lambda fact: codec.encode(fact.to_cbor()))
        spec = replace(spec, facts=tuple(rising))
        method.__dict__["action_spec"] = spec
        return method

    return declare


def _ports(ports: Mapping[Kind, int] | None) -> tuple[tuple[Kind, int], ...]:
    return tuple(sorted((ports or {}).items(), key=lambda port: port[0].number))


def _counted(ports: tuple[tuple[Kind, int], ...]) -> tuple[tuple[int, int], ...]:
    return tuple((kind.number, count) for kind, count in ports)


def _rising(refs: Sequence[AppRef]) -> tuple[AppRef, ...]:
    # the descriptor sorts references by their encoded bytes
    return tuple(sorted(refs, key=lambda ref: codec.encode(Fact(Name.PAY, (ref,)).to_cbor())))
