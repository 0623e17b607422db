"""Simulates an app together with the apps that its fields name.

Each deployment first deploys these apps. Their token fields get the app's tokens: those of the same
name, and then the others in their order, or sometimes in reverse. Users also call these apps
directly. Such a deed's action is called like `pair.sell`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count
from typing import Any, cast

from grail.contract.audit.simulation import APP as APP  # noqa: PLC0414 -- exports it
from grail.contract.audit.simulation import (
    OTHER_TOKENS,
    OWN_TOKEN,
    Chain,
    Deed,
    Done,
    Named,
    OtherDeployment,
    OtherState,
    State,
)
from grail.contract.audit.strangers import Strangers
from grail.contract.held import Layout, Pooled, apps_of, code_of, fields_of
from grail.contract.interfaces.signatures import is_open
from grail.contract.plain.around import Around, Found, with_payment, without_collected
from grail.contract.plain.call import PlainCall
from grail.contract.pooled_compiler import with_other_apps
from grail.contract.reflection import traced_code
from grail.contract.values import Token


class LeavingOut(Deed):
    """A call whose sender shows `tx.collect` none of the payments that wait for the app."""

    __slots__ = ()


def leaving_out(deed: Deed) -> Deed:
    """Return the same call by a sender who leaves the waiting payments out."""
    return LeavingOut(deed.by, deed.action, deed.given, late=deed.late)


def chain_of(app: type[Pooled], whole: Chain | None = None) -> Chain:
    """Return the chain for an app. See `Chain` for `whole`."""
    has_others = apps_of(app) or code_of(app).uses("collect") or is_open(app)
    return ChainOfApps(app, whole) if has_others else Chain(app, whole)


def changed_chain(whole: Chain, codes: traced_code.Codes) -> Chain:
    """Return another chain of an app, on which some of its functions have this code."""
    chain = chain_of(whole.app, whole)
    plain, copies = chain.plain, chain.plain.code.copies
    for function in codes.keys() & copies.keys():
        copies[function].__code__ = codes[function]
    if shared := {function: codes[function] for function in codes.keys() - copies.keys()}:
        vars(plain)["run"] = traced_code.swapped(shared)(plain.run)
    return chain


class ChainOfApps(Chain):
    """A chain with an app and the apps of its fields. Each of those has such a chain too."""

    def __init__(
        self,
        app: type[Pooled],
        whole: Chain | None = None,
        tokens: Sequence[Named] | None = None,
        own: Named = OWN_TOKEN,
        numbers: Iterator[int] | None = None,
    ) -> None:
        """`own` is the app's own token. New tokens get the next of the `numbers`."""
        super().__init__(app, whole, tokens, own)
        self.plain.divisions.with_other_apps = with_other_apps
        self._all_tokens = own, *self.tokens, 0
        self.shares = None if own is OWN_TOKEN else own
        numbers = numbers or count(401)
        self.others = whole.others if whole else {f: self._forms(f, numbers) for f in apps_of(app)}

    def _forms(self, field: str, numbers: Iterator[int]) -> list[Chain]:
        """Return the chains of a field's app: one for each order of its tokens."""
        app, mine = apps_of(self.app)[field], {token.name: token for token in self.tokens}
        names = [name for name, type_ in fields_of(app).items() if type_ is Token]
        given = {name: token for name, token in mine.items() if name not in apps_of(self.app)}
        free = [token for name, token in given.items() if name not in names]
        orders = [free, free[::-1]] if len(free) > 1 else [free]
        forms: list[Chain] = []
        for left in map(iter, orders):
            tokens = [
                (None if name in apps_of(app) else given.get(name) or next(left, None))
                or Named(next(numbers), f"{field}.{name}")
                for name in names
            ]
            if Layout(app).any_token:  # users bring it the tokens that this app can have
                more = [*left, *(Named(next(numbers), f"{field}.{n}") for n in OTHER_TOKENS)]
                tokens += more[: len(OTHER_TOKENS)]
            forms.append(made := ChainOfApps(app, None, tokens, mine[field], numbers))
            made.named[self.owner] = self.owner
        return forms

    def around(self, state: State) -> Around:
        """Return what the app finds beside its own coins."""
        apps = {}
        for field, (chain, other) in state.others.items():
            around = chain.around(other)
            assert around is not None
            apps[field] = Found(chain.plain, other.pool, other.maps, (0, 0), around)
        strangers = Strangers(self.tokens[-len(OTHER_TOKENS) :]) if self.layout.is_open else None
        return Around(self.token, self.owner, state.waiting, apps, strangers)

    def undeployed(self, deed: Deed) -> State:
        """Deploy the other apps, and return the state in which `start` runs. Raises `Refusal`."""
        state, others = super().undeployed(deed), {}
        for field in self.others:
            first = deed.given[field]
            assert isinstance(first, OtherDeployment)
            others[field] = OtherState(first.chain, first.chain.act(first.deed, None).state)
        state.others = others
        return state

    def act(self, deed: Deed, state: State | None) -> Done:
        """Carry out a deed on the app, or on another one. Raises `Refusal`."""
        field, _, action = deed.action.partition(".")
        if not action and isinstance(deed, LeavingOut) and state is not None:
            done = super().act(deed, replace(state, waiting={}))
            for token, payments in state.waiting.items():
                for units in payments:
                    done.state.waiting = with_payment(done.state.waiting, token, units)
            return done
        if not action:
            done = super().act(deed, state)
            for token, units in zip(self._all_tokens, deed.gifts, strict=False):
                if units:
                    done.state.waiting = with_payment(done.state.waiting, token, units)
            return done
        assert state is not None
        chain, other = state.other(field)
        done = chain.act(replace(deed, action=action), other)
        after = state.at(state.height)
        after.others = {**state.others, field: OtherState(chain, done.state)}
        if done.sent and self.owner is APP:
            after = self._delivered(after, done.sent)
        assert isinstance(chain, ChainOfApps)
        gets = zip(chain._all_tokens, done.beside or done.gets[deed.by or 0], strict=True)  # noqa: SLF001
        return Done(after, {}, sent=done.sent, other=done, beside=self.in_units(dict(gets)))

    def _settled(self, deed: Deed, by: Named, state: State, tx: PlainCall) -> Done:
        done = super()._settled(deed, by, state, tx)
        done.state.waiting = without_collected(state.waiting, tx.collected)
        done.sent = tx.payments(self.token)
        for field, _, inner in (each for each in tx.called if each.field):
            chain, other = state.other(field)
            assert isinstance(chain, ChainOfApps)
            called = chain._settled(Deed(self.owner, inner.inputs[1]), self.owner, other, inner)  # noqa: SLF001
            done.state.others = {**done.state.others, field: OtherState(chain, called.state)}
            done.sent = [*done.sent, *called.sent]
            for to, token, units in called.sent:
                self._add(cast(Any, done.gets), to, self.in_units({token: units}))
        if done.sent and self.owner is APP:
            done.state = self._delivered(done.state, done.sent)
        return done

    def in_units(self, units: Mapping[int, int]) -> tuple[int, ...]:
        """Return amounts by token in the order of `Coin.holds`. Other tokens are left out."""
        return tuple(units.get(token, 0) for token in self._all_tokens)

    def _delivered(self, state: State, sent: Sequence[tuple[int, int, int]]) -> State:
        """Return a state in which the payments to this app and to the other apps wait."""
        state = state.at(state.height)
        for to, token, units in sent:
            if to == self.owner and units:
                state.waiting = with_payment(state.waiting, token, units)
        state.others = {
            field: OtherState(chain, chain._delivered(other, sent))  # noqa: SLF001
            for field, (chain, other) in state.others.items()
            if isinstance(chain, ChainOfApps)
        }
        return state
