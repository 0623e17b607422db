"""A story as a Python program for a simulation."""

from __future__ import annotations

import warnings
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from grail.contract import values
from grail.contract.audit.simulation import KEYS, OWNERS, Chain, Deed
from grail.contract.bytes32.traced import Bytes32
from grail.contract.forms.enums import Choice
from grail.contract.forms.packed import Packed
from grail.contract.held import maps_of, several_of
from grail.contract.maps.declared import Declared
from grail.contract.price import Price
from grail.contract.signed.keys import PublicKey
from grail.display import Html, tag
from grail.errors import InvalidInput
from grail.verification import arguments

_FUNDS = 10**7
"""A simulation's wallet can pay this many sats without the faucet."""


@dataclass(frozen=True, repr=False)
class Story:
    """Calls from the deploy on, after which an invariant is false. `str(story)` is their program.

    app = report.promises["debts_are_covered"].story.replay(grail.simulate())
    """

    lines: tuple[str, ...]
    classes: Mapping[str, type] = field(compare=False)

    def replay(self, net: Any) -> Any:
        """Run the program in `net`, which is a new simulation, and return the app."""
        if net.height > Chain.first_block:
            raise InvalidInput(
                f"got a network at height {net.height:,}, expected at most {Chain.first_block:,}",
                hint="give a new grail.simulate()",
            )
        names: dict[str, Any] = {**self.classes, "net": net}
        world = getattr(net, "world", None)
        if world is None:
            raise InvalidInput("a story runs only in a simulation", hint="give grail.simulate()")
        automine, world.automine = world.automine, False  # calls may have to share a block
        try:
            with warnings.catch_warnings(action="ignore"):  # such as of a bad price
                exec("\n".join(("import grail", *self.lines)), names)  # noqa: S102 -- identifiers and `repr`s only
        finally:
            world.automine = automine
        return names["app"]

    def __repr__(self) -> str:
        return "\n".join(("net = grail.simulate(automine=False)", *self.lines))

    def _repr_html_(self) -> Html:
        return tag("pre", repr(self))


class _Writer:
    def __init__(self, chain: Chain) -> None:
        self.chain, self.classes = chain, dict[str, type]()
        self.setup: dict[str, None] = {}

    def _class(self, kind: type) -> str:
        if getattr(self.chain.app, kind.__name__, None) is kind:
            return f"{self._class(self.chain.app)}.{kind.__name__}"
        name = kind.__name__ if kind.__name__.isidentifier() else "App"
        self.classes[name] = kind
        return name

    def _define(self, name: str, value: str) -> str:
        self.setup[f"{name} = {value}"] = None
        return name

    def wallet(self, number: int) -> str:
        name = next((each.name for each in OWNERS if each == number), f"user{number % 10**6}")
        return self._define(name, f"net.wallet({name!r})")

    def token(self, number: int) -> str:
        tokens = self.chain.tokens
        name = f"token{tokens.index(number) + 1 if number in tokens else int(number)}"
        bank = self._define("bank", "net.wallet('bank')")
        return self._define(name, f"{bank}.issue(2**64 - 1, {name.upper()!r}).token")

    def _signer(self, key: int) -> str:
        return self.wallet(dict[int, int](zip(KEYS, OWNERS, strict=True)).get(key, key))

    def value(self, type_: Any, number: int) -> str:
        chain = self.chain
        if type_ is values.Owner:
            return {0: "grail.NOBODY", chain.owner: "app"}.get(number) or self.wallet(number)
        if type_ is values.Token:
            return "app.token" if number == chain.token else self.token(number)
        if type_ is values.OracleKey:
            is_one = any(Price in each.types.values() for each in chain.plain.methods.values())
            return self._define(f"oracle{number % 100}", f"grail.Oracle{'Group' * (not is_one)}()")
        if type_ is PublicKey:
            return f"{self._signer(number)}.public_key({self._class(chain.app)})"
        if issubclass(type_, Packed):
            return self._record(type_.RECORD, [*type_.PARTS.items()], type_.ABI.numbers(number))
        shown = chain.shown(type_, number)
        if issubclass(type_, Choice):
            has_name = shown.name in type_.ENUM.__members__
            return self._class(type_.ENUM) + (f".{shown.name}" if has_name else f"({number})")
        is_literal = issubclass(type_, values.Text | values.Condition | Bytes32)
        return repr(shown) if is_literal else f"{int(shown):_}"

    def _record(self, kind: Any, parts: Sequence[tuple[str, Any]], numbers: Sequence[int]) -> str:
        if kind is None:
            return self.value(parts[1][1], numbers[1]) if numbers[0] else "None"
        given = (f"{n}={self.value(t, each)}" for (n, t), each in zip(parts, numbers, strict=True))
        return f"{self._class(kind)}({', '.join(given)})"

    def _row(self, types: Sequence[Any], numbers: Sequence[int]) -> str:
        text = ", ".join(map(self.value, types, numbers))
        return f"({text})" if types[1:] else text

    def _entries(self, of: Declared, content: Mapping[Sequence[int], Sequence[int]]) -> str:
        keys = [self._row(of.keys, key) for key in content]
        if of.shape.is_set:
            return f"[{', '.join(keys)}]"
        rows = (self._row(of.values, row) for row in content.values())
        return f"{{{', '.join(map('{}: {}'.format, keys, rows))}}}"

    def _argument(self, parameter: arguments.Parameter, given: Any) -> str:
        types, numbers, hint = parameter.types, parameter.numbers(given, 0), parameter.hint
        match parameter:
            case arguments.ListParameter():
                starts = range(1, len(numbers), len(hint.parts))[: len(given)]
                return f"[{', '.join(self._row(hint.parts, numbers[at:]) for at in starts)}]"
            case arguments.PriceParameter():
                return f"{self.value(types[2], numbers[2])}.sign(app, {numbers[0]:_})"
            case arguments.MessageParameter():
                fields = [*zip(hint.shape.names, hint.parts, strict=True)]
                message = self._record(hint.record, fields, numbers[:-1])
                return f"{self._signer(numbers[-1])}.sign(app, {message})"
            case arguments.SecretParameter():
                return f"grail.{hint.__name__}({', '.join(map(str, numbers))})"
        return self._row(types, numbers)

    def _arguments(self, deed: Deed) -> list[str]:
        parameters = arguments.parameters_of(self.chain, deed.action).items()
        return [f"{name}={self._argument(each, deed.given[name])}" for name, each in parameters]

    def calls(self, first: Deed, *others: Deed) -> Iterator[str]:
        chain, given = self.chain, dict[str, Any](first.given)
        types = {name: type_ for name, type_ in chain.types[0].items() if name in given}
        types = {n: type_ for n, type_ in types.items() if n not in chain.plain.kinds[0].defaults}
        fields = {n: self.value(type_, chain.stored(type_, given[n])) for n, type_ in types.items()}
        for name, several in several_of(chain.app).items():
            if several.names and fields.keys() >= {*several.names}:
                fields[name] = f"[{', '.join(map(fields.pop, several.names))}]"
        for name, of in maps_of(chain.app).items():
            fields |= {name: self._entries(of, given[name].content)} if of.is_given else {}
        app = f"{self._class(chain.app)}({', '.join(map('='.join, fields.items()))})"
        yield f"net.mine_to({chain.first_block:_})"
        deployed = ", ".join([app, *self._arguments(first)])
        yield f"app = {self.wallet(first.by or 0)}.deploy({deployed})"
        for deed in others:
            if deed.by is not None:
                action = f"app.{deed.action}({', '.join(self._arguments(deed))})"
                yield f"{self.wallet(deed.by)}.use({action})"
            elif deed.blocks:
                yield f"net.mine({deed.blocks:_})"

    def funding(self, deeds: Sequence[Deed]) -> Iterator[str]:
        state, needs = None, dict[tuple[int, int], int]()
        for deed in deeds:
            state = self.chain.act(deed, state).state
            for who, (_, *got) in state.got.items():
                needs |= {(who, at): max(needs.get((who, at), 0), -n) for at, n in enumerate(got)}
        for (who, at), units in needs.items():
            if at < len(self.chain.tokens) and units:
                token = self.token(self.chain.tokens[at])
                yield f"bank.transfer({token}, {units:_}, to={self.wallet(who)})"
            elif units > _FUNDS:
                yield f"net.faucet({self.wallet(who)}, {units:_})"


def story_of(chain: Chain, deeds: Sequence[Deed]) -> Story:
    """Return the program of calls that plain Python allows. Raises `Unreadable`."""
    writer = _Writer(chain)
    calls, funding = [*writer.calls(*deeds)], [*writer.funding(deeds)]
    return Story((*writer.setup, *funding, *calls), writer.classes)
