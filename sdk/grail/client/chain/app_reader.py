"""Reads an app on a network: its state, its coins, and the answers of its queries."""

from __future__ import annotations

from grail.runtime.lazy_imports import NON_STANDARD_MODULES

__lazy_modules__ = NON_STANDARD_MODULES

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from itertools import count
from typing import Any, cast

from grail.calls.user_warnings import warn_once
from grail.client.app_coins import (
    Answer,
    CoinView,
    CoinViews,
    Positions,
    get_kind_and_serial,
    list_held_tokens,
)
from grail.client.app_results import Renamed
from grail.client.apps.amount_declarations import load_declarations, read_declarations
from grail.client.arguments.app_arguments import ArgumentReader, Arguments, CoinHandle
from grail.client.chain.apps import app_values, known_adapters, opening, owners, related_apps
from grail.client.chain.maps.index import load_trees_at
from grail.client.chain.prices.feeds import StoredPrices
from grail.client.chain.stolen_funds import is_destroyed
from grail.client.guards.held_apps import iter_held_apps
from grail.client.guards.leaf_values import read_state_fields
from grail.client.prices.feed import CalleeFeeds, PriceFeed
from grail.client.prices.forwarding import find_forwarded_prices
from grail.contract.app_class.call import STATE
from grail.contract.compiled.description import Description, Method
from grail.contract.compiled.execution_paths import ExecutionPath, Outcome
from grail.contract.datatypes.abi.composites import ForeignCoinType
from grail.contract.datatypes.abi.results import parse_result_type
from grail.contract.datatypes.abi.scalars import OWNER, TOKEN, get_scalar
from grail.contract.datatypes.maps.tree import Tree
from grail.contract.execution.debug.chain_context import read_call_context
from grail.contract.execution.plain.around import ReplayResolver
from grail.contract.execution.plain.coins import Coin as PlainCoin
from grail.contract.language.liquidity_actions import find_declared_liquidity
from grail.contract.measure import recording
from grail.display import format_cell_text
from grail.draft.app_call import NO_COIN, AppCall, AppOnChain, Asked, Planned, draft_app_calls
from grail.draft.draft import Purse
from grail.draft.escrow import OpenEscrow, iter_open_escrows
from grail.draft.other_apps import follow_route
from grail.errors import (
    GrailError,
    InvalidInput,
    Unsatisfied,
)
from grail.payments import hints
from grail.payments.hints import OPEN_ESCROW_HINT, WAIT_FOR_BLOCK_HINT
from grail.payments.session import Session
from grail.protocol.charms.app import App, Contract
from grail.protocol.charms.fact_list import Name
from grail.protocol.charms.spell import MAX_CONTRACTS
from grail.protocol.charms.state import element, kind_of
from grail.runtime.web_wording import add_web_wording
from grail.types import OutPoint
from grail.wallet.amount_formatter import Declarations
from grail.wallet.coins import Coin
from grail.wallet.ledger import Tokens
from grail.wallet.named_values import Gets
from grail.wallet.payee import Payee
from grail.wallet.tx_stages import list_made_coins, list_spent_coins, list_stages

MAX_VISITS = 2 * MAX_CONTRACTS
"""Maximum number of times that one look at an app follows the fields of an app, at all depths.

A limit on the depth would not do: 30 apps that each name the next one twice make 2^30 visits."""

_TOO_OLD_HINT = add_web_wording(
    "omit this escrow. Its owner can call wallet.take_back(app, escrow), from the height that "
    "app.positions shows as take_back_at",
    web="omit this escrow. Its owner can take it back, starting at the height take_back_at",
)


class AppReader:
    """The read-only base class of `AsyncDeployedApp`."""

    def __init__(self, session: Session, description: Description, contract: Contract) -> None:
        self.session = session
        self.labels = session.labels
        self.description = description
        self.contract = contract
        session.ledger.add_bundle(description.compiled.bundle)
        # Each reader holds the registered description, so that stays as long as any of them.
        self._opened = session.known_apps.opened.setdefault(description.compiled.vk, description)
        session.known_apps.record_exchange_class(contract, description)
        is_token = partial(opening.is_only_token, session)
        self.reader = ArgumentReader(
            description,
            self.labels,
            self._resolve_payee_script,
            session.ledger.add_owner_script,
            is_token,
            list_tokens=self.list_amount_tokens,
            read_state=self._read_stored_state,
            get_declarations=lambda: self._amount_declarations,
            price_backend=StoredPrices(session, lambda: self.contract),
            callee_feeds=CalleeFeeds(find_forwarded_prices, self._open_callee_feed),
            resolve_exchange=partial(
                known_adapters.resolve_exchange, session, description, self._iter_held_apps
            ),
        )
        self._others: dict[Contract, AppReader] = {}
        self._opener = opening.make_opener(session, partial(AppReader, session))
        self._met_by: dict[str, list[Contract]] = {}
        """The apps that the last call of each action has reached through an interface."""

    @property
    def name(self) -> str:
        """The name of the app's own token on this machine, or else the name of the app's class.

        The author of the app chose the class's name, and may have copied the name of an app that
        you trust. So if the class's name resembles the name of a token or app on this machine, the
        result has the prefix "another ".
        """
        label = self.labels.format_token(self.contract.token)
        class_name = self.description.name
        if "/" not in label:
            return label
        return f"another {class_name}" if self.labels.resembling(class_name) else class_name

    @property
    def guarded_script(self) -> bytes:
        """The script of the app's address. It stands for the app as a sender and as an owner."""
        return self.session.context().get_guarded_address(self.contract).script_pubkey

    def _format_token_name(self, token: App) -> str:
        """A token's name on this machine. If the app's own token has none, the app's name."""
        label = self.labels.format_token(token)
        if token != self.contract.token or "/" not in label:
            return label
        is_taken = self.name.lower() == "sats" or self.name in self.labels.owners.values()
        return f"app {self.name}" if is_taken else self.name

    def _label_amounts(self, amounts: Mapping[str, int]) -> Gets:
        """Amounts by token, for the user. Limits use ids, since two apps may have one name."""
        token = self.contract.token
        return Renamed(amounts, str(token), self._format_token_name(token), self.labels)

    def _read_stored_state(self) -> tuple[list[int], int]:
        return self._load_state_or_undeployed().pool_fields, self.contract.token.fe

    @cached_property
    def _amount_declarations(self) -> Declarations:
        if self.description.python is None:
            shared = self.session.teacher_apps.declarations.get(self.contract.vk.hex(), {})
            return {**shared, **load_declarations(self.session.store, self.contract.vk)}
        return read_declarations(self.description.python.layout.app, self.description)

    def list_amount_tokens(self, numbers: Iterable[int] = ()) -> list[App]:
        """The tokens that an amount may name: these, and those of this app and of its peers."""
        tokens = {self.labels.zkbtc, *filter(None, map(self.session.ledger.find_token, numbers))}
        apps = [self._load_state_or_undeployed()]
        for app in apps:
            if app.pool is not None:
                held = (token for token in app.pool.charms if token == token.contract.token)
                tokens.update(app.find_known_tokens(), held, [app.contract.token])
                apps.extend(app.peers.values())
        return sorted(tokens)

    def name_of(self, type_: str, number: int) -> str:
        """The printed name of an owner or a token in methods and traces; else an empty string."""
        if get_scalar(type_) not in (OWNER, TOKEN):
            return ""
        return str(
            get_scalar(type_).to_python(number, self.make_decoder(self._build_app_on_chain(None)))
        )

    def with_class(self, app: Any) -> Description:
        """The app's description with its class as it is now, so that users can look into calls."""
        from grail.contract.execution.plain.app import PlainApp  # loads plain Python's evaluator

        # A parameter may have only a circuit, and an object of the author may refuse to be copied.
        # Such an app works, and its traces have no lines.
        with suppress(Exception):
            return replace(self.description, python=PlainApp(app, self.name_of))
        return self.description

    def _resolve_payee_script(self, payee: Payee | Contract) -> bytes:
        """Return a payee's script, and store it in the ledger: the app keeps only its hash."""
        app_script = related_apps.get_app_owner_script(
            self.session, owners.find_app_by_name(self.session, payee) or payee
        )
        script = app_script or self.session.resolve_payee(cast(Payee, payee))
        self.session.ledger.add_owner_script(script)
        return script

    # ---- state on the chain

    def get_chain_state(self) -> AppOnChain:
        """The app at the last refresh. Raises `InvalidInput` if it has no main UTXO here."""
        return self._load_current_state(count())

    def _load_current_state(self, visits: Iterator[int]) -> AppOnChain:
        main_utxos = self._find_guarded_coins(kind=0)
        if len(main_utxos) != 1:
            scripts = self.session.ledger.record.guarded(self.contract, self.session.network)
            if hint := hints.format_missing_bundles_hint(self.session, scripts):
                raise InvalidInput(f"this machine cannot find {self.name}'s main UTXO", hint=hint)
            if is_destroyed(self.session, self.contract):
                raise InvalidInput(
                    f"a theft has destroyed {self.name}: a quorum signed a transaction that spent "
                    "its main UTXO against its rules",
                    hint="use another app: no action of this one can run any more",
                )
            raise InvalidInput(
                f"{self.name} is not on this network",
                hint="deploy it here: it belongs to another network, or its deployment was undone",
            )
        return self._build_app_on_chain(main_utxos[0], visits)

    def before_deploy(self) -> AppOnChain:
        """The app without a main UTXO."""
        return self._build_app_on_chain(None)

    def _load_state_or_undeployed(self) -> AppOnChain:
        """As `get_chain_state`, but also for an app whose deploy a reorganisation has undone."""
        return (
            self.get_chain_state()
            if self._find_guarded_coins(kind=0) or self._find_guarded_coins()
            else self._build_app_on_chain(None)
        )

    def _build_app_on_chain(
        self, main_utxo: Coin | None, visits: Iterator[int] | None = None
    ) -> AppOnChain:
        tokens = Tokens(self.session.ledger)
        context = self.session.context()
        format_token = self.labels.format_token
        chain = AppOnChain(
            self.description,
            self.contract,
            context,
            main_utxo,
            tokens,
            format_token,
            self._load_map_trees,
            opener=self._opener,
            denominations=self.labels.denominations,
            get_declarations=self.reader.amounts.get_declarations,
        )
        if main_utxo is not None and Name.RECEIVED in self.description.compiled.bundle.fact_names:
            chain = replace(
                chain, waiting=related_apps.select_payments_to_collect(self.session, chain)
            )
        if main_utxo is not None and self.description.apps:
            visits = visits or count()
            peers = self._get_peer_readers(chain.pool_fields, visits).items()
            chain = replace(
                chain,
                peers={
                    field_index: peer._load_current_state(visits)  # noqa: SLF001 -- the same class
                    for field_index, peer in peers
                },
            )
        return chain

    def _get_peer_readers(
        self, fields: Sequence[int], visits: Iterator[int]
    ) -> dict[int, AppReader]:
        """Return the apps that the main UTXO's fields name, if their descriptions are here."""
        contracts = related_apps.find_peer_contracts(self.session, self.description, fields)
        if next(visits) >= MAX_VISITS:
            raise InvalidInput(f"{self.name} is part of a cycle of apps that refer to one another")
        for contract in {*contracts.values()} - self._others.keys():
            if (description := related_apps.load_description(self.session, contract)) is not None:
                self._others[contract] = AppReader(self.session, description, contract)
        return {
            field_index: self._others[peer]
            for field_index, peer in contracts.items()
            if peer in self._others
        }

    def _get_peer(self, contract: Contract) -> AppReader:
        """Return an app that a field names. `get_chain_state` must have found it."""
        return self._others[contract]

    def _open_callee_feed(self, field_index: int) -> PriceFeed | None:
        peer = self._get_peer_readers(self.get_chain_state().pool_fields, count()).get(field_index)
        return None if peer is None else peer.reader.prices

    async def open_others(self, visits: Iterator[int] | None = None) -> None:
        """Fetch the missing descriptions of the apps that this app names, at any depth."""
        visits = visits or count()
        names_apps = self.description.apps or self.description.amounts.app_fields
        for main_utxo in self._find_guarded_coins(kind=0)[:1] if names_apps else ():
            chain = AppOnChain(
                self.description, self.contract, self.session.context(), main_utxo, {}
            )
            for contract in related_apps.find_app_values(
                self.session, self.description, chain.pool_fields
            ):
                if self.session.known_apps.get_description(contract.vk) is None:
                    with suppress(GrailError):  # only a call of it needs the description
                        await related_apps.fetch_description(self.session, contract)
            contracts = related_apps.find_peer_contracts(
                self.session, self.description, chain.pool_fields
            )
            for contract in {*contracts.values()} - self._others.keys():
                await related_apps.fetch_description(self.session, contract)
            for peer in self._get_peer_readers(chain.pool_fields, visits).values():
                await peer.open_others(visits)

    async def open_for(self, method: Method, call: Callable[[], AppCall], sender: bytes) -> None:
        """Fetch the descriptions of the apps that a call reaches by an interface, or deploys."""

        def dry_run() -> None:
            [planned] = draft_app_calls([call()], Purse((), sender, 1), on_credit=True)
            self._met_by[method.name] = [
                callee.app.contract for callee in planned.called if callee.app.pool
            ]

        if method.has_requests:
            await opening.fetch_missing_descriptions(self.session, dry_run)

    async def check_app_arguments(
        self, method: Method, arguments: Arguments, new_apps: Collection[int] = ()
    ) -> None:
        """Raise `InvalidInput` for an app among the arguments that lacks its type's actions.

        `new_apps` are those that earlier steps of the same transaction deploy.
        """

        def is_exempt(number: int) -> bool:
            return number in new_apps or number in self._iter_held_apps()

        await app_values.check_app_arguments(
            self.session, self.description, method, arguments.private, is_exempt
        )

    def _iter_held_apps(self) -> Iterator[int]:
        """Yield the apps in this app's state, and then those in the main UTXOs of its callees."""
        chain = self._load_state_or_undeployed()
        if chain.pool is None:
            return

        def read_coin(app: AppOnChain, coin: Coin) -> tuple[int, Sequence[int]]:
            state = coin.charms[app.contract.nft]
            kind = state[0]
            return kind, read_state_fields(app.description.coins[kind], state)

        coins = [read_coin(chain, coin) for coin in (chain.pool, *self._find_guarded_coins())]
        maps = [tree.entries for tree in chain.trees_at(chain.pool)]
        yield from iter_held_apps(self.description, coins, maps)
        for peer in chain.peers.values():
            if peer.pool is not None:
                yield from iter_held_apps(peer.description, [read_coin(peer, peer.pool)], ())

    def used_by(self, method: Method) -> list[Contract]:
        """The other apps whose main UTXOs a method may spend. Their users queue for these."""
        chain = self.get_chain_state() if method.routes else None
        contracts = (follow_route(chain, route).contract for route in method.routes if chain)
        return [*dict.fromkeys((*contracts, *self._met_by.get(method.name, ())))]

    async def waiting(self) -> Gets:
        """The payments that wait at the app until an action collects them, in units by token."""
        await self.session.refresh()
        return related_apps.sum_waiting_payments(self.session, self.get_chain_state())

    def _load_map_trees(self, main_utxo: Coin | None) -> Sequence[Tree]:
        outpoint = None if main_utxo is None else main_utxo.outpoint
        return load_trees_at(self.session, self.description, self.contract, outpoint)

    def list_guarded_coins(self) -> list[Coin]:
        """The app's main UTXO and its other guarded coins, as of the last refresh."""
        return self._find_guarded_coins()

    def _find_guarded_coins(
        self, kind: int | None = None, field_filter: tuple[int, int | bytes] | None = None
    ) -> list[Coin]:
        scripts = self.session.ledger.record.guarded(self.contract, self.session.network)
        coins = self.session.ledger.holders(self.contract.nft, kind, field_filter)
        return [coin for coin in coins if coin.output.script in scripts]

    def make_decoder(self, chain: AppOnChain) -> CoinViews:
        """Returns an object that makes views of the app's coins."""
        return CoinViews(self.session, chain, self.name)

    def _resolve_coin_handle(self, handle: CoinHandle) -> Coin:
        """The coin that a handle stands for. Raises `InvalidInput` if the coin was closed."""
        coin_class = self.description.coins[handle.kind]
        if handle.contract not in {None, self.contract}:
            raise InvalidInput(
                f"this {coin_class.name} belongs to another app, not to {self.name}",
                hint=f"choose from the positions of {self.name}",
            )
        if not isinstance(handle.seen, Coin | None):
            raise InvalidInput(
                f"got a {coin_class.name} of a fork, expected one of the network",
                hint=f"choose from the positions of {self.name} on the network",
            )
        serial_index = 1 + [name for name, _ in coin_class.fields].index("serial")
        for coin in self._find_guarded_coins(handle.kind, (serial_index, handle.serial)):
            if handle.seen is not None:
                self._check_coin_unchanged(handle.seen, coin)
            return coin
        raise InvalidInput(
            f"{self.name} has no {coin_class.name} {handle.serial}: it was closed, "
            "or never existed",
            hint="choose from app.positions",
        )

    def _check_coin_unchanged(self, seen: Coin, current: Coin) -> None:
        """Raise `InvalidInput` unless a coin is as the user saw it.

        A coin of a receipt or a preview may have changed since, but it must once have been so.
        Otherwise it is another coin that got the same serial number, such as after an undo.
        """
        follows_changes = seen.outpoint == NO_COIN
        versions = self._iter_coin_versions(current) if follows_changes else [current]
        if any((seen.charms, seen.sats) == (version.charms, version.sats) for version in versions):
            return
        before, after = map(self.make_decoder(self.get_chain_state()).decode_coin, (seen, current))
        old, new = ({**view.fields, **view.holds} for view in (before, after))
        for token in list_held_tokens([before, after]):
            for values, view in ((old, before), (new, after)):
                values[token.name] = token.format_number(view.holds.get(token.name, 0))
        changes = [
            f"{name} was {format_cell_text(old.get(name, 0))}, "
            f"is {format_cell_text(new.get(name, 0))}"
            for name in {**old, **new}
            if old.get(name) != new.get(name)
        ]
        serial = new["serial"]
        problem = (
            "is not the one that you saw" if follows_changes else "has changed since you looked"
        )
        raise InvalidInput(
            f"{self.name}: {after.what} {serial} {problem}: " + ", ".join(changes),
            hint=f"look at app.positions again; to use the {after.what} as it is now, pass its "
            f"number: {serial}",
        )

    def _iter_coin_versions(self, coin: Coin) -> Iterator[Coin]:
        """Yield a guarded coin, and then what it was before each action, back to its opening."""
        ledger = self.session.ledger
        nft = self.contract.nft
        views = self.make_decoder(self.get_chain_state())
        serial = get_kind_and_serial(views.decode_coin(coin))

        def find_coin(coins: Iterable[Coin]) -> Coin | None:
            app_coins = (each for each in coins if nft in each.charms)
            return next(
                (
                    each
                    for each in app_coins
                    if get_kind_and_serial(views.decode_coin(each)) == serial
                ),
                None,
            )

        version = coin
        yield version
        while tx := ledger.get_seen_tx(version.outpoint.txid):
            stages = reversed(list_stages(ledger, tx))
            changes = [stage for stage in stages if find_coin(list_made_coins(stage))]
            for stage in changes:
                if (spent := find_coin(list_spent_coins(stage))) is None:  # it opens the coin
                    return
                version = spent
                yield version
            if not changes:
                return

    def get_open_escrows(
        self, among: Iterable[OutPoint] | None = None
    ) -> dict[OutPoint, OpenEscrow]:
        """The open escrows for this app by outpoint, the oldest first, as of the last refresh."""
        escrow_class = self.description.escrow
        if escrow_class is None:
            return {}
        chain = self._load_state_or_undeployed()
        known_tokens = chain.find_known_tokens() if chain.pool else set(chain.tokens.values())
        term_count = len(escrow_class.fields)
        ledger = self.session.ledger
        related_contracts = related_apps.iter_related_contracts(chain)
        escrows = iter_open_escrows(
            chain.context,
            self.contract,
            known_tokens,
            term_count,
            ledger,
            other_contracts=related_contracts,
            among=among,
        )
        by_age = sorted(
            escrows, key=lambda escrow: (escrow.coin.height is None, escrow.coin.height or 0)
        )
        return {escrow.coin.outpoint: escrow for escrow in by_age}

    def _resolve_escrows(self, outpoints: Sequence[OutPoint]) -> tuple[OpenEscrow, ...]:
        """The escrows at these outpoints that are still open.

        Raises `InvalidInput` if none is open, or if an open escrow is unconfirmed or too old.
        """
        if not outpoints:
            return ()
        by_outpoint = self.get_open_escrows(outpoints)
        escrows = tuple(by_outpoint[outpoint] for outpoint in outpoints if outpoint in by_outpoint)
        assert self.description.escrow is not None  # only an app with escrows is given outpoints
        escrow_name = self.description.escrow.name
        if not escrows:
            raise InvalidInput(
                f"{self.name}: this {escrow_name} is no longer open: it was settled, or taken "
                "back; or it belongs to another app",
                hint=OPEN_ESCROW_HINT,
            )
        height = self.session.ledger.height + 1
        if None in [escrow.take_back_at for escrow in escrows]:
            raise InvalidInput(
                f"{self.name}: one {escrow_name} is not confirmed yet", hint=WAIT_FOR_BLOCK_HINT
            )
        if not all(escrow.is_served(height) for escrow in escrows):
            raise InvalidInput(
                f"{self.name}: one {escrow_name} is too old: "
                "its owner can soon take it back alone, so the operators no longer settle it",
                hint=_TOO_OLD_HINT,
            )
        return escrows

    # ---- reading

    async def state(self) -> CoinView:
        """The current fields and holdings of the app's main UTXO.

        Warns if the app's `before` fails. The result is then the pool as the last action left it.
        """
        await self.session.refresh()
        return self.get_known_state()

    def get_known_state(self) -> CoinView:
        """Return `state` as of the last refresh."""
        chain = self.get_chain_state()
        return self.make_decoder(chain).with_maps(*self._evaluate_state(chain), self.reader.part)

    def _evaluate_state(self, chain: AppOnChain) -> tuple[CoinView, Outcome | None]:
        views = self.make_decoder(chain)
        method = self.description.get_method(STATE)
        try:
            outcome = chain.compute_outcome(Asked(method))
        except Unsatisfied as exc:
            reads_sender = any(
                isinstance(path, ExecutionPath) and Name.SIGNER in path.reads
                for path in method.paths
            )
            circumstance = (
                "without a sender" if reads_sender else "now, so the app refuses every action"
            )
            message = (
                f"`before` fails {circumstance}; this is the state that the last action left: {exc}"
            )
        else:
            return views.after(outcome)[0], outcome
        warn_once(UserWarning(f"{self.name}: {message}"), stacklevel=2)
        assert chain.pool is not None
        return replace(views.decode_coin(chain.pool), _warning=message), None

    async def positions(self) -> Positions:
        """The app's guarded coins except its main UTXO, then the open escrows."""
        await self.session.refresh()
        chain = self._load_state_or_undeployed()
        views = self.make_decoder(chain)
        escrows = self.get_open_escrows()
        if chain.pool is None and not escrows:
            self.get_chain_state()  # raises: the app is not on this network
        if chain.pool is not None:
            self._evaluate_state(chain)  # warns if `before` fails: then no query has an answer
        coin_views = map(views.decode_coin, self._find_guarded_coins())
        coins = sorted(
            (coin for coin in coin_views if get_kind_and_serial(coin)[0]), key=get_kind_and_serial
        )
        coins = [
            replace(coin, fields={**coin.fields, **self._run_coin_queries(chain, coin)})
            for coin in coins
        ]
        if not (coins or escrows) and self._may_have_liquidity():
            return Positions.for_empty_pool()
        return Positions([*coins, *map(views.decode_escrow, escrows.values())])

    def _may_have_liquidity(self) -> bool:
        """Only its class shows whether an exchange declares `LiquidityActions`."""
        if (plain := self.description.python) is None:
            return self.description.trades is not None
        return find_declared_liquidity(plain.layout.app) is not None

    def _run_coin_queries(self, chain: AppOnChain, coin: CoinView) -> dict[str, Answer]:
        """The results of all queries whose only parameter is this coin; None where one fails."""
        results: dict[str, Answer] = {}
        assert isinstance(coin.handle, CoinHandle)
        assert coin.handle.seen is not None
        views = self.make_decoder(chain)
        for name, method in self.description.methods.items():
            takes_coin = method.is_about(coin.handle.kind)
            returns_value = any(getattr(path, "answer", None) is not None for path in method.paths)
            if takes_coin and returns_value and name not in coin.fields:
                results[name] = None
                with suppress(Unsatisfied):
                    outcome = chain.compute_outcome(Asked(method, (coin.handle.seen,)))
                    results[name] = views.answer(method, outcome)
        return results

    def _view_coins_after(self, planned: Planned) -> list[CoinView]:
        """The users' guarded coins after a planned action, with query results as fields."""
        views = self.make_decoder(planned.app)
        nft = self.contract.nft
        coins = views.after(planned.outcome)[1:]
        outputs = planned.list_made_coins(self.contract)
        views_by_serial = {
            get_kind_and_serial(view): view for view in map(views.decode_coin, outputs)
        }
        main_utxos = [coin for coin in outputs if kind_of(coin.charms[nft]) == 0]
        if len(main_utxos) != 1:
            return coins
        app_after = planned.app.after(planned.outcome, main_utxos[0])
        return [
            replace(
                coin,
                fields={
                    **coin.fields,
                    **self._run_coin_queries(app_after, views_by_serial[get_kind_and_serial(coin)]),
                },
            )
            for coin in coins
            if get_kind_and_serial(coin) in views_by_serial
        ]

    async def ask(self, name: str, given: Sequence[object], named: Mapping[str, object]) -> Any:
        """Call a query (view method) on the app's current state, and return its result."""
        await self.session.refresh()
        method = self.description.get_method(name)
        chain = self.get_chain_state()
        with recording.record_rejections():
            outcome = chain.compute_outcome(
                self._build_call_request(method, self.reader.read(method, given, named))
            )
        recording.record_accepted_call(self.description, method, outcome)
        outcome.call.show()
        return self.make_decoder(chain).answer(method, outcome)

    async def read_property(self, name: str) -> Any:
        """A property of the app's class, computed from the present state."""
        await self.session.refresh()
        chain = self.get_chain_state()
        plain = self.description.python
        method = self.description.get_method(STATE)
        call = chain.compute_outcome(
            self._build_call_request(method, self.reader.read(method, (), {}))
        ).call
        main_utxo = PlainCoin(0, call.main_utxo[1][: len(plain.main_kind.names)], call.main_utxo[2])
        maps = [tree.entries for tree in chain.trees_at(chain.pool)]
        context = read_call_context(chain, plain, ReplayResolver({}, {}), has_maps=True)
        answer = plain.evaluate_property(name, main_utxo, maps, call.height, context)
        return answer and parse_result_type(answer[0]).to_python(
            answer[1], self.make_decoder(chain)
        )

    def _build_call_request(self, method: Method, arguments: Arguments) -> Asked:
        coins = tuple(map(self._resolve_coin_handle, arguments.coins))
        private = dict(arguments.private)
        # A preview, or a call that waits for its turn, must not keep the price that it first saw.
        for name, price in self.reader.prices.sign_again(method, arguments.standing_prices).items():
            private |= method.types[name].build_private_inputs(name, price, self.reader)
        foreign = dict[str, Coin]()
        for name, (field_index, handle) in arguments.foreign.items():
            peer = self._get_peer(follow_route(self.get_chain_state(), (field_index,)).contract)
            class_names = [coin_class.name for coin_class in peer.description.coins]
            kind = class_names.index(cast(ForeignCoinType, method.types[name]).coin)
            coin = foreign[name] = peer._resolve_coin_handle(replace(handle, kind=kind))  # noqa: SLF001 -- the same class
            fields = peer.description.coins[kind].fields
            state = coin.charms[peer.contract.nft]
            for (field_name, type_), value in zip(fields, state[1:], strict=True):
                private[f"{name}.{field_name}"] = element(type_, value)
        escrows = self._resolve_escrows(arguments.escrows)
        return Asked(method, coins, escrows, private, foreign, arguments.decimals)
