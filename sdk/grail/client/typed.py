"""The types that editors and type checkers see for an app's class and its deployment.

Python's types cannot say "a `DeployedApp` with the actions of this class". So for type checkers,
`wallet.deploy(Lockers)` returns a `Lockers`, and `grail.PooledApp` has the attributes of a deployed
app. `grail/__init__.py` exports these names to type checkers only. No program runs this module.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from os import PathLike
from typing import (
    TYPE_CHECKING,
    Any,
    ClassVar,
    Concatenate,
    Generic,
    ParamSpec,
    Protocol,
    Self,
    TypeAlias,
    TypeVar,
    cast,
    overload,
)

if TYPE_CHECKING:
    from grail.calls.sync_calls import SyncWrapper
    from grail.client.app_results import AppReceipt
    from grail.client.async_app import ActionCall, AppAction, AsyncDeployedApp, Preview
    from grail.client.deployed_app import DeployedApp
    from grail.client.orders.views import OrderCancellation
    from grail.contract import pooled_app
    from grail.contract.app_class import utxo_classes
    from grail.contract.app_class.call import Call
    from grail.contract.datatypes import values
    from grail.contract.datatypes.maps import hashes
    from grail.contract.datatypes.signed import keys, parameter
    from grail.contract.execution import price
    from grail.protocol.charms.app import App, Contract

    P = ParamSpec("P")
    Q = ParamSpec("Q")
    X = TypeVar("X")
    Y = TypeVar("Y")
    R = TypeVar("R")
    R_co = TypeVar("R_co", covariant=True)

    class OwnerField(values.Owner, str):
        """An owner in a method, and its name or address in `app.state`."""

        __slots__ = ()

    class TokenField(values.Token, App):
        """A token in a method, and one that a wallet's calls accept in `app.state`."""

    # A caller passes other things than the method gets: a wallet for an owner, a name for a token.
    # With `Any`, checkers accept these, and still check what the method does with the value.
    Owner: TypeAlias = OwnerField | Any
    Token: TypeAlias = TokenField | Any
    OracleKey: TypeAlias = values.OracleKey | Any
    Seal: TypeAlias = values.Seal | Any
    Hash: TypeAlias = hashes.Hash | Any
    Bytes32: TypeAlias = bytes
    Price: TypeAlias = price.Price | Any
    AgreedPrice: TypeAlias = price.AgreedPrice | Any
    MedianPrice: TypeAlias = price.MedianPrice | Any
    PublicKey: TypeAlias = keys.PublicKey | Any
    Signed: TypeAlias = parameter.Signed[R] | Any

    class TypedActionCall(ActionCall, Generic[R_co]):
        """An action with its arguments, for `wallet.use` and for `tx.call`."""

        def result_type(self) -> R_co:
            """Tells `tx.call` the action's result."""

    class Action(Generic[P, R_co]):
        """A method under `@action`. A wallet calls it without `tx`, another action with `tx`."""

        @overload
        def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> TypedActionCall[R_co]: ...
        @overload
        def __call__(self, tx: Call, /, *args: P.args, **kwargs: P.kwargs) -> R_co: ...  # type: ignore[overload-overlap]
        # Types cannot map each `int` of `P` to `int | str`, so these allow an amount such as
        # "1.5 USD" among the first three arguments. `tx.call` rejects their result.
        @overload
        def __call__(
            self: Action[Concatenate[int, Q], Any], first: str, /, *args: Q.args, **kwargs: Q.kwargs
        ) -> ActionCall: ...
        @overload
        def __call__(
            self: Action[Concatenate[X, int, Q], Any],
            first: X | str,
            second: str,
            /,
            *args: Q.args,
            **kwargs: Q.kwargs,
        ) -> ActionCall: ...
        @overload
        def __call__(
            self: Action[Concatenate[X, Y, int, Q], Any],
            first: X | str,
            second: Y | str,
            third: str,
            /,
            *args: Q.args,
            **kwargs: Q.kwargs,
        ) -> ActionCall: ...
        def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
            """The action with its arguments, for `wallet.use`."""

    def action(method: Callable[Concatenate[Any, Any, P], R]) -> Action[P, R]:
        """Mark a method as an action, which wallets can call."""

    class Holds(Mapping[str, int]):
        """A method in an app's class, and a table by token in `app.state`."""

        def __call__(self, token: values.Token | utxo_classes.Sats) -> int:
            """Return how many units of a token, or how many sats, the main UTXO holds."""

    class Deployed(SyncWrapper[AsyncDeployedApp]):
        """The attributes of `DeployedApp`. An app's field may replace those of type `Any`."""

        name: Any
        token: Any
        height: Any
        network: Any
        history: Any
        events: Any
        metrics: Any
        proving_keys: Any
        send_keys: Any
        actions: Any
        positions: Any
        waiting: Any
        quote: Any
        price_of: Any
        reserves: Any
        fields: Any
        as_dict: Any
        contract: Contract

        def action(self, name: str) -> AppAction:
            """The action with this name."""

        def preview(
            self, wallet: Any, action: object, /, *args: object, **kwargs: object
        ) -> Preview:
            """What an action of this wallet would do now. Nothing is sent."""

    class PooledApp(pooled_app.PooledApp, Deployed):
        """Base class of apps. Subclasses add fields, actions and coins."""

        state: Self = cast("Self", None)  # with a default, since the constructor does not take it
        holds: ClassVar[Holds]  # pyright: ignore[reportIncompatibleMethodOverride]
        start: ClassVar[Callable[..., object]]  # type: ignore[assignment]  # see `Started`

    class Pool(PooledApp):
        """The exchange that `wallet.create_pool` deploys, as the type of another app's field."""

        asset_a: Token
        asset_b: Token
        fee: int

        @action
        def add(self, tx: Call, shares: int) -> None:
            """Pay in both tokens for so many shares, in the proportion of the reserves."""

        @action
        def remove(self, tx: Call, shares: int) -> None:
            """Give shares back for their part of both reserves."""

        @action
        def swap(self, tx: Call, amount: int, a_to_b: bool) -> None:
            """Pay in units of one token for the other."""

    class Started(Protocol):
        """An app with its own `start`. The inherited one differs by its return type."""

        contract: Contract

        def start(self, *args: Any, **kwargs: Any) -> None:
            """Runs when the app is deployed."""

    A = TypeVar("A", bound=PooledApp)
    S = TypeVar("S", bound=Started)

    class Deploy(Protocol):
        """`Wallet.deploy`. Python's types cannot add options to a class's fields.

        So fields are checked in `deploy(Lockers(token=gold), name="LOCK")`, and in
        `deploy(Lockers, token=gold)` if there is no option and no `start`.
        """

        @overload
        def __call__(
            self,
            app: A,
            /,
            *,
            name: str | None = None,
            fee_rate: int | None = None,
            fee_limit: int | None = None,
            once: str | None = None,
            keys: str | PathLike[str] | None = None,
            **parameters: object,
        ) -> A: ...
        @overload
        def __call__(self, app: Callable[P, A], /, *args: P.args, **fields: P.kwargs) -> A: ...
        @overload
        def __call__(self, app: type[A], /, *, name: str | None, **kwargs: object) -> A: ...
        @overload
        def __call__(self, app: type[A], /, *, fee_limit: int | None, **kwargs: object) -> A: ...
        @overload
        def __call__(self, app: type[A], /, *, fee_rate: int | None, **kwargs: object) -> A: ...
        @overload
        def __call__(self, app: type[A], /, *, decimals: int, **kwargs: object) -> A: ...
        @overload
        def __call__(self, app: type[A], /, *, once: str | None, **kwargs: object) -> A: ...
        @overload
        def __call__(
            self, app: type[A], /, *, keys: str | PathLike[str], **kwargs: object
        ) -> A: ...
        @overload
        def __call__(self, app: type[S], /, **kwargs: object) -> S: ...
        @overload
        def __call__(self, app: type[Plain] | Plain, **kwargs: object) -> DeployedApp: ...

    class Plain(Protocol):
        """An app that does not derive from `grail.PooledApp`, such as the SDK's own apps."""

        def start(self, *args: Any, **kwargs: Any) -> None:
            """Runs when the app is deployed."""

    AnyAction: TypeAlias = Action[..., object]

    class Use(Protocol):
        """`Wallet.use`. Python's types cannot add options to an action's arguments.

        So arguments are checked in `use(app.lock(5), slippage=10)`, and in `use(app.lock, 5)` if
        there is no option.
        """

        @overload
        def __call__(
            self,
            action: ActionCall | Preview | OrderCancellation,
            /,
            *,
            fee_rate: int | None = None,
            fee_limit: int | None = None,
            slippage: int | str = ...,
            once: str | None = None,
            patience: float | None = None,
        ) -> AppReceipt: ...
        @overload
        def __call__(
            self, action: Action[P, object], /, *args: P.args, **kwargs: P.kwargs
        ) -> AppReceipt: ...
        @overload
        def __call__(self, action: AppAction, *args: object, **kwargs: object) -> AppReceipt: ...
        @overload
        def __call__(
            self, action: AnyAction, *args: object, fee_limit: int | None, **kwargs: object
        ) -> AppReceipt: ...
        @overload
        def __call__(
            self, action: AnyAction, *args: object, fee_rate: int | None, **kwargs: object
        ) -> AppReceipt: ...
        @overload
        def __call__(
            self, action: AnyAction, *args: object, slippage: int | str, **kwargs: object
        ) -> AppReceipt: ...
        @overload
        def __call__(
            self, action: AnyAction, *args: object, once: str | None, **kwargs: object
        ) -> AppReceipt: ...
        @overload
        def __call__(
            self, action: AnyAction, *args: object, patience: float | None, **kwargs: object
        ) -> AppReceipt: ...
