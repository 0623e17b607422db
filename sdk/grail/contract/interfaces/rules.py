"""The rules for calls through an interface and for `tx.deploy`, in circuits and in plain Python."""

from __future__ import annotations

import inspect
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, NamedTuple, NoReturn, cast

from grail.contract.call import DEPLOY
from grail.contract.held import (
    FIELD_CLASSES,
    Pooled,
    apps_of,
    defaults_of,
    fields_of,
    parameters,
    several_of,
)
from grail.contract.interfaces.constructors import given_to
from grail.contract.interfaces.signatures import Signature, check_child, signature_of
from grail.contract.language.public_names import described
from grail.contract.other_apps.rules import Pending, bound, unknown_child
from grail.contract.values import misused
from grail.zk import location

TAKES_MORE = "{} takes more than pay= allows"
GIVES_LESS = "{} gives less than get= demands"
TWICE = "the bounds of {} name a token twice"
UNBOUNDED = "{} moves {}, which is in neither pay= nor get="
NO_APP = "{} is called on nobody, or on something that is no app"
NO_ACTION = "{} does not offer {}"
REENTRY = "{} would be called in the middle of its own action"
"""The messages of a call's rules."""


@dataclass(eq=False)
class Invoking(Pending):
    """An action of an app value, until `tx.call` carries it out. `field` is the declared type."""

    app: Any
    signature: Signature
    hashed: int = 0
    """In a circuit, how many tokens had been dict keys before the call's bounds were written."""

    @property
    def written(self) -> str:
        """The action, for messages."""
        return f"{self.field}.{self.name}"

    @classmethod
    def of(cls, app: Any, name: str, given: Sequence[object], named: Mapping[str, Any]) -> Invoking:
        """Bind the arguments of an action. Raises `InvalidInput`."""
        declared = type(app).OF
        signature, arguments = signature_of(declared, name), bound(declared, name, given, named)
        values = {each: value for each, (_, value) in arguments.items()}
        return cls(declared.__name__, name, values, location.app_line(), app, signature)


class Bound(NamedTuple):
    """The most of a token that a callee may take, or the least that it must give."""

    token: Any
    amount: Any
    is_most: bool


def bounds(pay: object, get: object) -> list[Bound]:
    """Read the arguments `pay` and `get` of `tx.call`. Raises `InvalidInput`."""
    found = []
    for name, given in (("pay", pay), ("get", get)):
        if given is not None and not isinstance(given, Mapping):
            misused(
                f"{name}= got {described(given)}, expected amounts by token",
                f"write {name}={{self.usd: amount}}",
            )
        found += [Bound(token, n, name == "pay") for token, n in (given or {}).items()]
    return found


def child_class(child: object, known: Collection[type]) -> type[Pooled]:
    """Return the class of `tx.deploy`'s first argument. Raises `InvalidInput`."""
    found = child if isinstance(child, type) else type(child)
    if found not in known:
        unknown_child(child)
    check_child(found)
    return found


def deploy_arguments(
    app: type[Pooled], child: object, named: Mapping[str, object]
) -> tuple[dict[str, tuple[Any, Any]], dict[str, tuple[Any, Any]]]:
    """Return the type and the value of each open field of a child, and of `start`'s parameters."""
    what, given = f"{DEPLOY} of {app.__name__}", dict(named)
    for name, value in given_to(child).items() if isinstance(child, Pooled) else ():
        if given.setdefault(name, value) is not value:
            misused(f"{what}: {name} is given twice", "give it once")
    for name, several in several_of(app).items():
        given |= several.by_name(given.pop(name)) if name in given else {}
    fields = {n: type_ for n, type_ in fields_of(app).items() if n not in defaults_of(app)}
    (hints, defaults), own = _start_of(cast(type, app), app.start), {}
    for name, hint in hints:
        if hint not in FIELD_CLASSES:
            misused(
                f"{app.__name__}.start takes {name}, which a factory cannot pass",
                "let `start` take single values, such as U64, Owner or Token",
            )
        own[name] = FIELD_CLASSES[hint]
    wanted, given = fields | own, defaults | given
    if fixed := sorted((given.keys() - wanted.keys()) & defaults_of(app).keys()):
        misused(
            f"{what}: {fixed[0]} has its first value in the class",
            f"leave it out here, or declare {app.__name__}.{fixed[0]} without a value",
        )
    if wrong := sorted(wanted.keys() ^ given.keys()):
        misused(f"{what}: {', '.join(wrong)} missing or unknown", f"give: {', '.join(wanted)}")
    for name, other in apps_of(app).items():
        given[name] = _fixed_app(f"{what}: {name}", other, given[name])
    return {n: (t, given[n]) for n, t in fields.items()}, {n: (t, given[n]) for n, t in own.items()}


@lru_cache(maxsize=64)
def _start_of(app: Any, start: Any) -> tuple[Sequence[tuple[str, Any]], dict[str, object]]:
    """Return the parameters of a `start`, and their defaults. An audit asks this very often."""
    listed = inspect.signature(start).parameters.values()
    defaults = {each.name: each.default for each in listed if each.default is not each.empty}
    return [*parameters(start, app)], defaults


def _fixed_app(what: str, wanted: type, value: Any) -> object:
    """Return the token for a child's app field. Only a factory's own such field has that class."""
    if getattr(type(value), "OF", None) or not hasattr(type(value), "_as_app"):
        _not_fixed(what, wanted)
    declared, token = value._as_app()  # noqa: SLF001 -- public names belong to the app's author
    return token if declared is wanted else _not_fixed(what, wanted)


def _not_fixed(what: str, wanted: type) -> NoReturn:
    misused(
        f"{what} needs an app of exactly the class {wanted.__name__}",
        f"give the factory a field of the type {wanted.__name__}, and pass that field",
    )


def second_child(name: str) -> tuple[str, str]:
    """Return the message and the hint for two new apps of one class."""
    return (
        f"a second {name} is deployed, but in one transaction it would get the first one's id",
        "deploy it in another transaction",
    )
