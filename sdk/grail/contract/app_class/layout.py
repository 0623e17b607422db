"""`Layout`: the kinds, hidden fields and tokens of an app's coins, and the names it may not use."""

from __future__ import annotations

import typing
import warnings
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from types import MappingProxyType
from typing import Any

from grail.contract.app_class.method_cache import MethodCache
from grail.contract.app_class.parameters import iter_parameters, list_value_types
from grail.contract.app_class.utxo_classes import (
    KEPT,
    PRIVATE_NAMES,
    Guarded,
    Held,
    MainUtxo,
    collect_app_code,
    get_actions,
    get_app_fields,
    get_fields,
    get_maps,
    get_own_tokens,
    get_stored_types,
    get_unused_token_names,
    get_view_methods,
    list_coin_classes,
    refresh_class_caches,
)
from grail.contract.circuits.action_spec import FieldType, Kind
from grail.contract.datatypes.composites.packed import (
    is_structured_type,
    iter_nested_types,
    iter_record_classes,
)
from grail.contract.datatypes.declarations.app_values import offers_swaps
from grail.contract.datatypes.declarations.list_parameters import (
    ListType,
)
from grail.contract.datatypes.declarations.methods import (
    get_parameter_names,
)
from grail.contract.datatypes.declarations.type_hints import resolve_type_hints
from grail.contract.datatypes.list_fields import get_own_annotations
from grail.contract.datatypes.maps.journal import Journal
from grail.contract.datatypes.own_tokens import identity
from grail.contract.datatypes.signed import parameter as messages
from grail.contract.datatypes.values import Signed, Token, Wide
from grail.contract.language.powers import PowerSearch
from grail.contract.language.running import raise_misuse
from grail.contract.reflection.instructions import summarize_bytecode
from grail.errors import InvalidInput
from grail.protocol.charms.fact_list import OWN, FieldRef
from grail.user_input.name_checks import check_alphabet


class Layout:
    """Numbers the classes of an app's coins by kind. The main UTXO is kind 0."""

    # `interfaces.signatures.add_interfaces_to_layout` sets the first two, and the compiler the
    # third.
    offers: Mapping[str, Any] = MappingProxyType({})
    """The signatures of the actions that other apps can call through an interface."""
    is_open = False
    """Whether a method can have an app as a value."""
    deploys: Sequence[type] = ()
    length_rank: int | None = None
    """For a forecast, the only length of list parameters to trace. 0 stands for the longest."""
    method_cache: MethodCache | None = None
    """Set only for `sim.check()`, and only if the dependencies of all methods are known."""
    formats_values = False
    """Whether a trace has formatted a runtime value as a string."""
    ignores_unused_enums = False
    """Whether a method that uses none of `enums` is traced as in a class without them."""
    observed: list[tuple[object, object]] | None = None
    """The log of `tracer_checks.observations`, while its trace runs."""

    def __init__(
        self,
        app: type[MainUtxo],
        journal: Journal | None = None,
        own: Collection[str] | None = None,
    ) -> None:
        """`own` and `journal` add hidden fields. Raises `InvalidInput` for a reserved name."""
        refresh_class_caches(app)
        _check_names(app)
        self.app = app
        self.code = collect_app_code(app)
        self.classes: list[type[Held]] = [app, *list_coin_classes(app)]
        self.kinds = [
            Kind(number, tuple(get_stored_types(coin_class).items()))
            for number, coin_class in enumerate(self.classes)
        ]
        self.power_search = PowerSearch()
        self.wanted: set[str] = set()
        self.identity = None if own is None else sorted(own)
        """The pool's hidden fields of `identity`. None until a trace has found what is `wanted`."""
        hidden: list[tuple[str, FieldType]] = [(name, "id") for name in self.identity or ()]
        self.kinds[0] = Kind(0, (*self.main_kind.fields, *hidden))
        self.own_names = identity.resolve_token_names(self.code, get_unused_token_names(app))
        self.holds_own = bool(self.own_names) if own is None else identity.TOKEN in own
        """Whether the app names its own token, which then counts among the tokens of its pool."""
        self.open_apps: Callable[[Any], Any] | None = None
        """Gives a traced run its app fields. The compiler sets it, with the other apps' classes."""
        self.journal: Journal | None = None
        if journal is not None:
            self.add_journal(journal)
        self.tokens = tuple(
            self.main_kind.token(name) for name, type_ in get_fields(app).items() if type_ is Token
        )
        # A class in a cloudpickle of 0.9 or earlier has the second name.
        self.asks_any_token = any(
            getattr(app, name, False) is True for name in ("_grail_any_token", "_any_token")
        )
        is_open = self.asks_any_token or not self.tokens
        has_callees = len(get_app_fields(app)) > len(get_own_tokens(app))
        self.passes_tokens = is_open and (
            self.has_swaps or identity.calls_other_apps(self.code, has_callees=has_callees)
        )
        has_coins = any(
            Token in get_fields(coin_class).values() for coin_class in list_coin_classes(app)
        )
        self.any_token = self.passes_tokens or (is_open and has_coins)
        """Whether any token may pass through the pool, and stay in a coin whose field names it."""

    @property
    def main_kind(self) -> Kind:
        """The kind of the app's main UTXO."""
        return self.kinds[0]

    @cached_property
    def has_swaps(self) -> bool:
        """Whether the app may use `tx.swap`. The name alone is common, and must change no id."""
        return self.code.uses("swap") and any(
            offers_swaps(getattr(hint, "OF", None)) for hint in list_value_types(self.app)
        )

    @property
    def can_own(self) -> bool:
        """Whether the app may call, deploy or collect, and so could use what it owns."""
        return self.has_swaps or self.code.uses("call", "collect", "deploy")

    def add_journal(self, journal: Journal) -> None:
        """Add a journal's hidden fields to the main UTXO, which must have none yet."""
        self.journal = journal
        words = [(name, Wide.TYPE) for name in journal.fields]
        self.kinds[0] = Kind(0, (*self.main_kind.fields, *words))

    @cached_property
    def has_wide(self) -> bool:
        """Whether a field or a parameter of the app has the type `U128` or `I64`."""
        return any(type_ in (Wide, Signed) for type_ in self._types)

    @cached_property
    def forms(self) -> list[Any]:
        """The classes for the enums, records and `X | None` that the app stores or takes."""
        return [
            type_ for type_ in self._types if is_structured_type(type_) and hasattr(type_, "ABI")
        ]

    @cached_property
    def message_records(self) -> list[Any]:
        """The author's classes of the signed messages that the app takes, and of their records."""
        forms = (type_.form for type_ in self._types if isinstance(type_, messages.MessageType))
        return [record for record in iter_record_classes(forms) if record is not tuple]

    @cached_property
    def enums(self) -> frozenset[type]:
        """The enums whose members may be symbolic in a method, including those of other apps."""
        own_enums = frozenset(type_.ENUM for type_ in self.forms if hasattr(type_, "ENUM"))
        other_apps = (
            app
            for name, app in get_app_fields(self.app).items()
            if name not in get_own_tokens(self.app)
        )
        return own_enums.union(*(Layout(app).enums for app in other_apps))

    def may_use_enums(self, method: str) -> bool:
        """Return whether a method, or `before`, may get a symbolic member of one of `enums`.

        Any `is` counts too. Only a class with enums may have one, and only merging can judge it.
        """
        if self.code.has_dynamic_lookup or self.is_open:
            return True
        functions = self.code.find_called_functions(method, "before")
        summaries = [summarize_bytecode(function.__code__) for function in functions]
        if any("IS_OP" in summary.opnames for summary in summaries):
            return True
        names = {name for summary in summaries for name in summary.names}
        other_apps = get_app_fields(self.app)
        if any(Layout(other_apps[name]).enums for name in names & other_apps.keys()):
            return True
        prefixes = tuple(f"{name}_" for name in names)  # the items of a list are fields
        types = self._list_types(
            [getattr(self.app, method)], lambda name: f"{name}_".startswith(prefixes)
        )
        return any(hasattr(type_, "ENUM") for type_ in types)

    @cached_property
    def _types(self) -> list[Any]:
        methods = (
            self.app.start,
            *get_actions(self.app).values(),
            *get_view_methods(self.app).values(),
        )
        return self._list_types(methods, lambda _: True)

    def _list_types(self, methods: Iterable[Any], is_used: Callable[[str], bool]) -> list[Any]:
        """Return the types of these methods' parameters and of the used fields, at any depth."""
        hints = [hint for method in methods for _, hint in iter_parameters(method, self.app)]
        composites = [hint for hint in hints if isinstance(hint, ListType | messages.MessageType)]
        hints += [part for hint in composites for part in hint.parts]
        for fields in (*map(get_fields, self.classes), *map(resolve_type_hints, self.classes)):
            hints += [hint for name, hint in fields.items() if is_used(name)]
        for name, declared_map in get_maps(self.app).items():
            if is_used(name):
                hints += [*declared_map.keys, *declared_map.values, declared_map.form]
        with_arguments = (part for hint in hints for part in (hint, *typing.get_args(hint)))
        return list(iter_nested_types(with_arguments))

    @property
    def refs(self) -> tuple[str | FieldRef, ...]:
        """Every token that a guarded coin may hold. The app's own token comes first."""
        return (OWN, *self.tokens)

    def get_kind_number(self, held: type[Held]) -> int:
        """Return the number of a class's kind. Raises `InvalidInput` for a class of another app."""
        if held not in self.classes:
            raise_misuse(
                f"{held.__name__} is not a coin of {self.app.__name__}",
                "define the coin's class inside the app's class",
            )
        return self.classes.index(held)


TAKEN = frozenset(
    {
        *("action", "actions", "contract", "deploy", "height", "name", "network"),
        *("portal", "positions", "preview", "state", "token"),
    }
)
"""Attributes of every deployed app, such as `market.state`. The app's methods need other names."""


def _check_names(app: type[MainUtxo]) -> None:
    methods = {**get_actions(app), **get_view_methods(app)}
    classes = (app, *list_coin_classes(app))
    names = [
        *methods,
        *(name for method in methods.values() for name in get_parameter_names(method)),
    ]
    for coin_class in classes:
        names += [coin_class.__name__, *get_own_annotations(coin_class)]
    for name in names:
        try:
            check_alphabet(name)
        except InvalidInput as exc:  # only warn, because deployed classes may have such names
            warnings.warn(f"{exc}. {exc.hint}", stacklevel=2)
    for coin_class in classes:
        for *_, error in find_reserved_names(coin_class):
            raise error


def find_reserved_names(coin_class: type[Held]) -> Iterator[tuple[type, str, InvalidInput]]:
    """Yield each member with a reserved name: its declaring class, its name and an error."""
    hint = "choose another name"
    for base in coin_class.__mro__:
        if base in {Held, Guarded, MainUtxo}:
            break
        fields = get_own_annotations(base).keys()
        redefined = (KEPT | PRIVATE_NAMES | {"holds"}) & {*vars(base), *fields}
        for name in sorted(redefined):
            message = f"{base.__name__}.{name} is maintained by the SDK"
            yield base, name, InvalidInput(message, hint=hint)
    if not issubclass(coin_class, MainUtxo):
        return
    for name in ("start", "before"):
        owner = next((base for base in coin_class.__mro__ if name in vars(base)), None)
        if owner and not callable(getattr(owner, name)) and name not in get_own_annotations(owner):
            message = f"{owner.__name__}.{name}: this constant would hide a built-in method"
            yield owner, name, InvalidInput(message, hint=hint)
    methods = (*get_actions(coin_class), *get_view_methods(coin_class))
    for name in sorted(TAKEN.intersection(methods)):
        message = (
            f"{coin_class.__name__}.{name}: every deployed app already has an attribute {name!r}"
        )
        yield coin_class, name, InvalidInput(message, hint=hint)
