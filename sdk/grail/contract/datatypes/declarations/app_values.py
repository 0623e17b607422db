"""`Interface`, and an app as a value in a circuit."""

from __future__ import annotations

from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Protocol, Self

from grail.contract.datatypes.abi.scalars import EXCHANGE
from grail.contract.datatypes.values import NOBODY, Condition, Id, Token
from grail.contract.language.public_names import describe_app_value
from grail.contract.language.running import current_open_apps, raise_misuse
from grail.zk.circuit import Field
from grail.zk.gadgets.bits import equal


class Interface(Protocol):
    """Declares actions without their code. An app implements them by deriving from the interface.

        class Hook(grail.Interface):
            @action
            def on_swap(self, tx, amount: U64) -> U64: ...

        class FlatFee(grail.PooledApp, Hook): ..

    A field or a parameter of the type `Hook` can then name any app with these actions, also one
    that is written later. For type checkers, write `class Hook(grail.Interface, typing.Protocol)`.
    """

    if TYPE_CHECKING:
        token: Any
        own_token: Any


def has_interface(hint: object) -> bool:
    """Return whether a type is an interface, or a class that implements one."""
    return isinstance(hint, type) and Interface in hint.__mro__


def offers_swaps(declared: object) -> bool:
    """Return whether a type is `grail.Exchange`, or derives from it. Others have its name too."""
    return hasattr(declared, "_grail_is_exchange")


def is_app_type(hint: object) -> bool:
    """Return whether a type is an interface, or an app's class (which has `_grail_as_owner`)."""
    return isinstance(hint, type) and (has_interface(hint) or hasattr(hint, "_grail_as_owner"))


class AppId(Id):
    """An app as a value: the hash of its own token, or 0 for `NOBODY`.

    `OF` is the declared class or interface. Nothing proves it, so a call goes through `invoke`.
    """

    OF: ClassVar[type] = object

    @classmethod
    def assigned(cls, value: object) -> Self:
        """Convert another app of a fitting class, or `NOBODY`. Raises `InvalidInput`."""
        if type(value) is cls:
            return value
        if value is NOBODY:
            return cls(Field.constant(0))
        return cls(app_in(value, cls.OF).field)

    def _as_app(self) -> tuple[type, Id]:
        return self.OF, self

    if not TYPE_CHECKING:

        def __eq__(self, other: object) -> Condition:
            return Condition(equal(self.field, AppId.assigned(other).field))

        __hash__ = Id.__hash__

        def __getattribute__(self, name: str) -> Any:
            if name == "read" and hasattr(type(self).OF, name):  # an action hides the SDK's method
                raise AttributeError(name)
            return super().__getattribute__(name)

        def __getattr__(self, name: str) -> Any:
            if name in {"token", "own_token"}:
                return Token(self.field)
            return get_app_action(self, name, current_open_apps.get())


@cache
def make_app_id_class(declared: type) -> type[AppId]:
    """Return the class of the values whose annotation is an app's class or an interface."""
    # Descriptions record the name, so a wallet without the class knows where to put an adapter.
    name = EXCHANGE.name if "_grail_is_exchange" in vars(declared) else AppId.__name__
    return type(name, (AppId,), {"OF": declared, "__module__": __name__})


def app_in(value: object, wanted: type) -> Any:
    """Return the id of an app value or an app field. Raises `InvalidInput` for another class."""
    convert = getattr(type(value), "_as_app", None)
    if convert is None:
        expected = "an app" if wanted is object else f"an app of {wanted.__name__}"
        raise_misuse(
            f"got {describe_app_value(value)}, expected {expected}",
            "pass an app from a field, a parameter or tx.deploy; for none, write grail.NOBODY",
        )
    declared, app_id = convert(value)
    is_derived = wanted.__qualname__ in {base.__qualname__ for base in declared.__mro__}
    if not is_derived or (offers_swaps(wanted) and not offers_swaps(declared)):
        raise_misuse(
            f"got an app of {declared.__name__}, expected one of {wanted.__name__}",
            f"derive {declared.__name__} from {wanted.__name__}, or change one of the types",
        )
    return app_id


def get_app_action(app: Any, name: str, run: Any) -> Any:
    """Return an action of an app value, ready for its arguments. Raises `AttributeError`."""
    declared = type(app).OF
    if run is None or not getattr(getattr(declared, name, None), "is_action", False):
        raise AttributeError(
            f"{declared.__name__} as a value has only its `token` and the actions of its "
            f"interfaces, and no {name}"
        )
    return run.action(app, name)
