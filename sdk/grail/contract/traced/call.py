"""`TracedCall`: one run of a method on one execution path, which adds constraints to a circuit.

Facts are values of the transaction. After the run, `outcome` lists everything that the guarded
outputs must hold: each field, each token and the sats. The compiler adds a constraint for each.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol, cast

from grail.contract.any_token.traced import AnyTokens
from grail.contract.bytes32.halves import high_fields
from grail.contract.bytes32.traced import Split, read_argument
from grail.contract.call import DEPLOY, STATE, Call, checked_result
from grail.contract.declarations.chosen_tokens import Chosen, Units
from grail.contract.declarations.list_parameters import ListType, length_input
from grail.contract.escrow import Escrow, escrows_of
from grail.contract.forms.enums import Choice
from grail.contract.forms.packed import Packed, validate_given
from grail.contract.forms.references import release
from grail.contract.functions.text_length import as_len
from grail.contract.held import (
    CARRIER,
    FIELD_CLASSES,
    SATS,
    FieldClass,
    Guarded,
    Held,
    Layout,
    Pooled,
    Sats,
    TokenRef,
    apps_of,
    carrier_of,
    coin_field,
    coins_of,
    defaults_of,
    elements_of,
    fields_of,
    is_action,
    is_static,
    maps_of,
    parameters,
    place,
    running,
    set_field,
    several_of,
    token_ref,
    units_of,
)
from grail.contract.language import signs
from grail.contract.language.edition import Correction
from grail.contract.language.running import (
    any_tokens,
    fork,
    guard,
    merging,
    record_error,
    with_apps,
)
from grail.contract.language.texts import unmarked
from grail.contract.maps import entries
from grail.contract.maps.declared import Declared
from grail.contract.maps.hashes import Note
from grail.contract.maps.proven import Proven
from grail.contract.maps.recorder import Recorder
from grail.contract.maps.removing import maps_in
from grail.contract.merging import hooks, numbers, plan
from grail.contract.merging import running as merged
from grail.contract.merging.enum_tests import replace_enum_contains
from grail.contract.merging.flow import Flow, Log
from grail.contract.merging.states import Attributes
from grail.contract.other_apps import rules as other_apps
from grail.contract.other_apps.links import Links
from grail.contract.own_tokens import identity
from grail.contract.reflection import traced_code
from grail.contract.traced.payments import Move
from grail.contract.traced.refusals import RefusedHere as RefusedHere  # noqa: PLC0414
from grail.contract.traced.refusals import refusal_of
from grail.contract.values import (
    U64,
    Condition,
    Id,
    Number,
    Owner,
    Text,
    Token,
    answering,
    as_condition,
    as_number,
    divide,
    has_wide,
    misused,
    rounded_up,
    state_that,
)
from grail.contract.watching.outside import Outside
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import IN, OUT, OWN, AppRef, Fact, FieldRef, Name
from grail.protocol.charms.public_inputs import MAX_ROWS
from grail.zk import location
from grail.zk.circuit import Field, enforce_zero, existing_circuit
from grail.zk.gadgets.bits import Bool
from grail.zk.gadgets.integers import UInt

MAX_QUESTIONS = 24
"""Maximum number of branches on one execution path. It stops loops that branch in each step."""


ANSWERS = (int, str, Number, Condition, Id)
"""The types of the values that a method may return."""

ANOTHER_WAY = "the method goes another way"

NEVER = 1 << 32
"""The value in `questions` for a branch without a constraint: a later branch implies it."""


@dataclass(frozen=True)
class Places:
    """Maximum number of orders that an action takes at once.

    The circuit has one place (slot) for each order. With `exact`, each number of orders gets its
    own circuit, without empty places. Without `exact`, any place may be empty.
    """

    most: int = MAX_ROWS
    exact: bool = False


class Facts(Protocol):
    """Provides the values of a run: the transaction's facts, and the caller's arguments."""

    def fact(self, fact: Fact, /) -> Field:
        """Return a fact that has one element."""

    def parts(self, fact: Fact, count: int, each: int = 0, /) -> Sequence[Field]:
        """Return the `count` elements of a fact. A list of orders has `each` elements per order."""

    def private_field(self, name: str, /) -> Field:
        """Return the private input with this name, such as an argument of the action."""


class Brought(Protocol):
    """An argument that the app must verify, such as a price (by its signature) or a `Secret`."""

    def check_used(self) -> None:
        """Raise `InvalidInput` if the method used the value without verifying it."""


class Others(Protocol):
    """The app fields of one run. `grail.contract.traced.interfaces` has the implementation."""

    def coin(self, name: str, held: type[Held], of: str) -> object:
        """Return the argument `name`, a coin of the app that the field `of` names."""

    def carry_out(self, action: object) -> object:
        """Run another app's action, and return its result."""

    def invoke(self, action: object, pay: object, get: object) -> object:
        """Call an action of an app value within bounds, and return its result."""

    def deploy(self, child: object, named: Mapping[str, object]) -> object:
        """Run the `start` of a new app, and return the app."""

    def answer(self, signature: Any, given: Mapping[str, object], result: object) -> object:
        """Return the result of an external action with the types of its interface."""

    def finish(self) -> None:
        """End the run. Raises `InvalidInput` for what the method has left open."""

    def facts(self) -> list[Fact]:
        """Return the facts about other apps that the run needs."""

    def only_read(self) -> list[str]:
        """Return the fields whose apps the run reads, but does not call."""

    def links(self) -> Links:
        """Return the calls and reads at all depths, for the app's description."""

    def outcomes(self) -> Iterator[tuple[Field, Field, str]]:
        """Yield each fact of a callee's outputs, the value that it must have, and a message."""


class TracedCall(Call):
    """A call whose numbers are wires of a circuit, and the record of what the method did."""

    def __init__(
        self,
        layout: Layout,
        facts: Facts,
        way: tuple[bool, ...] = (),
        *,
        trial: bool = False,
        places: Places | None = None,
    ) -> None:
        """`way` has the results of the method's first conditions. Later ones are taken as True.

        A `trial` only finds out what the method reads and does. So it may skip slow checks that
        need no branch, such as the verification of a signature.
        """
        self._begin()
        self._trial = trial
        self.places = places or Places()
        self.left_out: list[tuple[Callable[..., object], tuple[Field, ...]]] = []
        """Checks that a trial skipped, each with its arguments."""
        self._layout = layout
        self._facts = facts
        self._way = way
        self._known: dict[Fact, object] = {}
        self.went: list[bool] = []
        self._encoded = 0
        """How many results in `went` only encode the lengths of lists."""
        self.questions: list[int] = []
        """For each branch, the index of the constraint that enforces its result."""
        self.asked: list[tuple[str, int]] = []
        """File and line of each branch."""
        self.causes: list[str] = []
        """For each of these, what has kept it from merging. Empty if the method does not merge."""
        self.plan: plan.Plan | None = None
        """How the method merges, if it does."""
        self.merged = Log()
        self.moves: list[Move] = []
        """What the sender pays and gets, in the order of the method."""
        self.payees: list[tuple[Field, tuple[str, int]]] = []
        """Each owner that the method has given to `belongs_to`, with the line."""
        self.signs = signs.Notes()
        self._brought: list[Brought] = []
        self._takes_note = False
        self.taken: Counter[int] = Counter()
        self.counts: dict[str, TokenRef] = {}
        """Maps the name of an amount to its token, so that errors can show the unit."""
        self.minted, self.burned = as_number(0), as_number(0)
        self.lengths: dict[str, int] = {}
        """The length of each list parameter on this execution path."""
        self.answer: object = None
        self.returned_type: type = object
        """The class of an external action's result, before it takes that of the interface."""
        self.method_name = ""
        self.others: Others | None = None
        """The calls and reads of other apps, if the app has app fields."""
        self.spans: list[tuple[int, int]] = []
        self.gained: dict[TokenRef, Field] = {}
        """What the pool has got from its callees and has collected, and so not from the sender."""
        self.proves: bool | None = None
        """Whether the circuit proves the entries of maps."""
        maps = [each.shape for each in maps_in(layout).values()]
        self.recorder = Recorder(maps, facts.private_field)
        self.tokens = AnyTokens(layout, lambda: self.pool, self.own_token)
        self._own: dict[str, Token] = {}
        self.compile_errors: list[InvalidInput] = []
        """The errors that the compiler has raised inside the running function of the app."""

    @contextmanager
    def entered(self) -> Iterator[None]:
        """Run a block as this app's code."""
        wide = has_wide.set(self._layout.has_wide)  # first, since it raises for a wrong type
        token, outer = answering.set(self._decide), running.set(self)
        noting = signs.noting.set(self.signs)
        choosing = any_tokens.set(self.tokens if self._layout.any_token else None)
        calling = with_apps.set(self.others)
        has_enums = self._layout.code.has_enums
        try:
            with replace_enum_contains() if has_enums else nullcontext():
                yield
        except (RefusedHere, AssertionError):
            raise
        except Exception as exc:  # of a `raise`, or of `index` where no item is equal
            if (refusal := refusal_of(exc)) is None:
                raise
            raise refusal from None
        finally:
            release(self)
            answering.reset(token)
            has_wide.reset(wide)
            running.reset(outer)
            signs.noting.reset(noting)
            any_tokens.reset(choosing)
            with_apps.reset(calling)

    def run(self, name: str) -> None:
        """Run the method with this name. Raises `RefusedHere`, and `InvalidInput` for a misuse."""
        self.plan, self.method_name = self._plan_of(name), name
        with self.entered():
            unchanged = Outside(self._layout).unchanged(place(self._method(name)))
            with unchanged, as_len(self._layout), traced_code.installed(self._layout):
                self._run(name)
            if self.others is not None:
                self.others.finish()
            for each in maps_of(self._layout.app):
                entries.finish(vars(self.pool)[each])
            self.recorder.close_gaps()
            for coin in self.live:
                for several in several_of(type(coin)).values():
                    several.store(coin)
            for coin in self.answered if self._layout.holds_own else ():
                if (held := units_of(coin).pop(OWN).element).terms:
                    enforce_zero(held, identity.IN_ESCROW)
            if self._layout.any_token:
                paid = [units for _, units in self.paid]
                self.tokens.finish(self.live, self.answered, paid)

    def _method(self, name: str) -> Callable[..., object]:
        app = self._layout.app
        return {DEPLOY: app.start, STATE: app.before}.get(name) or getattr(app, name)

    def _run(self, name: str) -> None:
        app = self._layout.app
        if name == DEPLOY:
            self._deploys = True
            self.pool = self._created(app)
            self._open_maps(name)
            self._open_apps()
            self.invoke(self.plan, self.pool.start, self, **self._arguments(app.start))
            return
        self.pool = cast(Pooled, self._take(app))
        if self._layout.is_open:
            self.tokens.take(self.pool, 0, 0, self.fact)
        self._open_maps(name)
        self._open_apps()
        hints = parameters(self._method(name), app) if self.plan and name != STATE else ()
        self._takes_note = any(hint is Note for _, hint in hints)
        self.invoke(self.plan, self.pool.before, self)
        if name == STATE:
            return
        method = getattr(app, name)
        given = self._arguments(method)
        self.in_action = is_action(method)
        about = (self.pool, self) if is_action(method) else (self.pool,)
        result = self.invoke(self.plan, method, *about[is_static(app, name) :], **given)
        self.answer = checked_result(self._settled(result), ANSWERS, method, self)
        if self.others is not None and (offered := self._layout.offers.get(name)):
            self.returned_type = type(self.answer)
            self.answer = self.others.answer(offered, given, self.answer)

    def _plan_of(self, name: str) -> plan.Plan | None:
        return plan.of_layout.get(self._layout, {}).get(name)

    def _settled(self, result: object) -> object:
        return result if self.plan is None else numbers.settled(result)

    def invoke(
        self, how: plan.Plan | None, function: Callable[..., Any], /, *given: Any, **named: Any
    ) -> Any:
        """Call a function of the app. With a plan, its branches merge."""
        if how is None:
            return merged.run(None, function, *given, **named)
        own = [Attributes(self, ("minted", "burned")), Attributes(self.recorder, ("usage",))]
        own += [Attributes(b, ("_used_at",)) for b in self._brought if hasattr(b, "_used_at")]
        flow = Flow(
            existing_circuit(*(each for each in self._known.values() if isinstance(each, Field))),
            how,
            lambda: [*own, *self.ever, *self.live, *self.answered],
            self.merged,
            merges_tokens=not apps_of(self._layout.app),
        )
        return merged.run(flow, function, *given, **named)

    def _open_apps(self) -> None:
        if self._layout.open_apps is not None:
            self.others = self._layout.open_apps(self)
            with_apps.set(self.others)  # until the end of `entered`

    def _open_maps(self, method: str) -> None:
        if self.proves is None:  # a run for another app has that app's value
            acts = method == DEPLOY or is_action(getattr(self._layout.app, method, None))
            self.proves = acts and not self._trial
        for name, each in maps_in(self._layout).items():
            found = vars(self.pool)[name] = self._entries(each, proven=self.proves)
            if method == DEPLOY:
                entries.begin(found)

    def _entries(self, of: Declared, *, proven: bool) -> entries.Entries:
        return (Proven if proven else entries.Entries)(of, vars(self.pool), self.recorder)

    def check_signed(self) -> None:
        """Raise `InvalidInput` if the method used a price or a secret without verifying it."""
        for each in self._brought:
            each.check_used()

    def leaves_out(self, check: Callable[..., object], *about: Field) -> bool:
        """Return whether this is a trial, which skips slow checks. Records the skipped check."""
        if self._trial:
            self.left_out.append((check, about))
        return self._trial

    # ---- the operations of `Call`

    _amount = staticmethod(as_number)
    _state = staticmethod(state_that)
    _ref = staticmethod(token_ref)
    _units = staticmethod(units_of)
    _carrier = staticmethod(carrier_of)
    _set = staticmethod(set_field)

    @staticmethod
    def _rounded_up(amount: object) -> Number:
        return amount.rounded_up() if isinstance(amount, numbers.Mixed) else rounded_up(amount)

    def close(self, coin: Guarded) -> None:
        """Close a guarded coin. The sender gets everything that the coin still holds."""
        fork("tx.close")
        super().close(coin)

    def _check_keys(self, holding: Mapping[object, object]) -> None:
        fork("tx.open")
        self.tokens.check_keys(holding)

    def _height(self) -> U64:
        return cast(U64, self._once(Fact(Name.HEIGHT, ()), _height))

    def _sender(self) -> Owner:
        if Name.SIGNER not in self.known and self._takes_note:
            fork("tx.sender, in an action that takes a note")  # other calls stay unsigned
        return cast(Owner, self._once(Fact(Name.SIGNER, (0,)), Owner.read))

    def _require(self, condition: bool, message: str) -> None:
        text = format(message) if isinstance(message, Id) else message  # a branch has chosen it
        found, message = as_condition(condition), unmarked(text)
        if found.answer is not None:  # `and` or `or` has already branched on this condition
            if not found.answer:
                raise RefusedHere(message, *location.app_line())
            return
        if found.yes.field.is_constant and not found.yes.field.value:
            raise RefusedHere(message, *location.app_line())
        for each in hooks.conjuncts(found):
            state_that(each, message)

    @staticmethod
    def _quotient(dividend: U64, divisor: U64) -> U64:
        return cast(U64, divide(dividend, divisor, 64)[0])

    def _take_out(self, coin: Held, token: Token | Sats, ref: TokenRef, out: Number) -> None:
        self._counted(out, ref)
        self.tokens.note_payment(coin, ref)
        held = units_of(coin)[ref] if isinstance(ref, Chosen) else coin.holds(token)
        state_that(out <= held, "more than is there")
        before = units_of(coin)[ref].uint
        units_of(coin)[ref] = Number(UInt(before.field - out.uint.field, before.bound))

    def _moved(
        self, coin: Held, token: TokenRef, sign: int, amount: Number, *, asked: bool = False
    ) -> None:
        if guard() is not None:
            return
        self.moves.append(Move((id(coin), token), sign, amount.element, location.app_line(), asked))

    def _send(self, coin: Held, token: TokenRef, amount: Number, to: Owner | None) -> None:
        if to is not None:
            fork("a payment `to=` an owner")
            units = Units()
            units[token] = amount
            self.paid.append((Owner.assigned(to), units))
        if to is None or to is self._known.get(Fact(Name.SIGNER, (0,))):
            self._moved(coin, token, -1, amount)

    def _keep(self, ref: TokenRef, amount: Number) -> None:
        units_of(self.pool)[ref] += amount

    def _empty(self, coin: Guarded) -> None:
        self._moved(coin, SATS, 1, carrier_of(coin))  # these sats are no payment
        for ref, amount in (units_of(coin) | units_of(coin).others).items():
            self._moved(coin, ref, -1, amount)

    def _publish(self, name: str, values: Mapping[str, object]) -> None:
        numbers.each_kind(values, partial(self.recorder.emit, name))

    def _call(self, action: object) -> object:
        if self.others is None:
            other_apps.not_an_action()
        fork("tx.call")
        return self.others.carry_out(action)

    def _invoke(self, action: object, pay: object, get: object) -> object:
        if self.others is None:
            other_apps.not_an_action()
        fork("tx.call")
        return self.others.invoke(action, pay, get)

    def _deploy(self, app: object, parameters: Mapping[str, object]) -> object:
        if self.others is None:
            other_apps.unknown_child(app)
        fork("tx.deploy")
        return self.others.deploy(app, parameters)

    def _collect(self, ref: TokenRef) -> U64:
        if isinstance(ref, Chosen):
            other_apps.unnamed_collect()
        fork("tx.collect")
        fact = Fact(Name.RECEIVED, () if isinstance(ref, Sats) else (ref,))
        if fact in self._known:
            return cast(U64, as_number(0))
        got = Number.read(self.fact(fact.number, *fact.args).named("collected"))
        units_of(self.pool)[ref] += got
        self.gained[ref] = got.element + self.gained.get(ref, 0)
        return cast(U64, got)

    def _give(self, coin: Guarded, name: str, given: object) -> None:
        lists = several_of(type(coin))
        for item, owner in (lists[name].by_name(given) if name in lists else {name: given}).items():
            set_field(coin, item, owner)
        if name in lists:
            vars(coin).pop(name, None)  # the list is read from its items again

    @staticmethod
    def _class_of(coin: object) -> type:
        return type(coin)

    # ---- for the compiler

    def own(self, name: str) -> Field:
        """Return the app's `identity.ADDRESS` or `identity.TOKEN`."""
        layout = self._layout
        if name == identity.ADDRESS:
            layout.wanted.add(name)
        if name not in self._own:
            if layout.identity is None:  # the compiler will trace again, with the hidden field
                found = self._facts.private_field(name)
            elif name in layout.identity:
                side = OUT if self._deploys else IN
                found = self.fact(Name.STATE, side, 0, 0, layout.kinds[0].index(name))
            else:
                misused(f"this app does not know its {name}", "deploy its class again")
            self._own[name] = Token(found.named(name.replace(" ", "_")), OWN)
        return self._own[name].field

    def own_token(self, name: str = "") -> Token | None:
        """Return the app's own token if the app can hold it, or if the attribute means it."""
        if not (name in self._layout.own_names if name else self._layout.holds_own):
            return None
        if name:
            self._layout.wanted.add(identity.TOKEN)
        self.own(identity.TOKEN)
        return self._own[identity.TOKEN]

    def state_of(self, coin: Held) -> list[Field]:
        """Return a coin's fields after the run. The pool's last fields are hidden ones."""
        if coin is not self.pool:
            return elements_of(coin)
        journal, own = self._layout.journal, map(self.own, self._layout.identity or ())
        return [*elements_of(coin), *own, *(self.recorder.fields(journal) if journal else ())]

    def fact(self, number: Name, *args: int | AppRef) -> Field:
        """Return a fact of the transaction. Each fact is read only once."""
        return cast(Field, self._once(Fact(number, args), lambda field: field))

    def _once(self, fact: Fact, read: Callable[[Field], object]) -> object:
        if fact not in self._known:
            self._known[fact] = read(self._facts.fact(fact))
        return self._known[fact]

    @property
    def known(self) -> frozenset[Name]:
        """The names of the facts that the method has read."""
        return frozenset(fact.number for fact in self._known)

    def about_others(self) -> list[Fact]:
        """Return the facts `call`, `read` and `received` that the method needs."""
        received = [fact for fact in self._known if fact.number == Name.RECEIVED]
        return received + (self.others.facts() if self.others else [])

    def _take(self, held: type[Held]) -> Held:
        """Take a guarded coin from the inputs. It becomes an output again, unless it is closed."""
        coin, kind = held.__new__(held), self._layout.number(held)
        j = self.taken[kind]
        self.taken[kind] += 1
        for i, (name, type_) in enumerate(fields_of(held).items()):
            value = self._field(type_, name, (IN, kind, j), i)
            if isinstance(value, Token) and not kind:
                value.ref = self._layout.kinds[0].token(name)
            vars(coin)[name] = value
        where = "the pool" if not kind else f"the {held.__name__.lower()}"
        units_of(coin).update(
            {
                ref: Number.read(
                    self.fact(Name.UNITS, IN, kind, j, ref).named(self._what(ref, where))
                )
                for ref in self._layout.refs
            }
        )
        sats = Number.read(self.fact(Name.SATS, IN, kind, j).named(f"sats of {where}"))
        units_of(coin)[SATS] = sats
        if kind and self._layout.any_token:
            self.tokens.take(coin, kind, j, self.fact)
        self.live.append(coin)
        self.ever.append(coin)
        return coin

    def _field(self, type_: FieldClass, name: str, port: tuple[int, int, int], at: int) -> object:
        """Read the field at this position of a coin. `port` has its side, kind and number."""
        found = self.fact(Name.STATE, *port, at).named(name)
        if not issubclass(type_, Split):
            return type_.read(found)
        higher = map(self._layout.kinds[port[1]].index, high_fields(name, type_.COUNT))
        return type_.of(*(self.fact(Name.STATE, *port, each) for each in higher), found)

    def _what(self, ref: TokenRef, where: str) -> str:
        """Return the name for a token's units in a coin, for errors."""
        names = [name for name, _ in self._layout.kinds[0].fields]
        name = f"{names[ref.field] if isinstance(ref, FieldRef) else 'shares'} in {where}"
        self.counts[name] = ref
        return name

    def _counted(self, amount: object, ref: TokenRef) -> None:
        name = "" if isinstance(amount, numbers.Mixed) else as_number(amount).element.name
        if name.isidentifier() and not isinstance(ref, Chosen):
            self.counts[name] = ref

    def _answer(self, held: type[Escrow], count: int) -> list[Escrow]:
        """Take up to `count` escrows from the transaction's inputs."""
        if self.answered:
            misused(
                "the action takes escrows in two parameters",
                "take all escrows in one parameter, such as orders: list[Order]",
            )
        refs, terms = self._layout.tokens, fields_of(held)
        width = 3 + 2 * len(refs) + len(terms)
        exact = self.places.exact and count > 1
        if count > 1:
            most = self.places.most
            too_many = f"{most} of {held.__name__} at once, at most"
            count = self._how_many(most, too_many) if exact else min(count, most)
        there, *elements = self._facts.parts(Fact(Name.ROWS, refs), 1 + width * count, width)
        if exact:
            self._answered(there - count, count)
        where = f"the {held.__name__.lower()}"
        for i in range(count):
            present, sats, _paid, *rest = elements[i * width : (i + 1) * width]
            coin, units = held.__new__(held), rest[: 2 * len(refs) : 2]
            if not exact:
                there = Bool.checked(present).field
                vars(coin)["@carrier"] = Number(UInt(there * CARRIER, CARRIER))
            for ref, each in zip(refs, units, strict=True):
                units_of(coin)[ref] = _left(each, self._what(ref, where))
            if self._layout.holds_own:
                units_of(coin)[OWN] = as_number(0)
            units_of(coin)[SATS] = _left(sats, f"sats of {where}")
            for name, term in zip(terms, rest[2 * len(refs) :], strict=True):
                vars(coin)[name] = _left(term, name)
            self.answered.append(coin)
        # a copy: if the method reordered the list itself, owners would get each other's payments
        return [*self.answered] if Correction.ORDERS_COPY.applies else self.answered

    def _how_many(self, most: int, too_many: str) -> int:
        """Return a count n up to `most`. The path encodes it as n - 1 False branches, then True."""
        rest = self._way[len(self.went) :]
        count = next((i for i, answer in enumerate(rest) if answer), len(rest)) + 1
        if count > most:
            self.went += rest
            raise RefusedHere(too_many, "", 0)
        return count

    def _answered(self, off: Field, count: int) -> None:
        """Constrain `off` to 0, and record the branches that encode `count`."""
        self.questions += [*[NEVER] * (count - 1), len(existing_circuit(off).constraints)]
        self.went += [*[False] * (count - 1), True]
        enforce_zero(off, ANOTHER_WAY)

    def _answer_one(self, held: type[Escrow]) -> Escrow:
        [found] = self._answer(held, 1)
        there = carrier_of(found).element
        there.assert_equal(CARRIER, f"there is no {held.__name__.lower()}")
        return found

    def _fill(self, coin: Held) -> None:
        units_of(coin).update(dict.fromkeys(self._layout.refs, as_number(0)))
        units_of(coin)[SATS] = as_number(CARRIER)

    def _created(self, app: type[Pooled]) -> Pooled:
        self.fact(Name.FRESH).assert_equal(1, "an app begins where its identity does")
        pool = app.__new__(app)
        ids = [self.own(identity.TOKEN)] if self._layout.holds_own else []
        for i, (name, type_) in enumerate(fields_of(app).items()):
            if name in defaults_of(app):
                set_field(pool, name, defaults_of(app)[name])
                continue
            value = self._field(type_, name, (OUT, 0, 0), i)
            if isinstance(value, Packed):
                value.check()
            if isinstance(value, Id) and not isinstance(value, Text | Split | Choice):
                value.field.assert_nonzero(f"{name} is missing")
            if isinstance(value, Token):
                value.ref = self._layout.kinds[0].token(name)
                for other in ids:  # if two fields named one token, its units would count twice
                    (value.field - other).assert_nonzero(f"{name} is a token that has a name")
                ids.append(value.field)
            vars(pool)[name] = value
        set_field(pool, "last_block", self.height)
        self._fill(pool)
        self.live.append(pool)
        for name in fields_of(app):
            if isinstance(value := vars(pool)[name], Packed) and name not in defaults_of(app):
                validate_given(value)
        return pool

    def _arguments(self, method: Callable[..., object]) -> dict[str, object]:
        given = parameters(method, self._layout.app)
        return {name: self._argument(name, hint) for name, hint in given}

    def _list(self, name: str, of: ListType) -> list[object]:
        """Return a list with the length of this execution path."""
        private = self._facts.private_field
        count = self._how_many(len(of.lengths), f"{name} must have {of.length}")
        length = self.lengths[name] = of.lengths[count - 1]
        self._answered(private(length_input(name)) - length, count)
        self._encoded += count
        return of.made(of.input_names(name, length), partial(read_argument, private=private))

    def _argument(self, name: str, hint: type | ListType) -> object:
        if isinstance(hint, ListType):
            return self._list(name, hint)
        if left := escrows_of(hint):
            return self._answer(*left) if hint is not left[0] else self._answer_one(left[0])
        if self.others is not None and (of := coin_field(self._layout.app, hint)):
            return self.others.coin(name, hint, of)
        if several := coins_of(hint):
            taken = tuple(map(self._take, several))
            return taken if hint not in several else taken[0]
        if hasattr(hint, "given"):

            def part(of: str) -> Field:
                return self._facts.private_field(f"{name}.{of}")

            brought = hint.given(self, part)
            self._brought.append(brought)
            return brought
        return read_argument(FIELD_CLASSES[hint], name, self._facts.private_field)

    def _decide(self, condition: Condition) -> bool:
        """Return a branch's result on this execution path, and constrain the condition to it."""
        if condition.answer is not None:
            return condition.answer
        flow = merging.get()
        if flow is not None and flow.without_source:
            misused(
                f"the branches of {flow.without_source[-1]} cannot be merged without its source",
                "define it in a file or a notebook's cell; import an edited file again",
            )
        cause = (
            "" if flow is None else flow.why or "a condition inside a function of Python or the SDK"
        )
        fork(cause)
        if condition.answer is not None:
            return condition.answer
        at = len(self.went)
        self.causes.append(cause)
        self.asked.append(location.app_line())
        if at - self._encoded >= MAX_QUESTIONS:
            what = f"too many branches on one execution path, expected at most {MAX_QUESTIONS}"
            error = merged.too_many(f"{location.place(*location.app_line())}: {what}", [self])
            raise record_error(error)
        answer = self._way[at] if at < len(self._way) else True
        condition.answer = answer
        self.went.append(answer)
        field = condition.yes.field
        self.questions.append(len(existing_circuit(field).constraints))
        enforce_zero(field - int(answer), ANOTHER_WAY, **condition.compared)
        return answer

    def outcome(self) -> Iterator[tuple[Fact, Field]]:
        """Yield everything that the guarded outputs hold: each field, each token and the sats."""
        count: Counter[int] = Counter()
        for coin in self.live:
            kind = self._layout.number(type(coin))
            j = count[kind]
            count[kind] += 1
            for i, element in enumerate(self.state_of(coin)):
                yield Fact(Name.STATE, (OUT, kind, j, i)), element
            for ref in self._layout.refs:
                yield Fact(Name.UNITS, (OUT, kind, j, ref)), units_of(coin)[ref].element
            for ref, token in self.tokens.named.items():
                yield Fact(Name.UNITS, (OUT, kind, j, ref)), units_of(coin)[token].element
            yield Fact(Name.SATS, (OUT, kind, j)), units_of(coin)[SATS].element


def _left(field: Field, name: str) -> Number:
    """Return an order's amount or field. It is a constant 0 if the order is known to be absent."""
    return as_number(field.value) if field.is_constant else Number.read(field.named(name))


def _height(field: Field) -> Number:
    return Number(UInt.awaiting(field.named("height"), 32))
