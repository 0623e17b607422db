"""Chooses random steps for an audit: who calls which action, and with which numbers.

Most bugs appear at boundary values: a number that the app itself uses, such as a balance or a limit
in its code, or that number plus or minus 1. So the steps use such numbers often.
"""

from __future__ import annotations

import ast
import typing
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count
from random import Random
from typing import Any, cast

from grail.auditing.constants import collect_names, find_constants, read_outer_variable
from grail.auditing.leaves import (
    NUMBER_TYPES,
    build_stored,
    clamp_to_type,
    get_leaf_name,
    replace_arguments,
)
from grail.auditing.map_entries import EntryChooser
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.escrow import get_hinted_escrows
from grail.contract.app_class.secret import Secret
from grail.contract.app_class.utxo_classes import (
    MainUtxo,
    collect_app_code,
    find_app_field_for_coin,
    get_actions,
    get_field_defaults,
    get_fields,
    get_hinted_coin_classes,
    get_list_fields,
    get_maps,
    get_own_tokens,
)
from grail.contract.audit.leaf_classes import flatten_row
from grail.contract.audit.map_views import build_map_view
from grail.contract.audit.messages import MessageArgument
from grail.contract.audit.named_values import (
    APP,
    HASH_CHAINS,
    HASHES,
    KEYS,
    NOTES,
    OTHER_TOKENS,
    OWNERS,
    UNTRUSTED_KEY,
    NamedId,
    NamedText,
    NamedValue,
    decode_named_bytes,
    name_hash,
)
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import (
    AuditState,
    CoinRef,
    EscrowArgument,
    InitialEntries,
    OtherCoinRef,
    OtherDeployment,
    PriceArgument,
    StepInput,
    Value,
)
from grail.contract.datatypes.bytes32.traced import Bytes32
from grail.contract.datatypes.composites.enums import Choice, Flags
from grail.contract.datatypes.composites.packed import Packed
from grail.contract.datatypes.declarations.app_values import AppId
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.maps.declared import Declared
from grail.contract.datatypes.maps.hashes import Hash, Note
from grail.contract.datatypes.maps.journal import Numbers
from grail.contract.datatypes.signed.keys import PublicKey
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import (
    MAX_AMOUNT,
    Condition,
    Number,
    OracleKey,
    Owner,
    Seal,
    Signed,
    Text,
    Token,
    Wide,
    stored,
)
from grail.contract.execution.plain.coins import Coin
from grail.contract.execution.price import Price
from grail.contract.language.texts import MAX_TEXT
from grail.contract.reflection import source
from grail.errors import InvalidInput

SECRETS = tuple(Secret(*each) for each in ((0, 1), (1, 0), (2, 0), (3, 0), (5, 4), (100, 0)))
"""The secrets that simulated users choose. The salts are fixed, so that audits are repeatable."""

TEXTS = (NamedText("gold"), NamedText("silver"))

WAITS = (1, 2, 5, 10, 50, 144, 1_000, 52_560)
"""Numbers of blocks that may pass at once, up to one year."""

SCALES = (1, 1, 10**9, 10**18, 2**64, 2**87)
"""Factors that turn an amount into a `U128`, such as an index or a price in fixed point."""

PRICE_MOVES = (30, 70, 90, 95, 100, 100, 105, 110, 140, 300)
"""Possible next prices, in percent of the last price."""


OTHER_APP_RATE = 0.25
"""Fraction of calls that go to one of the apps in the app's fields."""

EXAMPLE_RATE = 0.7
"""Fraction of an action's calls that start from one of the author's examples, if it has any."""

EXAMPLE_VARIATION_RATE = 0.3
"""Fraction of those calls in which one argument is random."""


class StepGenerator:
    """Chooses the steps of an audit. The same seed chooses the same steps."""

    def __init__(self, chain: AuditChain, random: Random) -> None:
        self.chain = chain
        self.random = random
        self.actions = {
            name: chain.get_parameters(method) for name, method in get_actions(chain.app).items()
        }
        types = [(n, t) for parameters in self.actions.values() for n, t in parameters.items()]
        self.price_names = sorted({name for name, type_ in types if _is_price(type_)})
        self.direct_actions = [
            name
            for name, parameters in self.actions.items()
            if not any(
                _is_price(type_) or get_hinted_escrows(type_) for type_ in parameters.values()
            )
        ]
        """The actions that users call if this is the app in another app's field."""
        self._defaults = get_field_defaults(chain.app)
        self._collects = chain.layout.code.uses("collect")
        self._may_own = self._collects or chain.layout.code.uses("call") or chain.layout.has_swaps
        number = chain.layout.get_kind_number

        def own_coins(type_: object) -> Sequence[Any]:
            return [
                kind
                for kind in get_hinted_coin_classes(type_)
                if not find_app_field_for_coin(chain.app, kind)
            ]

        self.coin_kinds = {
            name: {number(kind) for type_ in parameters.values() for kind in own_coins(type_)}
            for name, parameters in self.actions.items()
        }
        self.successes: Counter[str] = Counter()
        """How often the app has allowed each action."""
        self.constants = sorted(set(find_constants(chain.app)))
        self.deadline_names, self.duration_names = _find_time_names(chain.app)
        self.indexes = _find_index_names(chain)
        app_texts = list(map(NamedText, sorted(set(_find_strings(chain.app)))))
        self.texts = (*TEXTS, *app_texts, *app_texts)
        self._times = self.deadline_names | self.duration_names
        self._choices: Mapping[object, Sequence[Value]] = {
            Condition: (0, 1),
            bool: (0, 1),
            Text: self.texts,
            str: self.texts,
            Owner: OWNERS,
            Token: (*chain.tokens, *[chain.token] * chain.layout.holds_own) or (chain.token,),
            OracleKey: (*chain.keys, UNTRUSTED_KEY),
            Note: NOTES,
        }
        self._coins_and_prices = {
            name: [
                (parameter, tuple(map(number, own_coins(t))), typing.get_origin(t) is tuple)
                for parameter, t in parameters.items()
                if own_coins(t) or _is_price(t)
            ]
            for name, parameters in self.actions.items()
        }
        """For each action its coins and prices: the name, the kinds, and whether it is a tuple."""
        self._entries = {name: EntryChooser(chain, name) for name in self.actions}
        self._last_records: dict[type, Value] = {}
        self._last_maps: tuple[object, dict[type, list[int]]] = (), {}

    def choose_deployment(self, *, any_owners: bool = False) -> StepInput:
        """Return a deployment by alice. With `any_owners`, two fields may name the same person."""
        chain = self.chain
        fields = chain.types[0]
        types: dict[str, Any] = {n: type_ for n, type_ in fields.items() if n not in self._defaults}
        maps = {name: app_map for name, app_map in get_maps(chain.app).items() if app_map.is_given}
        types = {
            n: t
            for n, t in types.items()
            if not any(n in app_map.fields for app_map in maps.values())
        }
        types |= chain.get_parameters(chain.app.start)
        ids = {Token: iter(chain.tokens), OracleKey: iter(chain.keys), Owner: self._iter_owners()}
        if any_owners:
            del ids[Owner]

        def choose_leaf(path: str, type_: Any) -> Value:
            unused_id = next(ids[type_], None) if type_ in ids else None
            return unused_id or self._choose_time(path, type_) or self._choose_value(type_)

        arguments = {
            name: self._build_value(name, type_, choose_leaf) for name, type_ in types.items()
        }
        arguments |= {name: self._choose_first_entries(app_map) for name, app_map in maps.items()}
        for field, chains in chain.others.items():
            arguments[field] = deployment = self._choose_other_deployment(
                cast(NamedId, arguments[field]), chains
            )
            if field in get_own_tokens(chain.app):
                deployment.step = replace(
                    deployment.step, args={"owner": getattr(chain, "owner", APP)}
                )
        for (field, name), own_field in chain.third_apps.items():
            deployment = cast(OtherDeployment, arguments[field])
            shared = {**deployment.step.args, name: arguments[own_field]}
            deployment.step = replace(deployment.step, args=shared)
        return StepInput(OWNERS[0], DEPLOY, arguments)

    def _build_value(
        self, path: str, type_: Any, choose_leaf: Callable[[str, Any], Value]
    ) -> Value:
        """Return a value, given a function that chooses one for a leaf's path and type."""
        if not _is_packed(type_):
            return choose_leaf(path, type_)

        def choose_stored(leaf_path: str, class_: Any) -> int:
            return self.chain.encode_value(class_, choose_leaf(leaf_path, class_))

        value: Value = self.chain.make_argument(type_, build_stored(type_, path, choose_stored))
        return value

    def _choose_other_deployment(
        self, token: NamedId, chains: Sequence[AuditChain]
    ) -> OtherDeployment:
        """Return a deployment of the app in a field. This app is often an owner of it."""
        chain = chains[-1] if self.random.random() < 0.2 else chains[0]
        step = self._get_generator(chain).choose_deployment()
        owners = [name for name in step.args if chain.types[0].get(name) is Owner]
        if owners and self._may_own and self.random.random() < 0.6:
            owner = getattr(self.chain, "owner", APP)
            step = replace(step, args={**step.args, self.random.choice(owners): owner})
        deployment = OtherDeployment(token, token.name)
        deployment.chain = chain
        deployment.step = step
        return deployment

    def _get_generator(self, chain: AuditChain) -> StepGenerator:
        generator: StepGenerator = chain.generator or StepGenerator(chain, self.random)
        chain.generator = generator
        generator.random = self.random
        return generator

    def get_field_generator(self, path: str, state: AuditState) -> StepGenerator:
        """Return the players of the app in a field, such as `pair` or `vault.pair`."""
        field, _, rest = path.partition(".")
        chain, other = state.others[field]
        return (
            self._get_generator(chain).get_field_generator(rest, other)
            if rest
            else self._get_generator(chain)
        )

    def _choose_other_app_action(self, state: AuditState) -> str:
        """Return an action of another app, such as `pair.sell`, or an empty text."""
        field = self.random.choice(list(state.others))
        chain, other = state.others[field]
        generator = self._get_generator(chain)
        if other.others and self.random.random() < 0.5:
            action = generator._choose_other_app_action(other)  # noqa: SLF001 -- of this class
        else:
            possible = [
                name
                for name in generator.list_possible_actions(other)
                if name in generator.direct_actions
            ]
            action = self.random.choice(possible or [""])
        return action and f"{field}.{action}"

    def _choose_first_entries(self, app_map: Declared) -> InitialEntries:
        """Return a few entries for a map. Some users are usually left out."""

        def numbers(types: Sequence[type]) -> Numbers:
            values = [(type_, int(cast(int, self._choose_value(type_)))) for type_ in types]
            return tuple(stored(t, n) if issubclass(t, Number) else n for t, n in values)

        content = {
            numbers(app_map.keys): (1,) if app_map.shape.is_set else numbers(app_map.values)
            for _ in OWNERS
        }
        view = build_map_view(app_map, content, self.chain.decode_value)
        return InitialEntries(content, repr(view if isinstance(view, dict) else sorted(view)))

    def index_map_numbers(self, state: AuditState | None) -> Mapping[type, list[int]]:
        """Return the parts of all keys and values in the app's maps, by their types."""
        if state is None or not state.maps:
            return {}
        if state.maps is not self._last_maps[0]:
            by_type: dict[type, list[int]] = {}
            for app_map, content in zip(self.chain.plain.maps, state.maps, strict=True):
                types = (*app_map.of.keys, *app_map.of.values)
                columns = zip(*(key + values for key, values in content.items()), strict=True)
                for type_, column in zip(types, columns, strict=False):
                    by_type.setdefault(type_, []).extend(column)
                    if _is_packed(type_):
                        for class_, number in flatten_row([type_] * len(column), column):
                            by_type.setdefault(class_, []).append(number)
            if Signed in by_type:
                by_type[Signed] = [self.chain.decode_value(Signed, n) for n in by_type[Signed]]
            self._last_maps = state.maps, by_type
        return self._last_maps[1]

    def _iter_owners(self) -> Iterator[NamedId]:
        """Yield the users, and then owners who never act. The last user often stays an outsider."""
        yield from OWNERS[:-1]
        if self.random.random() < 0.5:
            yield OWNERS[-1]
        yield from (NamedId(1_000 + i, f"owner {i}") for i in count(len(OWNERS) + 1))

    def choose_first_prices(self, state: AuditState | None = None) -> StepInput:
        """Return the step that sets the oracles' first prices, often near a number in the state."""
        return StepInput(
            None, prices={name: self._choose_price(state) for name in self.price_names}
        )

    def _choose_price(self, state: AuditState | None) -> int:
        fields = () if state is None else self.chain.flatten_fields(state.main_utxo)
        near = [n for n in fields if 1_000 <= n <= 10**12]
        if near and self.random.random() < 0.7:
            return self.random.choice(near) * self.random.choice(PRICE_MOVES) // 100
        return int(10 ** self.random.randint(7, 9))

    def choose_step(self, state: AuditState) -> StepInput:
        """Return a step: a call, or time passing. Prefers actions that have rarely succeeded."""
        if self.random.random() < 0.2:
            return self.choose_wait(state)
        if (
            state.others
            and self.random.random() < OTHER_APP_RATE
            and (name := self._choose_other_app_action(state))
        ):
            return self.choose_call(name, state)
        if not (names := self.list_possible_actions(state)):
            return self.choose_wait(state)
        weights = [1 / (3 + self.successes[name]) for name in names]
        return self.choose_call(self.random.choices(names, weights)[0], state)

    def list_possible_actions(self, state: AuditState) -> list[str]:
        """Return the actions for which the state has coins."""
        coin_kinds = {coin.kind for coin in state.coins}
        return [name for name, kinds in self.coin_kinds.items() if kinds <= coin_kinds]

    def choose_call(self, name: str, state: AuditState) -> StepInput:
        """Return a call of this action, usually by an owner of its coins or of a map's entry."""
        if "." in name:
            field, _, action = name.partition(".")
            chain, other = state.other(field)
            return replace(self._get_generator(chain).choose_call(action, other), action=name)
        sender = self.random.choice(OWNERS)
        arguments: dict[str, Value] = {}
        taken: list[Coin] = []
        for parameter, kinds, is_tuple in self._coins_and_prices[name]:
            if kinds:
                refs = self._choose_coins(kinds, state, taken)
                arguments[parameter] = refs if is_tuple else refs[0]
            else:
                arguments[parameter] = self._choose_quote(parameter, state)
        entry = self._entries[name].choose_entry(state, self.random)
        coin_owners = [owner for coin in taken for owner in self.chain.list_owners(coin)]
        if (owners := coin_owners or entry.owners) and self.random.random() < 0.6:
            sender = self.random.choice(owners)
        ordered: dict[str, Value] = {}
        for parameter, type_ in self.actions[name].items():
            if parameter in arguments:
                ordered[parameter] = arguments[parameter]
            else:
                ordered[parameter] = self._choose_value(type_, sender, state, taken, parameter)
        if entry.key:
            keys = self._entries[name].choose_key_arguments(entry, sender, self.random)
            ordered |= replace_arguments(self.chain, StepInput(sender, name, ordered), keys).args
        return StepInput(sender, name, ordered | self._choose_example_arguments(name))

    def _choose_example_arguments(self, action: str) -> dict[str, Value]:
        """Return the arguments of one of the author's examples, all but one of them, or none."""
        examples = [example.args for example in self.chain.examples if example.action == action]
        if not examples or self.random.random() >= EXAMPLE_RATE:
            return {}
        arguments = dict(self.random.choice(examples))
        if arguments and self.random.random() < EXAMPLE_VARIATION_RATE:
            del arguments[self.random.choice(list(arguments))]
        return arguments

    def _choose_coins(
        self, kinds: Sequence[int], state: AuditState, taken: list[Coin]
    ) -> tuple[CoinRef, ...]:
        """For each kind, choose a coin and add it to `taken`. Serial 0 means that none is left."""
        refs = []
        for kind in kinds:
            free = [coin for coin in state.coins if coin.kind == kind and coin not in taken]
            if free:  # take the larger of two random coins: small amounts reveal few bugs
                two = self.random.choices(free, k=2)
                taken.append(max(two, key=lambda coin: max(coin.holds)))
            refs.append(CoinRef(kind, self.chain.get_serial(taken[-1]) if free else 0))
        return tuple(refs)

    def choose_wait(self, state: AuditState) -> StepInput:
        """Let prices change and time pass. Some waits end near a deadline that the app stores."""
        numbers = [
            n for coin in (state.main_utxo, *state.coins) for n in self.chain.flatten_fields(coin)
        ]
        numbers += self.index_map_numbers(state).get(Number, ())
        ahead = [n - state.height for n in numbers if 0 < n - state.height <= WAITS[-1]]
        blocks = self.random.choice(ahead if ahead and self.random.random() < 0.5 else WAITS)
        if ahead:
            blocks = max(1, blocks + self.random.choice((-1, 0, 0, 1, 2)))
        prices = {
            name: max(1, price * self.random.choice(PRICE_MOVES) // 100)
            if self.random.random() < 0.9
            else self._choose_price(state)
            for name, price in state.prices.items()
        }
        incoming = [0] * len(self.chain.units) if self._collects else []
        if incoming:
            incoming[self.random.randrange(1, len(incoming))] = (
                self._choose_number(OWNERS[0], state, ()) % 10**12
            )
        return StepInput(None, blocks=blocks, prices=prices, incoming=tuple(incoming))

    def _choose_quote(self, name: str, state: AuditState) -> PriceArgument:
        """Return the current price, or sometimes an old price or a price that a stranger signed."""
        value = state.prices[name]
        chance = self.random.random()
        keys = self.chain.keys or (UNTRUSTED_KEY,)
        if chance < 0.1:
            return PriceArgument(
                max(1, value * self.random.choice((1, 10_000)) // 100), 0, UNTRUSTED_KEY
            )
        ages = (0,) if chance < 0.8 else (1, 3, 6, 7, 20, 200, 2_000)
        return PriceArgument(value, self.random.choice(ages), self.random.choice(keys))

    def _choose_value(
        self,
        type_: object,
        sender: NamedId = OWNERS[0],
        state: AuditState | None = None,
        taken: Sequence[Coin] = (),
        path: str = "",
    ) -> Value:
        """Return a random argument of this type. Raises `InvalidInput` for an unsupported type.

        The last name in `path` tells whether the app uses a number as an index or as a time.
        """
        length = self.indexes.get(get_leaf_name(path)) if type_ in (Number, int) else None
        if length and self.random.random() < 0.7:
            return self.random.randrange(length)
        if time := self._choose_time(path, type_, state):
            return time
        if type_ is Number or type_ is int:
            return self._choose_number(sender, state, taken)
        if type_ in self._choices:
            return self.random.choice(self._choices[type_])
        if isinstance(type_, ListType):  # short lists are accepted more often
            length = self.random.choice(self.random.choice((type_.lengths[:3], type_.lengths)))
            rows = [type_.parts] * length
            return type_.build_list(
                rows, lambda part, _: self._choose_value(part, sender, state, taken, path)
            )
        if isinstance(type_, MessageType):
            return self._choose_message(type_, sender, state, taken)
        if _is_packed(type_):
            return self._choose_record(type_, sender, state, taken, path)
        if isinstance(type_, type) and issubclass(type_, Choice):
            return self._choose_member(type_)
        if _is_price(type_):  # of `start`, before the oracles have a current price
            key = self.random.choice(self.chain.keys or (UNTRUSTED_KEY,))
            return PriceArgument(self._choose_price(state), 0, key)
        if type_ is PublicKey:  # usually the sender's own
            is_own = sender in OWNERS and self.random.random() < 0.8
            return KEYS[OWNERS.index(sender)] if is_own else self.random.choice(KEYS)
        if escrow_types := get_hinted_escrows(type_):
            numbers = len(get_fields(escrow_types[0])) - 1
            if type_ is escrow_types[0]:
                return self._choose_escrow(numbers, sender, state)
            count = self.random.choice((1, 1, 2, 3))
            return tuple(self._choose_escrow(numbers, sender, state) for _ in range(count))
        if (
            state
            and (kinds := get_hinted_coin_classes(type_))
            and (field := find_app_field_for_coin(self.chain.app, kinds[0]))
        ):
            chain, other = state.others[field]
            generator = self._get_generator(chain)
            [ref] = generator._choose_coins([chain.layout.get_kind_number(kinds[0])], other, [])  # noqa: SLF001
            return OtherCoinRef(field, ref)
        if isinstance(type_, type) and issubclass(type_, AppId):
            token = self.random.choice(self.chain.tokens[-len(OTHER_TOKENS) :])
            return cast(Value, self.chain.make_argument(type_, token))
        if type_ is Hash:  # often a hash that the app has stored
            stored_hashes = self.index_map_numbers(state).get(Hash, ())
            return name_hash(self.random.choice((*HASHES, *stored_hashes, *stored_hashes)))
        if size := getattr(type_, "SIZE", 0):
            texts = [candidate for candidate in self.texts if not candidate >> 8 * size]
            return self.random.choice((*texts, NamedText("x" * size)))
        if type_ is Bytes32:
            return self._choose_bytes32(state, taken)
        if type_ is Seal:
            secret = self.random.choice(SECRETS)
            return NamedId(secret.seal, f"the seal of {secret.number}")
        if type_ is Secret:  # usually a secret whose seal (commitment) is in one of the coins
            sealed = {n for coin in taken for n in self.chain.flatten_fields(coin)}
            fit = [candidate for candidate in SECRETS if candidate.seal in sealed]
            return self.random.choice(fit if fit and self.random.random() < 0.8 else SECRETS)
        if type_ is Wide or type_ is Signed:
            return self._choose_wide_number(type_, sender, state, taken)
        raise InvalidInput(f"audit cannot generate a random {getattr(type_, '__name__', type_)}")

    def _choose_member(self, type_: Any) -> NamedValue:
        if issubclass(type_, Flags):
            number = sum(flag.value for flag in type_.ENUM if self.random.random() < 0.6)
        else:
            number = self.random.choice(type_.stored_numbers())
        member: NamedValue = self.chain.make_argument(type_, number)
        return member

    def _choose_record(
        self,
        type_: Any,
        sender: NamedId,
        state: AuditState | None,
        taken: Sequence[Coin],
        path: str,
    ) -> Value:
        """Return a record, a tuple or an `X | None`: often the last one, which may be a key."""

        def choose_leaf(leaf_path: str, class_: Any) -> Value:
            return self._choose_value(class_, sender, state, taken, leaf_path)

        if type_ not in self._last_records or self.random.random() >= 0.5:
            self._last_records[type_] = self._build_value(path, type_, choose_leaf)
        return self._last_records[type_]

    def _choose_message(
        self,
        message_type: MessageType,
        sender: NamedId,
        state: AuditState | None,
        taken: Sequence[Coin],
    ) -> MessageArgument:
        """Return a message that was used before, or a new one, which a stranger may have signed."""
        random = self.random
        in_maps = self.index_map_numbers(state)
        earlier = (
            [message for message in state.messages if message.shape == message_type.shape]
            if state
            else []
        )
        if earlier and random.random() < 0.3:
            return random.choice(earlier)
        # A serial number or a nonce must be exact, so numbers are often those that the app stores.
        stored = [
            n
            for coin in (*taken, *([state.main_utxo] if state else ()))
            for n in self.chain.flatten_fields(coin)
        ]
        serials = list(map(self.chain.get_serial, taken))
        exact = [0, *serials * 4, *(n for n in (*stored, *in_maps.get(Number, ())) if n < 100)]

        def choose_leaf(path: str, class_: Any) -> int:
            if (
                class_ is Number
                and get_leaf_name(path) not in self._times
                and random.random() < 0.5
            ):
                return int(random.choice(exact))
            value = self._choose_value(class_, sender, state, taken, path)
            return self.chain.encode_value(class_, value)

        # Packing clears the leaves inside a None, so that equal messages have equal values.
        record = build_stored(message_type.form, "", choose_leaf)
        leaves = flatten_row([message_type.form], [record])
        values = tuple(self.chain.make_argument(class_, number) for class_, number in leaves)
        stored_keys = [key for key in KEYS if key in (*stored, *in_maps.get(PublicKey, ()))]
        keys = random.choices((stored_keys or KEYS, KEYS, (UNTRUSTED_KEY,)), (8, 1, 1))[0]
        return MessageArgument(message_type.shape, values, random.choice(keys))

    def _choose_bytes32(self, state: AuditState | None, taken: Sequence[Coin]) -> NamedId:
        """Return 32 bytes: often a value that the app has stored, or a preimage of one."""
        stored_values = list(self.index_map_numbers(state).get(Bytes32, ()))
        for coin in () if state is None else (state.main_utxo, *taken):
            types = self.chain.leaf_types[coin.kind].values()
            stored_values += [
                n
                for n, type_ in zip(self.chain.flatten_fields(coin), types, strict=True)
                if type_ is Bytes32
            ]
        preimages = [
            p
            for hash_chain in HASH_CHAINS
            for index, p in enumerate(hash_chain)
            if {*stored_values} & {*map(int, hash_chain[index + 1 :])}
        ]
        fresh = [value for hash_chain in HASH_CHAINS for value in (*hash_chain, hash_chain[1])]
        candidates: Sequence[int] = (
            self.random.choice((preimages, preimages, stored_values, fresh)) or fresh
        )
        return decode_named_bytes(int(self.random.choice(candidates)))

    def _choose_wide_number(
        self, type_: type[Number], sender: NamedId, state: AuditState | None, taken: Sequence[Coin]
    ) -> int:
        """Return a `U128` or an `I64`: a scaled amount, or a number near one in the state."""
        random = self.random
        coins = () if state is None else (state.main_utxo, *taken)
        # For a subclass of `int`, `in` would go through the whole range.
        stored = (int(n) for coin in coins for n in self.chain.decode_fields(coin))
        near = [n for n in stored if n and n in type_.RANGE]
        if near and random.random() < 0.3:
            n = random.choice(near) + random.choice((-1, 0, 0, 1))
        else:
            n = self._choose_number(sender, state, taken) * (
                random.choice(SCALES) if type_ is Wide else 1
            )
        return clamp_to_type(type_, n * random.choice((1, -1)) if type_ is Signed else n)

    def _choose_time(self, path: str, type_: object, state: AuditState | None = None) -> int:
        """Return a random height, or number of blocks, for a number that the app uses as one.

        Returns 0 for any other value, and at random in a fifth of the cases.
        """
        name = get_leaf_name(path)
        if name not in self._times or type_ not in NUMBER_TYPES or self.random.random() < 0.2:
            return 0
        now = self.chain.first_block if state is None else state.height
        return self.random.choice(WAITS[:-1]) + (now if name in self.deadline_names else 0)

    def _choose_escrow(
        self, numbers: int, sender: NamedId, state: AuditState | None
    ) -> EscrowArgument:
        """Return an escrow (such as an order), usually with one token and with easy terms."""
        random = self.random
        owner = self.random.choice((sender, *OWNERS))
        holds = [0] * len(self.chain.units)
        token_indexes = range(1, self.chain.plain.amounts.width - 1)
        for _ in range(random.choice((1, 1, 1, 1, 2)) if token_indexes else 0):
            units = self._choose_number(owner, state, ())
            holds[random.choice(token_indexes)] = units
        holds[-1] = random.choice((0, 0, 700))
        wants = (
            random.choice((0, 1, self._choose_number(owner, state, ()))) for _ in range(numbers)
        )
        is_forged = owner != sender and self.chain.plain.layout.code.uses("belongs_to")
        return EscrowArgument(owner, tuple(holds), (owner, *wants), sender if is_forged else None)

    def _choose_number(
        self, sender: NamedId, state: AuditState | None, taken: Sequence[Coin]
    ) -> int:
        """Return an amount: a round number, or a number near one that the app uses."""
        random = self.random
        chance = self.random.random()
        in_maps = self.index_map_numbers(state)
        keys = in_maps.get(Number)
        if keys and random.random() < 0.25:  # only the very key finds its entry
            return random.choice(keys)
        if chance < 0.05:
            return random.randrange(3)
        if chance < 0.5:
            return int(random.choice((1, 1, 2, 5, 7)) * 10 ** random.randint(3, 9))
        if state is None:
            candidates = [*self.constants, *(self.chain.first_block + blocks for blocks in WAITS)]
        else:
            near: list[int] = []
            for coin in (state.main_utxo, *taken):
                near += (*self.chain.decode_fields(coin), *coin.holds)
            for _, other in state.others.values():
                near += other.main_utxo.holds
            for type_ in (Number, Wide, Signed) if in_maps else ():
                near += in_maps.get(type_, ())
            candidates = [
                *self.constants,
                state.height,
                *state.net_flows.get(sender, ()),
                *near,
                *near,
            ]
        n = abs(random.choice(list(filter(None, candidates))))
        n = random.choice((n, n, n + 1, n - 1, n // 2, n * 3 // 4, n * 2))
        return min(max(n, 0), MAX_AMOUNT)


def _is_packed(type_: object) -> bool:
    return isinstance(type_, type) and issubclass(type_, Packed)


def _is_price(type_: object) -> bool:
    return isinstance(type_, type) and issubclass(type_, Price)


def _find_strings(app: type[MainUtxo]) -> Iterator[str]:
    """Yield the texts that the app compares with, and those in the constants that it uses."""
    for function in collect_app_code(app).functions:
        tree = source.parse_function(function)
        values = list[object]()
        for node in () if tree is None else ast.walk(tree):
            match node:
                case ast.Compare() | ast.MatchValue() | ast.Tuple() | ast.List():
                    values += [n.value for n in ast.walk(node) if isinstance(n, ast.Constant)]
                case ast.Name(id=name):
                    values.append(read_outer_variable(function, name))
                case ast.Attribute(attr=name):
                    values.append(getattr(app, name, None))
        for value in values:
            for text in value if isinstance(value, tuple | list | dict) else (value,):
                if isinstance(text, str) and text.isprintable() and len(text.encode()) <= MAX_TEXT:
                    yield text


def _find_index_names(chain: AuditChain) -> dict[str, int]:
    """Return the names that the app uses as an index of a list field, with the list's length."""
    classes = chain.layout.classes
    lengths = {
        name: len(list_field.names)
        for coin_class in classes
        for name, list_field in get_list_fields(coin_class).items()
    }
    index_lengths: dict[str, int] = {}
    for function in chain.layout.code.functions:
        tree = source.parse_function(function)
        for node in () if tree is None else ast.walk(tree):
            match node:
                case ast.Subscript(
                    value=ast.Attribute(attr=list_field),
                    slice=ast.Name(id=name) | ast.Attribute(attr=name),
                ) if list_field in lengths:
                    index_lengths[name] = max(lengths[list_field], index_lengths.get(name, 0))
    return index_lengths


def _find_time_names(app: type[MainUtxo]) -> tuple[set[str], set[str]]:
    """Return the names that the app compares with a height, and those that it adds to a height."""
    deadlines = set[str]()
    durations = set[str]()
    for function in collect_app_code(app).functions:
        tree = source.parse_function(function)
        for node in () if tree is None else ast.walk(tree):
            if isinstance(node, ast.Compare | ast.BinOp) and "height" in (
                names := collect_names(node)
            ):
                (deadlines if isinstance(node, ast.Compare) else durations).update(names)
    return deadlines, durations - deadlines
