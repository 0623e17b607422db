"""Sends the steps of a replay to a network, or to a twin simulation. See `simulation.replay`."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, partial
from itertools import islice
from typing import Any, NamedTuple, NoReturn

from grail.client.arguments.escrows import LIMIT
from grail.client.chain.history_reader import read_app_history as real_history
from grail.client.guards.call_risks import RISK_CODES
from grail.client.guards.enum_warning import open_without_class
from grail.client.maps.views import Event, Show, entry_name, shown_value
from grail.connection.minting import deliver_zkbtc
from grail.contract.app_class.call import DEPLOY
from grail.contract.app_class.escrow import get_hinted_escrows
from grail.contract.app_class.secret import Secret
from grail.contract.app_class.utxo_classes import CARRIER, SATS, get_hinted_coin_classes
from grail.contract.datatypes.abi.composites import CheckedItems
from grail.contract.datatypes.abi.defined import Compound
from grail.contract.datatypes.abi.scalars import (
    APP,
    EXCHANGE,
    HASH,
    ORACLE_KEY,
    OWNER,
    PUBLIC_KEY,
    TOKEN,
    Digest,
    get_scalar,
)
from grail.contract.datatypes.declarations.list_parameters import ListType
from grail.contract.datatypes.declarations.stored_names import get_stored_type_name
from grail.contract.datatypes.field_classes import FIELD_CLASSES
from grail.contract.datatypes.maps.hashes import Note
from grail.contract.datatypes.maps.journal import Column
from grail.contract.datatypes.own_tokens.fields import list_own_token_fields
from grail.contract.datatypes.signed.parameter import MessageType
from grail.contract.datatypes.values import NOBODY
from grail.contract.execution.price import AgreedPrice, Oracle, OracleGroup, Price, SignedPrice
from grail.crypto.poseidon import poseidon
from grail.display import notebook
from grail.errors import (
    ChainFull,
    GrailError,
    InsufficientFunds,
    InvalidInput,
    QuorumNotReached,
    SimulationDiffers,
    Unavailable,
)
from grail.payments.hints import RECOVERY
from grail.protocol.charms import spell
from grail.protocol.charms.app import fe, identity_of, script_fe
from grail.simulation.cheats.replayed_mints import Mints, collect_mints
from grail.simulation.engine.log import Row
from grail.simulation.engine.other_apps import count_blocks_before_deploy
from grail.simulation.engine.private_calls import load_private_arguments
from grail.simulation.engine.rows import KIND, DeployStep, StageKeys, read_stages
from grail.simulation.engine.signers import map_keys_to_signers
from grail.simulation.engine.world import CHEAT, SATS_NUMBER, ZKBTC, AppState, World
from grail.simulation.reading.history import LoggedCall, LoggedRows, read_logged_call
from grail.simulation.reading.views import Views
from grail.simulation.replaying.replayed_prices import copy_price_history, find_wallet_oracle
from grail.types import MAX_MONEY
from grail.wallet.named_values import OwnerName, TokenName

NO_SLIPPAGE_LIMIT: Mapping[str, Any] = {"slippage": 10_000}
"""The simulation has decided what each call gives, so the wallet's own limit must not."""

FUNDS_HINT = (
    "the network's wallets have their own funds, and pay fees: {name} needs more sats. A replay "
    "cannot resume, so start a new network. Open it with grail.local(funds=...) or "
    "grail.connect(funds=...), or fund each wallet with net.faucet before the replay"
)

PICKLED_HINT = (
    "a pickle omits the inputs of hashes, since they may be secret. If an argument hashes a "
    "wallet or a token, replay in the process that ran the simulation"
)

NAME_TAKEN_HINT = (
    "a replay starts from the beginning, and creates each token and app again. If an earlier "
    'replay has made this one, open its apps with net.app("NAME", YourClass). '
    "To replay again, use a new network"
)

_HASH = re.compile("([0-9a-f]{64})")

MAX_BLOCKS_PER_CALL = 10_000
"""Number of blocks that a replay mines in one call."""


def _iter_value_pairs(simulated: Any, real: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the single values of two results. Lists of different lengths are one pair."""
    if isinstance(simulated, Event) and isinstance(real, Event):
        simulated = (simulated.name, *simulated.values.values())
        real = (real.name, *real.values.values())
    if (
        isinstance(simulated, list | tuple)
        and isinstance(real, list | tuple)
        and len(simulated) == len(real)
    ):
        for pair in zip(simulated, real, strict=True):
            yield from _iter_value_pairs(*pair)
    else:
        yield simulated, real


def _is_hash(value: Any) -> bool:
    return isinstance(value, Digest) or (type(value) is str and bool(_HASH.fullmatch(value)))


class _Comparison(NamedTuple):
    """A part of a result, in the simulation and on the network."""

    what: str
    part: str
    simulated: Any
    real: Any


class _Counterparts(dict[Any, Any]):
    """The network's apps or tokens. A missing one is that of an app that the replay leaves out."""

    def __missing__(self, _key: object) -> NoReturn:
        raise InvalidInput(
            "the history still uses an app that was replaced and cannot be deployed",
            hint="run sim.check() to find it, and simulate again with only the new class",
        )


def _is_outage(error: GrailError) -> bool:
    """Return whether the node or too many operators are silent, so that nobody judged the call."""
    if isinstance(error, QuorumNotReached):
        return error.rule == "QuorumNotReached"  # else it names the rule by which they refuse
    return isinstance(error, Unavailable) and not isinstance(error, ChainFull)


class Replayer:
    """Sends steps to a network, and maps simulated wallets, tokens and apps to the real ones."""

    def __init__(self, world: World, net: Any, left_out: Collection[bytes]) -> None:
        self._world = world
        self._net = net
        self._left_out = left_out
        self.receipts: list[Any] = []
        self.heights: list[tuple[int, int]] = []
        """For each step, the network's height, and by how many blocks it was ahead."""
        self.comparisons: list[_Comparison] = []
        self.payments: list[tuple[str, dict[str, list[int]]]] = []
        """Each call, and the amounts that it has paid to others."""
        self._tokens = _Counterparts({SATS_NUMBER: SATS, ZKBTC.fe: net.zkbtc})
        self._apps = _Counterparts()
        self._sent_counts = Counter[bytes]()
        self._coins: dict[object, Any] = {}
        """The network's deposits, and the txids of its orders."""
        self._unchecked_tokens = set[int]()
        """The tokens that an app has moved which is left out."""
        self._names: dict[str, str] = {}
        """The simulation's name of each of the network's wallets, by its name there."""
        self._oracles: dict[int, Any] = dict(world.directory.oracles)
        self.apps_with_new_oracles: list[str] = []
        """The apps that got a random oracle, because the simulation knows only a public key."""
        self._hashes: dict[tuple[bool, str], str] = {}
        self._has_unknown_hash = False
        self._mints: Mints = {}
        self._setup_blocks = 0
        self._earlier_zkbtc: dict[bytes, int] = {}
        self._height_offsets: list[int] = [0]
        """By how many blocks the network has been ahead of the simulation."""

    def replay_steps(
        self, steps: Sequence[Row], on_step: Callable[[str], object], *, is_complete: bool
    ) -> None:
        """Send steps of `World.steps`, and compare the results. Raises `SimulationDiffers`."""
        self._mints = collect_mints(steps)
        if ZKBTC.fe in self._mints or self._world.deposits:
            # Unlike the other tokens, zkBTC is not new: an earlier replay may have left some.
            for wallet in self._net.wallets():
                self._earlier_zkbtc[wallet.script] = wallet.balance().units(self._net.zkbtc)
        with notebook.quiet():
            self._fund_receivers()
        for step in steps:
            on_step(step[KIND])
            with notebook.quiet():
                if step[KIND] != CHEAT and not self._skip_if_left_out(step):
                    self._send_step(step)
        self._compare_states()
        self._copy_prices(is_complete=is_complete)
        if is_complete:
            self._compare_holdings()

    def _copy_prices(self, *, is_complete: bool) -> None:
        world = self._world
        copy_history = partial(copy_price_history, world, is_complete=is_complete)
        for key in self._apps.keys() & world.prices.keys():
            self._net.portal.call(
                copy_history, world.apps[key], self._apps[key].inner, self._oracles
            )

    def _skip_if_left_out(self, step: Row) -> bool:
        """Whether a step concerns only apps that are left out."""
        callee_keys = [
            key for part in step if step[KIND] == "use" and type(part) is tuple for key in part
        ]
        keys = [*(part for part in step if type(part) is bytes), *callee_keys]
        if not keys or any(key not in self._left_out for key in keys):
            return False
        for state in map(self._world.apps.__getitem__, keys):
            if not self._sent_counts[state.app.key]:
                self._sent_counts[state.app.key] = 1
                rows = (read_logged_call(state, index) for index in range(state.actions))
                self._unchecked_tokens.update(token for row in rows for token in row.tokens)
        return True

    def _send_step(self, step: Row) -> None:
        kind = step[KIND]
        if kind == "use":
            self._replay_calls(read_stages(step))
            return
        if kind == DEPLOY:
            key, name, fields, first_entries = DeployStep.from_row(step)
            self._replay_deploy(self._world.apps[key], name, fields, first_entries)
            return
        _kind, height, owner, *arguments = step
        self._mine_to_height(height)
        self._replay_wallet_step(kind, owner, arguments)

    def _replay_wallet_step(self, kind: str, owner: int, arguments: Sequence[Any]) -> None:
        wallet = self._translate_owner(owner)
        send = self._send_with_retry
        if kind == "wallet":
            self._names[wallet.name] = self._world.directory.owners[owner]
        elif kind == "faucet":
            sats, *_ = arguments
            self._net.faucet(wallet, sats)
        elif kind == "issue":
            token, supply, name, *_ = arguments
            self._replay_issue(owner, token, supply, name)
        elif kind == "payment":
            _token, sats, payee, *_ = arguments
            try:  # never as "max", since the real wallet may have far more
                send(lambda: wallet.pay(sats, self._translate_owner(payee)))
            except InsufficientFunds as exc:
                exc.hint = FUNDS_HINT.format(name=wallet.name)
                raise
        elif kind == "transfer":
            token, units, payee, *_ = arguments
            send(lambda: wallet.transfer(self._tokens[token], units, self._translate_owner(payee)))
        elif kind == "order":
            key, outpoint, coin, delay, *_ = arguments
            self._replay_order(wallet, self._world.apps[key], outpoint, coin, delay)
        elif kind == "take back":
            key, outpoint, *_ = arguments
            send(lambda: wallet.take_back(self._apps[key], self._find_order(key, outpoint)))
        elif kind == "deposit":
            outpoint, sats, max_fee, delay, *_ = arguments
            self._coins[outpoint] = send(lambda: wallet.deposit(sats, max_fee=max_fee, delay=delay))
        elif kind == "peg-in":
            outpoint, fee_rate, *_ = arguments
            send(lambda: wallet.peg_in(self._coins[outpoint], fee_rate=fee_rate))
        elif kind == RECOVERY:
            outpoint, fee_rate, fee_limit, *_ = arguments
            fees = {"fee_rate": fee_rate, "fee_limit": fee_limit}
            send(lambda: wallet.recover(self._coins[outpoint], **fees))
        elif kind == "peg-out":
            units, payee, fee_rate, fee_limit, *_ = arguments
            fees = {"fee_rate": fee_rate, "fee_limit": fee_limit}
            send(lambda: wallet.peg_out(units, self._translate_owner(payee), **fees))

    def _fund_receivers(self) -> None:
        """Deliver minted sats and zkBTC first. Between calls, their blocks would earn interest."""
        height = self._net.height
        # This also creates the wallets that will get issued tokens, which takes blocks too.
        payments = {
            token: [(self._translate_owner(owner), units) for owner, units in minted.items()]
            for token, minted in self._mints.items()
        }
        for receiver, sats in payments.get(SATS_NUMBER, ()):
            self._net.faucet(receiver, max(sats, CARRIER))  # a chain has a dust limit
        if ZKBTC.fe in payments:
            self._mint_zkbtc(payments[ZKBTC.fe])
        self._setup_blocks = self._net.height - height

    def _mint_zkbtc(self, payments: Sequence[tuple[Any, int]]) -> None:
        deliver_zkbtc(self._net, payments)

    def _replay_issue(self, issuer: int, number: int, supply: int, name: str | None) -> None:
        """Issue a token with all units that are minted later, and transfer those at once."""
        wallet = self._translate_owner(issuer)
        minted = self._mints.get(number, {})
        supply += sum(minted.values())
        decimals = self._world.get_denomination(number).decimals
        token = self._create_named(lambda: wallet.issue(supply, name, decimals=decimals)).token
        self._tokens[number] = token
        for owner, units in minted.items():
            if owner != issuer:
                receiver = self._translate_owner(owner)
                self._send_with_retry(partial(wallet.transfer, token, units, receiver))
        if minted and not self._world.automine:
            self._net.mine()  # minted units can be spent at once

    def _mine_to_height(self, height: int, own_blocks: int = 0) -> None:
        """Mine up to a height of the simulation. A network that is past it keeps its lead.

        The step itself mines the last `own_blocks`, before its main transaction.
        """
        start = height - own_blocks
        while (missing_blocks := start + self._height_offsets[-1] - self._net.height) > 0:
            self._net.travel(min(missing_blocks, MAX_BLOCKS_PER_CALL))
        if missing_blocks:
            self._height_offsets.append(self._height_offsets[-1] - missing_blocks)
        self.heights.append((height + self._height_offsets[-1], self._height_offsets[-1]))

    def _create_named(self, create: Callable[[], Any]) -> Any:
        """Issue a token or deploy an app. A replay's user cannot choose another name for it."""
        try:
            return self._send_with_retry(create)
        except InvalidInput as exc:
            if exc.taken_name:
                exc.hint = NAME_TAKEN_HINT
            raise

    def _send_with_retry(self, send: Callable[[], Any]) -> Any:
        """Call `send`, and retry after a block if it fails in a history without `automine`."""
        try:
            return send()
        except (ChainFull, InvalidInput):
            if self._world.automine:
                raise
            self.heights[-1] = self._net.mine(), self._height_offsets[-1]
            return send()

    # ---- the network's counterparts

    def _translate_owner(self, number: int) -> Any:
        if key := self._world.directory.apps.get(number):
            return self._apps[key]
        name = self._world.directory.owners.get(number)
        return self._get_wallet(name) if name in self._world.wallets else name or NOBODY

    def _get_wallet(self, name: str) -> Any:
        return self._net.wallet(name)

    def _translate_owner_number(self, owner: int) -> int:
        """Return the number of an owner's counterpart."""
        counterpart = self._translate_owner(owner)
        if owner in self._world.directory.apps:
            return script_fe(getattr(counterpart, "inner", counterpart).guarded_script)
        return script_fe(counterpart.script) if hasattr(counterpart, "script") else owner

    def _get_labels(self) -> Any:
        return self._net.labels

    def _fetch_history(self, app: Any) -> Iterable[Any]:
        history: Iterable[Any] = app.portal.call(real_history, app.inner)
        return history

    def _get_key_decoder(self, app: Any) -> Show:
        """Return the function with which the network shows a part of a map's key."""
        decode: Show = app.inner.make_decoder(app.inner.get_chain_state()).part
        return decode

    def _get_order_txid(self, _app: Any, receipt: Any) -> object:
        return receipt.txid

    def _find_wallet_oracle(self, state: AppState, key: int) -> Any:
        return find_wallet_oracle(self._world, state, key, self._net)

    def _translate_oracle(self, state: AppState, key: int) -> Any:
        """Return the oracle with this key, or a new one if its secret is not known here."""
        if key not in self._oracles and (oracle := self._find_wallet_oracle(state, key)):
            self._oracles[key] = oracle
        if key not in self._oracles:
            hints = [
                hint
                for method in state.app.plain.methods.values()
                for hint in method.types.values()
            ]
            is_group = any(
                isinstance(hint, type) and issubclass(hint, AgreedPrice) for hint in hints
            )
            self._oracles[key] = OracleGroup() if is_group else Oracle()
            if key:  # a price that no app has verified has no key
                self.apps_with_new_oracles.append(self._world.get_app_name(state.app))
        return self._oracles[key]

    @cached_property
    def _signers(self) -> Mapping[int, tuple[str, type]]:
        return map_keys_to_signers(self._world)

    def _sign_message(
        self, state: AppState, message_type: MessageType, inputs: Sequence[int]
    ) -> str:
        """Let the signer's wallet on the network sign the same message."""
        *numbers, x, y, _, _, _ = inputs
        values = message_type.shape.nest_values(
            numbers, lambda type_, number: self._translate_value(state, type_.name, number)
        )
        signer = self._get_wallet(self._signers[poseidon([x, y])][0])
        signed: str = signer.sign(self._apps[state.app.key], message_type.shape.name, **values)
        return signed

    def _find_order(self, app: bytes, outpoint: object) -> Any:
        positions = self._apps[app].positions
        return next(
            coin
            for coin in positions
            if getattr(coin.handle, "txid", None) == self._coins[outpoint]
        )

    def _translate_value(self, state: AppState, type_name: str, number: int) -> Any:
        type_ = get_scalar(type_name)
        if isinstance(type_, Compound):
            return type_.decode_parts(
                number, lambda part, n: self._translate_value(state, part.name, n)
            )
        if type_ is OWNER:
            return self._translate_owner(number)
        if type_ is PUBLIC_KEY:
            wallet, app = self._signers.get(number, ("", None))
            return self._get_wallet(wallet).public_key(app) if app else number
        if type_ is ORACLE_KEY:
            return self._translate_oracle(state, number)
        if type_ in (APP, EXCHANGE):
            return self._tokens[number] if number else NOBODY
        if type_ is HASH and number in self._world.directory.preimages:
            number = self._hashed(number)
        elif type_ is HASH and number and self._world.directory.has_lost_preimages:
            self._has_unknown_hash = True
        return self._tokens[number] if type_ is TOKEN else type_.to_python(number)

    def _hashed(self, number: int) -> int:
        """Return the counterpart of a hash, or of a number that a hash covers."""
        directory = self._world.directory
        if preimage := directory.preimages.get(number):
            elements = tuple(map(self._hashed, preimage.elements))
            return preimage._replace(elements=elements).compute_digest()
        if number in directory.tokens and number in self._tokens:
            return int(self._tokens[number].fe)
        is_owner = number in directory.owners or directory.apps.get(number) in self._apps
        return self._translate_owner_number(number) if is_owner else number

    def _translate_arguments(self, state: AppState, row: LoggedCall) -> dict[str, Any]:
        arguments = {}
        types = state.app.plain.methods[row.action].types
        values = load_private_arguments(self._world, state.app, row.action, row.arguments)
        for (name, hint), argument in zip(types.items(), values, strict=True):
            if hint in FIELD_CLASSES:
                arguments[name] = self._translate_value(
                    state, get_stored_type_name(FIELD_CLASSES[hint]), argument
                )
            elif isinstance(hint, ListType):
                items = hint.build_list(
                    argument.rows,
                    lambda t, n: self._translate_value(state, get_stored_type_name(t), n),
                )
                arguments[name] = CheckedItems(items)
            elif isinstance(hint, MessageType):
                arguments[name] = self._sign_message(state, hint, argument)
            elif get_hinted_escrows(hint):
                orders = (
                    [self._find_order(state.app.key, outpoint) for outpoint in argument]
                    if isinstance(argument, list)
                    else None
                )
                arguments[name] = orders or self._find_order(state.app.key, argument)
            elif get_hinted_coin_classes(hint):
                arguments[name] = argument
            elif issubclass(hint, Price):
                arguments[name] = self._sign_price(state, *argument)
            else:
                arguments[name] = self._restore_secret(hint, argument)
        return arguments

    def _sign_price(
        self, state: AppState, values: Sequence[int], height: int, signed_for: Sequence[int] | None
    ) -> SignedPrice:
        key, token, *callee = signed_for or (0, 0)
        if callee:
            state = self._world.apps[self._world.directory.tokens[callee[0]].contract.identity]
        app = self._apps.get(state.app.key)
        oracle = self._translate_oracle(state, key)
        contract, network = (app.contract.fe, app.network) if app else (0, fe(b""))
        scope = (token and self._tokens[token].fe, contract, network)
        height = height + self._height_offsets[-1]
        if len(values) == 1:
            price: SignedPrice = oracle.signed(values[0], height, scope)
        else:
            price = oracle.agreed(
                *(o.signed(n, height, scope) for o, n in zip(oracle.oracles, values, strict=False))
            )
        return price

    def _restore_secret(self, hint: type, index: int) -> Secret | Note:
        if (parts := self._world.secrets[index]) is None:
            raise InvalidInput(
                f"the history has a real {hint.__name__}, and such secrets are never pickled",
                hint="replay the simulation in the process that ran it, or use wallet.note(app, n)",
            )
        return Secret(**parts) if issubclass(hint, Secret) else Note(*parts.values())

    # ---- apps

    def _count_blocks_before_deploy(self, state: AppState) -> int:
        """Return how many blocks the network mines for the transactions that prepare a deploy.

        With `automine`, these are one for each own token, and one for the coin of the app's id.
        """
        own_token_count = len(list_own_token_fields(state.app.outline.apps))
        return own_token_count + 1 if own_token_count and self._net.session.automine else 0

    def _replay_deploy(
        self,
        state: AppState,
        name: str | None,
        fields: Sequence[int],
        first_entries: Mapping[str, Any],
    ) -> None:
        row = read_logged_call(state, 0)
        plain = state.app.plain
        self._mine_to_height(row.height, self._count_blocks_before_deploy(state))
        parameters = state.app.outline.get_method(DEPLOY).parameters
        main_kind = plain.main_kind
        initial_values = {
            field: self._translate_value(state, get_stored_type_name(type_), number)
            for (field, type_), number in zip(main_kind.classes.items(), fields, strict=True)
            if field in parameters
        }
        for shape in (
            declared_map.shape for declared_map in plain.maps if declared_map.name in first_entries
        ):
            keys, values = (
                [
                    tuple(
                        self._translate_value(state, column.means, number)
                        for column, number in zip(columns, numbers, strict=True)
                    )
                    for numbers in part
                ]
                for columns, part in (
                    (shape.keys, first_entries[shape.name]),
                    (shape.values, first_entries[shape.name].values()),
                )
            )
            keys, values = (
                [cells if len(cells) > 1 else cells[0] for cells in part] for part in (keys, values)
            )
            entries = keys if shape.is_set else zip(keys, values, strict=True)
            initial_values[shape.name] = CheckedItems(entries)
        app = plain.rules.app(**initial_values | self._translate_arguments(state, row))
        wallet = self._translate_owner(row.sender)
        decimals = self._world.get_denomination(state.tokens[0]).decimals
        options = {"decimals": decimals} if decimals else {}
        self._apps[state.app.key] = deployed = self._create_named(
            lambda: wallet.deploy(app, name=name, **options)
        )
        self._tokens[state.tokens[0]] = deployed.token
        self._sent_counts[state.app.key] = 1
        for field in list_own_token_fields(state.app.outline.apps):
            real_fields = deployed.state.fields
            list_name, _, index = field.rpartition("_")
            token = (
                real_fields[field] if field in real_fields else real_fields[list_name][int(index)]
            )
            self._tokens[fields[main_kind.names.index(field)]] = token.token

    def _replay_order(
        self, wallet: Any, state: AppState, outpoint: object, coin: Any, delay: int
    ) -> None:
        escrow = state.app.outline.escrow
        assert escrow is not None
        terms = {name: n for (name, _), n in zip(escrow.fields[1:], coin.fields[1:], strict=True)}
        if LIMIT in terms:  # the simulation has accepted it, so it is no mistake of units
            terms[LIMIT] = f"{terms[LIMIT]} units"
        holding = {
            self._tokens[token]: n for token, n in zip(state.tokens, coin.holds, strict=True) if n
        }
        app = self._apps[state.app.key]
        receipt = self._send_with_retry(lambda: wallet.place(app, holding, delay=delay, **terms))
        self._coins[outpoint] = self._get_order_txid(app, receipt)

    def _find_children(self, receipt: Any) -> list[Any]:
        """Return the apps that a transaction has deployed."""
        net = self._net
        tx = net.portal.call(net.session.fetch_transaction, receipt.txid)
        tx_spell = spell.parse(tx)
        identity = identity_of(tx.inputs[0].outpoint)
        return [
            open_without_class(net, contract.token)
            for contract in (tx_spell.contracts if tx_spell else ())
            if contract.identity == identity
        ]

    def _register_callees(self, callee_keys: Sequence[bytes], receipt: Any) -> None:
        """Count the action of each callee, and find the counterpart of each child."""
        unseen = (self._world.apps[key] for key in callee_keys if not self._sent_counts[key])
        # The minter of an own token has come with its app.
        if new_children := [state for state in unseen if state.tokens[0] not in self._tokens]:
            children_by_class = {
                self._get_class_name(app): app for app in self._find_children(receipt)
            }
            for state in new_children:
                self._apps[state.app.key] = child = children_by_class[state.app.outline.name]
                self._tokens[state.tokens[0]] = child.token
        self._sent_counts.update(callee_keys)

    def _get_class_name(self, app: Any) -> str:
        return str(app.inner.description.name)

    def _read_next_calls(self, stages: Sequence[StageKeys]) -> list[LoggedCall]:
        """Return the rows of a transaction's steps. An app has one for each stage that it is in."""
        rows = []
        earlier_counts = Counter[bytes]()
        for keys, callee_keys in stages:
            for key in keys:
                index = self._sent_counts[key] + earlier_counts[key]
                rows.append(read_logged_call(self._world.apps[key], index))
            earlier_counts.update([*keys, *callee_keys])
        return rows

    def _replay_calls(self, stages: Sequence[StageKeys]) -> None:
        states = [self._world.apps[key] for stage in stages for key in stage.apps]
        callee_keys = [key for stage in stages for key in stage.callees]
        apps = [self._apps[state.app.key] for state in states]
        rows = self._read_next_calls(stages)
        self._mine_to_height(rows[0].height)
        wallet = self._translate_owner(rows[0].sender)
        label = f"call {len(self.receipts) + 1:,}, " + " and ".join(
            f"{self._world.get_app_name(s.app)} {r.action}"
            for s, r in zip(states, rows, strict=True)
        )

        def send_calls() -> Any:
            calls = [
                app.action(row.action)(**self._translate_arguments(state, row))
                for app, state, row in zip(apps, states, rows, strict=True)
            ]
            try:
                return send_steps(calls, with_preview=False)
            except InvalidInput as error:
                if error.error_code not in RISK_CODES:
                    raise
            return send_steps(calls, with_preview=True)  # the simulation has accepted the call

        def send_steps(calls: Sequence[Any], *, with_preview: bool) -> Any:
            if len(calls) == 1:
                request = apps[0].preview(wallet, calls[0]) if with_preview else calls[0]
                return wallet.use(request, **NO_SLIPPAGE_LIMIT)
            with wallet.together(**NO_SLIPPAGE_LIMIT) as together:
                for call in calls:
                    together.use(call)
                if with_preview:
                    together.preview()
            return together.receipt

        try:
            receipt = self._send_with_retry(send_calls)
        except GrailError as exc:
            if _is_outage(exc):
                exc.add_note(f"the replay has stopped at {label}")
                raise
            message = f"{label}: the simulation accepts it, and the network does not: {exc}"
            hint = (
                FUNDS_HINT.format(name=wallet.name)
                if isinstance(exc, InsufficientFunds)
                else exc.hint or self._choose_hint()
            )
            raise SimulationDiffers(message, hint=hint) from exc
        self.receipts.append(receipt)
        self._register_callees(callee_keys, receipt)
        for state, row, real_step in zip(
            states, rows, getattr(receipt, "steps", [receipt]), strict=True
        ):
            self._sent_counts[state.app.key] += 1
            self.payments.append((label, self._group_amounts_by_owner(real_step.paid)))
            self._compare_values(
                label,
                "the result",
                Views(self._world, state).decode_result(row.answer),
                real_step.returned,
            )

    def _group_amounts_by_owner(
        self, paid: Mapping[Any, Mapping[str, int]]
    ) -> dict[str, list[int]]:
        """Return the amounts that each wallet gets, by its name in the simulation; and the rest."""
        amounts_by_owner = defaultdict[str, list[int]](list)
        for owner, gets in paid.items():
            amounts_by_owner[self._names.get(owner, "others")] += gets.values()
        return {owner: sorted(amounts) for owner, amounts in amounts_by_owner.items() if amounts}

    def _compare_states(self) -> None:
        """Compare each action that was sent with the app's history on the network."""
        for key, app in self._apps.items():
            state = self._world.apps[key]
            views = Views(self._world, state)
            history = [*islice(self._fetch_history(app), self._sent_counts[key])]
            count = self._sent_counts[key]
            self._compare_values(
                views.name, "its history", f"{count:,} rows", f"{len(history):,} rows"
            )
            decode_key = self._make_key_translator(views, self._get_key_decoder(app))
            for index, real in enumerate(history):
                row = read_logged_call(state, index)
                label = f"{views.name} {row.action}, row {index:,} of its history"
                main_utxo = views.make_coin_view(row.pool)
                self._compare_values(
                    label,
                    "what the sender gets",
                    self._label_amounts(row.gets, row.tokens),
                    self._label_real_amounts(real.gets, row.tokens),
                )
                holds, tokens = views.get_holdings(row.pool)
                sides = (
                    self._label_amounts(holds, tokens),
                    self._label_real_amounts(real.state.holds, tokens),
                )
                self._compare_values(label, "what the pool holds", *sides)
                for name, value in main_utxo.fields.items():
                    self._compare_values(label, name, value, real.state.fields[name])
                self._compare_values(label, "the events", views.events(row.events), real.events)
                for declared_map, writes in zip(state.app.plain.maps, row.writes, strict=True):
                    simulated_writes = {
                        entry_name(declared_map.shape, k, decode_key): shown_value(
                            declared_map.shape, n, views.part
                        )
                        for k, n in writes.items()
                    }
                    self._compare_writes(label, declared_map.name, simulated_writes, real.wrote)

    def _compare_holdings(self) -> None:
        """Compare the wallets' tokens and the apps' coins, after the whole history."""
        world = self._world
        label = "after the last call"
        for name, owner in world.wallets.items():
            simulated = world.balances.get(owner, {})
            wallet = self._get_wallet(name)
            real = wallet.balance()
            earlier = {ZKBTC.fe: self._earlier_zkbtc.get(wallet.script, 0)}
            for number, token in self._tokens.items():
                if number != SATS_NUMBER and number not in self._unchecked_tokens:
                    units = {world.format_token(number): simulated.get(number, 0)}
                    real_units = {
                        world.format_token(number): real.units(token) - earlier.get(number, 0)
                    }
                    self._compare_values(label, f"what {name} holds", units, real_units)
        for key, app in self._apps.items():
            state = world.apps[key]
            views = Views(world, state)
            waiting = sorted(filter(None, map(sum, state.waiting.values())))
            if "waiting" not in state.app.outline.methods:
                real_waiting = str(sorted(filter(None, app.waiting.values())))
                self._compare_values(
                    label, f"the uncollected payments to {views.name}", str(waiting), real_waiting
                )
            positions = app.positions
            counts = (f"{n:,}" for n in (len(state.coins) + len(state.orders), len(positions)))
            self._compare_values(label, f"the number of positions of {views.name}", *counts)
            real_coins = {(coin.what, coin.fields.get("serial")): coin for coin in positions}
            for position in state.coins.values():
                coin = views.make_coin_view(position.coin)
                part = f"{coin.what} {coin.serial} of {views.name}"
                self._compare_values(
                    label, f"that {part} exists", True, (coin.what, coin.serial) in real_coins
                )
                real_coin = real_coins[coin.what, coin.serial]
                holds, tokens = views.get_holdings(position.coin)
                sides = (
                    self._label_amounts(holds, tokens),
                    self._label_real_amounts(real_coin.holds, tokens),
                )
                self._compare_values(label, f"what {part} holds", *sides)
                for name, value in coin.fields.items():
                    self._compare_values(label, f"{name} of {part}", value, real_coin.fields[name])

    def _make_key_translator(self, views: Views, decode_real: Show) -> Show:
        """Return a function that shows a part of a simulated key as the network would."""

        def decode_key_part(column: Column, number: int) -> Any:
            simulated = views.part(column, number)
            if isinstance(simulated, OwnerName):
                return decode_real(column, self._translate_owner_number(number))
            return (
                decode_real(column, self._tokens[number].fe)
                if isinstance(simulated, TokenName)
                else simulated
            )

        return decode_key_part

    def _compare_writes(
        self, label: str, name: str, simulated: Mapping[str, Any], real: Mapping[str, Any]
    ) -> None:
        """Compare the writes to a map in their order. The hashes in a key count as hashes."""
        written = (
            [(*_HASH.split(entry), n) for entry, n in side.items() if entry.startswith(f"{name}[")]
            for side in (simulated, real)
        )
        self._compare_values(label, f"what it writes to {name}", *written)

    def _label_amounts(self, holds: Sequence[int], tokens: Sequence[int]) -> dict[str, int]:
        return {self._world.format_token(t): n for t, n in zip(tokens, holds, strict=True) if n}

    def _label_real_amounts(
        self, units: Mapping[Any, int], tokens: Sequence[int]
    ) -> dict[str, int]:
        names = [self._get_labels().format_token(self._tokens[token]) for token in tokens[:-1]]
        return self._label_amounts([units.get(name, 0) for name in (*names, "sats")], tokens)

    def _compare_values(self, label: str, part: str, simulated: Any, real: Any) -> None:
        """Raise for a difference that no height or hash explains. Twins check the rest later."""
        self.comparisons.append(comparison := _Comparison(label, part, simulated, real))
        if not all(self._can_be_equivalent(*pair) for pair in _iter_value_pairs(simulated, real)):
            self._raise_difference(comparison)

    def _raise_difference(self, comparison: _Comparison) -> NoReturn:
        label, part, simulated, real = comparison
        message = f"{label}: {part} is {real} on the network, and {simulated} in the simulation"
        raise SimulationDiffers(message, hint=self._choose_hint())

    def _can_be_equivalent(self, simulated: Any, real: Any) -> bool:
        if isinstance(simulated, TokenName):
            return bool(real == self._tokens[simulated.token.fe])
        if isinstance(simulated, OwnerName):
            return bool(real == self._translate_owner(simulated.number))
        if _is_hash(simulated):  # two hashes always stand in each other's places
            a = f"{simulated}"
            b = f"{real}"
            hash_pairs = self._hashes
            return (hash_pairs.setdefault((True, a), b), hash_pairs.setdefault((False, b), a)) == (
                b,
                a,
            )
        if type(simulated) is int and type(real) is int:
            return real - simulated in self._height_offsets
        return bool(simulated == real)

    def compare_with_twins(self, twin: TwinReplayer, shifted_twin: TwinReplayer) -> None:
        """Raise for a difference that other heights, wallets and tokens do not cause in a twin.

        `twin` has run at the simulation's heights, and `shifted_twin` at the network's.
        """
        for (label, real), (_, simulated) in zip(self.payments, shifted_twin.payments, strict=True):
            if real != simulated:
                self._raise_difference(_Comparison(label, "what others get", simulated, real))
        # zkBTC has one id in all simulations, so a twin does not show that a hash covers it
        has_zkbtc = bool(self._world.deposits) or ZKBTC.fe in self._mints
        has_zkbtc |= any(ZKBTC.fe in state.tokens for state in self._world.apps.values())
        for comparison, *twins in zip(
            self.comparisons, twin.comparisons, shifted_twin.comparisons, strict=False
        ):
            sides = (
                _iter_value_pairs(comparison.simulated, side.real) for side in (comparison, *twins)
            )
            for (simulated, real), (_, in_twin), (_, in_shifted_twin) in zip(*sides, strict=False):
                if all(type(value) is int for value in (simulated, real, in_twin, in_shifted_twin)):
                    is_wrong = real - simulated != in_shifted_twin - in_twin
                else:
                    is_wrong = (
                        _is_hash(simulated)
                        and not has_zkbtc
                        and real != simulated == in_shifted_twin
                    )
                if is_wrong:
                    self._raise_difference(comparison)

    def _choose_hint(self) -> str:
        if self._has_unknown_hash:
            return PICKLED_HINT
        if self._height_offsets[-1] and self._mints:
            return (
                f"a mint takes blocks, and the network was {self._height_offsets[-1]:,} "
                "blocks ahead, which changes time-dependent results. Open a new network, and begin "
                f"with grail.simulate(height=net.height + {max(50, self._setup_blocks)}). "
                "Distribute issued tokens with transfers instead of sim.mint"
            )
        if self._height_offsets[-1]:
            return (
                f"the network was {self._height_offsets[-1]:,} blocks ahead, which changes "
                "time-dependent results: replay on a new grail.local(), with the same automine="
            )
        return "run sim.check() to find code that cannot be compiled; see docs/how-to/simulation.md"


class TwinReplayer(Replayer):
    """Sends the steps to a new simulation: at their own heights, or else at those of a network."""

    def __init__(
        self,
        world: World,
        left_out: Collection[bytes],
        heights: Iterable[tuple[int, int]] | None,
        simulate: Callable[..., Any],
    ) -> None:
        super().__init__(world, simulate(automine=world.automine, funds=MAX_MONEY), left_out)
        self._planned_heights = iter(heights or ())

    def _mine_to_height(self, height: int, own_blocks: int = 0) -> None:
        planned_height, ahead = next(self._planned_heights, (height, 0))
        self._net.world.height = planned_height - own_blocks
        self._height_offsets = [ahead]

    def _count_blocks_before_deploy(self, state: AppState) -> int:
        return count_blocks_before_deploy(state.app.outline, self._net.world)

    def _send_with_retry(self, send: Callable[[], Any]) -> Any:
        return send()

    def _mint_zkbtc(self, payments: Sequence[tuple[Any, int]]) -> None:
        for receiver, units in payments:
            self._net.mint(self._net.zkbtc, units, receiver)

    def _get_wallet(self, name: str) -> Any:
        return self._net.wallet(f"twin-{self._world.wallets[name] % 10**12}")

    def _get_labels(self) -> Any:
        return self._net.world.labels

    def _find_wallet_oracle(self, _state: AppState, _key: int) -> None:
        """Find none: a twin only needs a key that differs from the simulation's."""

    def _copy_prices(self, *, is_complete: bool) -> None:
        """Copy none, because nobody uses a twin's apps after the replay."""

    def _get_world_and_state(self, app: Any) -> tuple[World, AppState]:
        return self._net.world, self._net.world.apps[app.contract.identity]

    def _find_children(self, receipt: Any) -> list[Any]:
        plans = (plan for step in getattr(receipt, "steps", [receipt]) for plan in step.plan.called)
        return [
            self._net.app(plan.state.app.contract.token) for plan in plans if plan.name == DEPLOY
        ]

    def _get_class_name(self, app: Any) -> str:
        return self._get_world_and_state(app)[1].app.outline.name

    def _fetch_history(self, app: Any) -> Iterable[Any]:
        rows = LoggedRows(*self._get_world_and_state(app))
        return map(rows.__getitem__, range(len(rows)))

    def _get_key_decoder(self, app: Any) -> Show:
        return Views(*self._get_world_and_state(app)).part

    def _get_order_txid(self, app: Any, _receipt: Any) -> object:
        return next(reversed(self._get_world_and_state(app)[1].orders)).txid

    def _compare_values(self, label: str, part: str, simulated: Any, real: Any) -> None:
        self.comparisons.append(_Comparison(label, part, simulated, real))
