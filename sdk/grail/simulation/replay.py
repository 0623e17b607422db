"""`sim.replay(net)`: sends a simulation's history to a real network, and compares the results.

The network has other wallets, tokens and oracles, so their names stand for them. A hash may cover
any of these: two hashes count as equal if they always appear in each other's places.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import islice
from typing import Any

from grail.client.app_history import history as real_history
from grail.client.maps.views import Event, Record
from grail.connection.connection import Connection
from grail.contract.call import DEPLOY
from grail.contract.escrow import escrows_of
from grail.contract.held import FIELD_CLASSES, SATS, coins_of
from grail.contract.language.list_parameters import ListType
from grail.contract.maps.hashes import Digest, Note
from grail.contract.price import AgreedPrice, Oracle, OracleGroup, Price, SignedPrice
from grail.contract.secret import Secret
from grail.contract.signed.parameter import MessageType
from grail.contract.values import NOBODY
from grail.crypto.poseidon import poseidon
from grail.display import Cell, Renderable, amount, notebook
from grail.display.progress import showing
from grail.errors import (
    ChainFull,
    GrailError,
    InsufficientFunds,
    InvalidInput,
    QuorumNotReached,
    SimulationDiffers,
    Unavailable,
)
from grail.protocol.charms.app import fe
from grail.simulation.compiling import is_edited
from grail.simulation.history import Logged, logged
from grail.simulation.log import Row
from grail.simulation.signers import signers
from grail.simulation.views import Views
from grail.simulation.world import SATS_NUMBER, AppState, World
from grail.wallet.named_values import OwnerName, TokenName

LIMITS: Mapping[str, Any] = {"slippage": 10_000}
"""The simulation has decided what each call gives, so the wallet's own limit must not."""

POORER = (
    "the network's wallets have their own funds, and pay fees: for more sats, replay on "
    "grail.local(funds=..)"
)

_HASH = re.compile("[0-9a-f]{64}")

FURTHEST = 10_000
"""Number of blocks that a replay mines in one call."""


@dataclass(frozen=True, repr=False)
class Replay(Renderable):
    """A replay in which the network agreed with the simulation.

    `receipts` has the network's receipt for each call of an app, with its fee, size and proofs.
    """

    receipts: Sequence[Any]

    def _title(self) -> str:
        return f"replay: the network agrees with the simulation on {len(self.receipts):,} calls"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        count = len(self.receipts)
        fee, size, proving = (
            sum(getattr(each, name) for each in self.receipts) / max(count, 1)
            for name in ("fee", "vsize", "proving_seconds")
        )
        if not count:
            return []
        return [
            ("compared", "payments, results, events, writes to maps, and the pools' states"),
            ("fee of a call", amount(round(fee))),
            ("size of a call", f"{size:,.0f} vB"),
            ("proving a call", f"{1000 * proving:,.0f} ms"),
        ]


def replay(world: World, net: Connection, first: int | None) -> Replay:
    """See `Simulation.replay`."""
    if not isinstance(net, Connection):
        raise InvalidInput(
            f"got {type(net).__name__}, expected a real network",
            hint="write sim.replay(grail.local(automine=True))",
        )
    steps, sender = [*_first(world, first)], _Sender(world, net)
    for step in steps:
        if step[0] == DEPLOY and is_edited(app := world.apps[step[1]].app):
            raise InvalidInput(
                f"{app.outline.name} was edited after the simulation deployed it",
                hint="undo the edit, or simulate again with the class as it is now",
            )
    with showing("replay", len(steps), shown=True) as begin, warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)  # advice on trades that are made already
        for step in steps:
            begin(step[0])
            with notebook.quiet():
                sender.send(step)
    sender.compare_states()
    if len(steps) == len(world.steps):
        sender.compare_holdings()
    return Replay(sender.receipts)


def _first(world: World, calls: int | None) -> Iterator[Row]:
    """Yield the steps up to this many calls of actions."""
    for step in world.steps:
        if calls is not None and step[0] == "use":
            if calls <= 0:
                return
            calls -= 1
        yield step


def _is_outage(error: GrailError) -> bool:
    """Return whether the node or too many operators are silent, so that nobody judged the call."""
    if isinstance(error, QuorumNotReached):
        return error.rule == "QuorumNotReached"  # else it names the rule by which they refuse
    return isinstance(error, Unavailable) and not isinstance(error, ChainFull)


class _Sender:
    """Sends steps to a network. It knows the network's counterpart of each simulated thing."""

    def __init__(self, world: World, net: Connection) -> None:
        self._world, self._net = world, net
        self.receipts: list[Any] = []
        self._tokens: dict[int, Any] = {SATS_NUMBER: SATS}
        self._apps: dict[bytes, Any] = {}
        self._sent: dict[bytes, int] = {}
        self._orders: dict[object, object] = {}
        self._oracles: dict[int, Any] = {}
        self._hashes: dict[object, object] = {}
        self._ahead: list[int] = [0]
        """By how many blocks the network has been ahead of the simulation."""

    def send(self, step: Row) -> None:
        """Send one step of `World.steps`."""
        what, net = step[0], self._net
        if what == "use":
            self._use([self._world.apps[key] for key in step[1:] if isinstance(key, bytes)])
            for key in next((each for each in step if isinstance(each, tuple)), ()):
                self._sent[key] += 1  # an app that the step has called
            return
        if what == DEPLOY:
            self._deploy(self._world.apps[step[1]], *step[2:5])
            return
        self._reach(step[1])
        who, rest = self._owner(step[2]), step[3:]
        if what == "faucet":
            net.faucet(who, rest[0])
        elif what == "issue":
            self._tokens[rest[0]] = self._retried(lambda: who.issue(rest[1], rest[2])).token
        elif what == "payment":
            self._retried(lambda: who.pay(rest[1], self._owner(rest[2])))
        elif what == "transfer":
            self._retried(
                lambda: who.transfer(self._tokens[rest[0]], rest[1], self._owner(rest[2]))
            )
        elif what == "order":
            self._place(who, self._world.apps[rest[0]], *rest[1:4])
        elif what == "take back":
            self._retried(lambda: who.take_back(self._apps[rest[0]], self._order(*rest[:2])))

    def _reach(self, height: int) -> None:
        """Mine up to a height of the simulation. A network that is beyond it stays so far ahead."""
        while (behind := height + self._ahead[-1] - self._net.height) > 0:
            self._net.travel(min(behind, FURTHEST))
        if behind:
            self._ahead.append(self._ahead[-1] - behind)

    def _retried(self, send: Callable[[], Any]) -> Any:
        """Send again after a block, if that is what the call lacks. A simulation needs none."""
        try:
            return send()
        except (ChainFull, InvalidInput):
            if self._world.automine:
                raise
            self._net.mine()
            return send()

    # ---- the network's counterparts

    def _owner(self, number: int) -> Any:
        if key := self._world.directory.apps.get(number):
            return self._apps[key]
        name = self._world.directory.owners.get(number)
        return self._net.wallet(name) if name in self._world.wallets else name or NOBODY

    def _oracle(self, state: AppState, key: int) -> Any:
        """Return an oracle in place of the one with this key, whose secret is not known here."""
        if key not in self._oracles:
            hints = [
                hint for each in state.app.plain.methods.values() for hint in each.types.values()
            ]
            is_group = any(isinstance(h, type) and issubclass(h, AgreedPrice) for h in hints)
            self._oracles[key] = OracleGroup() if is_group else Oracle()
        return self._oracles[key]

    @cached_property
    def _signers(self) -> Mapping[int, tuple[str, type]]:
        return signers(self._world)

    def _message(self, state: AppState, of: MessageType, inputs: Sequence[int]) -> str:
        """Let the signer's wallet on the network sign the same message."""
        *numbers, x, y, _, _, _ = inputs
        fields = zip(of.shape.fields, numbers, strict=True)
        values = {name: self._value(state, type_, n) for (name, type_), n in fields}
        signer = self._net.wallet(self._signers[poseidon([x, y])][0])
        return signer.sign(self._apps[state.app.key], of.shape.name, **values)

    def _order(self, app: bytes, at: object) -> Any:
        positions = self._apps[app].positions
        return next(c for c in positions if getattr(c.handle, "txid", None) == self._orders[at])

    def _value(self, state: AppState, type_: str, number: int) -> Any:
        if type_ == "Owner":
            return self._owner(number)
        if type_ == "PublicKey":
            wallet, app = self._signers.get(number, ("", None))
            return self._net.wallet(wallet).public_key(app) if app else number
        if type_ == "OracleKey":
            return self._oracle(state, number)
        if type_ in ("Hash", "Seal"):
            return number
        return (
            self._tokens[number]
            if type_ == "Token"
            else Views(self._world, state).value(type_, number)
        )

    def _arguments(self, state: AppState, row: Logged) -> dict[str, Any]:
        found = {}
        types = state.app.plain.methods[row.action].types
        for (name, hint), given in zip(types.items(), row.arguments, strict=True):
            if hint in FIELD_CLASSES:
                found[name] = self._value(state, FIELD_CLASSES[hint].__name__, given)
            elif isinstance(hint, ListType):
                found[name] = hint.made(given.rows, lambda t, n: self._value(state, t.__name__, n))
            elif isinstance(hint, MessageType):
                found[name] = self._message(state, hint, given)
            elif escrows_of(hint):
                orders = (
                    [self._order(state.app.key, at) for at in given]
                    if isinstance(given, list)
                    else None
                )
                found[name] = orders or self._order(state.app.key, given)
            elif coins_of(hint):
                found[name] = given
            elif issubclass(hint, Price):
                found[name] = self._price(state, *given)
            else:
                found[name] = self._secret(hint, given)
        return found

    def _price(
        self, state: AppState, values: Sequence[int], at: int, signed_for: tuple[int, int] | None
    ) -> SignedPrice:
        key, token = signed_for or (0, 0)
        app, oracle = self._apps.get(state.app.key), self._oracle(state, key)
        contract, network = (app.contract.fe, app.network) if app else (0, fe(b""))
        scope, at = (token and self._tokens[token].fe, contract, network), at + self._ahead[-1]
        if len(values) == 1:
            price: SignedPrice = oracle.signed(values[0], at, scope)
        else:
            price = oracle.agreed(
                *(o.signed(n, at, scope) for o, n in zip(oracle.oracles, values, strict=False))
            )
        return price

    def _secret(self, hint: type, at: int) -> Secret | Note:
        if (parts := self._world.secrets[at]) is None:
            raise InvalidInput(
                f"the history has a real {hint.__name__}, and such secrets are never pickled",
                hint="replay the simulation in the process that ran it, or use wallet.note(app, n)",
            )
        return Secret(**parts) if issubclass(hint, Secret) else Note(*parts.values())

    # ---- apps

    def _deploy(
        self, state: AppState, name: str | None, fields: Sequence[int], first: Mapping[str, Any]
    ) -> None:
        row, plain = logged(state, 0), state.app.plain
        self._reach(row.height)
        wanted, pool = state.app.outline.method(DEPLOY).parameters, plain.kinds[0]
        given = {
            field: self._value(state, type_.__name__, number)
            for (field, type_), number in zip(pool.classes.items(), fields, strict=True)
            if field in wanted
        }
        for shape in (each.shape for each in plain.maps if each.name in first):
            keys, values = (
                [
                    tuple(
                        self._value(state, c.means, n)
                        for c, n in zip(columns, numbers, strict=True)
                    )
                    for numbers in part
                ]
                for columns, part in (
                    (shape.keys, first[shape.name]),
                    (shape.values, first[shape.name].values()),
                )
            )
            keys, values = (
                [each if len(each) > 1 else each[0] for each in part] for part in (keys, values)
            )
            given[shape.name] = keys if shape.is_set else [*zip(keys, values, strict=True)]
        app, who = plain.rules.app(**given | self._arguments(state, row)), self._owner(row.sender)
        self._apps[state.app.key] = made = self._retried(lambda: who.deploy(app, name=name))
        self._tokens[state.tokens[0]], self._sent[state.app.key] = made.token, 1

    def _place(self, who: Any, state: AppState, at: object, coin: Any, delay: int) -> None:
        left = state.app.outline.escrow
        assert left is not None
        terms = {name: n for (name, _), n in zip(left.fields[1:], coin.fields[1:], strict=True)}
        holding = {self._tokens[t]: n for t, n in zip(state.tokens, coin.holds, strict=True) if n}
        app = self._apps[state.app.key]
        self._orders[at] = self._retried(lambda: who.place(app, holding, delay=delay, **terms)).txid

    def _use(self, states: Sequence[AppState]) -> None:
        rows = [logged(state, self._sent[state.app.key]) for state in states]
        self._reach(rows[0].height)
        who = self._owner(rows[0].sender)
        what = f"call {len(self.receipts) + 1:,}, " + " and ".join(
            f"{self._world.app_name(s.app)} {r.action}" for s, r in zip(states, rows, strict=True)
        )

        def send() -> Any:
            calls = [
                self._apps[state.app.key].action(row.action)(**self._arguments(state, row))
                for state, row in zip(states, rows, strict=True)
            ]
            if len(calls) == 1:
                return who.use(calls[0], **LIMITS)
            with who.together(**LIMITS) as together:
                for call in calls:
                    together.use(call)
            return together.receipt

        try:
            receipt = self._retried(send)
        except GrailError as exc:
            if _is_outage(exc):
                exc.add_note(f"the replay has stopped at {what}")
                raise
            said = f"{what}: the simulation accepts it, and the network does not: {exc}"
            hint = POORER if isinstance(exc, InsufficientFunds) else exc.hint or self._hint()
            raise SimulationDiffers(said, hint=hint) from exc
        self.receipts.append(receipt)
        for state, row, real in zip(
            states, rows, getattr(receipt, "steps", [receipt]), strict=True
        ):
            self._sent[state.app.key] += 1
            self._compare(
                what, "the result", Views(self._world, state).answer(row.answer), real.returned
            )

    def compare_states(self) -> None:
        """Compare each action that was sent with the app's history on the network."""
        for key, app in self._apps.items():
            state = self._world.apps[key]
            views = Views(self._world, state)
            history = app.portal.call(real_history, app.inner)
            for at, real in enumerate(islice(history, self._sent[key])):
                row = logged(state, at)
                what, pool = (
                    f"{views.name} {row.action}, row {at:,} of its history",
                    views.coin(row.pool),
                )
                self._compare(
                    what,
                    "what the sender gets",
                    self._units(row.gets, row.tokens),
                    self._real_units(real.gets, row.tokens),
                )
                self._compare(
                    what,
                    "what the pool holds",
                    self._units(row.pool.holds, state.tokens),
                    self._real_units(real.state.holds, state.tokens),
                )
                for name, value in pool.fields.items():
                    self._compare(what, name, value, real.state.fields[name])
                self._compare(what, "the events", views.events(row.events), real.events)
                self._compare_writes(what, views.wrote(row.writes), real.wrote)

    def compare_holdings(self) -> None:
        """Compare the wallets' tokens and the apps' guarded coins, after the whole history."""
        world, what = self._world, "after the last call"
        for name, owner in world.wallets.items():
            ours, real = world.balances.get(owner, {}), self._net.wallet(name).balance()
            for number, token in self._tokens.items():
                if number != SATS_NUMBER:
                    units = {world.shown(number): ours.get(number, 0)}
                    theirs = {world.shown(number): real.units(token)}
                    self._compare(what, f"what {name} holds", units, theirs)
        for key, app in self._apps.items():
            state = world.apps[key]
            views = Views(world, state)
            waiting = {world.shown(token): sum(units) for token, units in state.waiting.items()}
            if waiting:
                shown = {
                    t: self._net.labels.show(self._tokens[t]) if t else "sats"
                    for t in state.waiting
                }
                theirs = {world.shown(t): app.waiting.get(name, 0) for t, name in shown.items()}
                self._compare(what, f"what waits for {views.name}", waiting, theirs)
            there = {(coin.what, coin.fields.get("serial")): coin for coin in app.positions}
            for each in state.coins.values():
                coin = views.coin(each.coin)
                part = f"{coin.what} {coin.serial} of {views.name}"
                self._compare(what, f"that {part} exists", True, (coin.what, coin.serial) in there)
                other = there[coin.what, coin.serial]
                holds, tokens = views.held(each.coin)
                held = self._units(holds, tokens), self._real_units(other.holds, tokens)
                self._compare(what, f"what {part} holds", *held)
                for name, value in coin.fields.items():
                    self._compare(what, f"{name} of {part}", value, other.fields[name])

    def _compare_writes(self, what: str, ours: Mapping[str, Any], real: Mapping[str, Any]) -> None:
        """Compare the writes to each map in their order. Hashes in keys may differ."""
        for name in {entry.partition("[")[0] for entry in (*ours, *real)}:
            written = (
                [
                    (_HASH.sub("..", entry), n)
                    for entry, n in side.items()
                    if entry.startswith(f"{name}[")
                ]
                for side in (ours, real)
            )
            self._compare(what, f"what it writes to {name}", *written)

    def _units(self, holds: Sequence[int], tokens: Sequence[int]) -> dict[str, int]:
        return {self._world.shown(t): n for t, n in zip(tokens, holds, strict=True) if n}

    def _real_units(self, units: Mapping[Any, int], tokens: Sequence[int]) -> dict[str, int]:
        names = [self._net.labels.show(self._tokens[token]) for token in tokens[:-1]]
        return self._units([units.get(name, 0) for name in (*names, "sats")], tokens)

    def _compare(self, what: str, part: str, simulated: Any, real: Any) -> None:
        if not self._is_same(simulated, real):
            said = f"{what}: {part} is {real} on the network, and {simulated} in the simulation"
            raise SimulationDiffers(said, hint=self._hint())

    def _is_same(self, ours: Any, real: Any) -> bool:
        if isinstance(ours, Event):
            ours, real = (ours.name, *ours.values.values()), (real.name, *real.values.values())
        if isinstance(ours, list | tuple | Record):
            return len(ours) == len(real) and all(map(self._is_same, ours, real))
        if isinstance(ours, TokenName):
            return bool(real == self._tokens[ours.token.fe])
        if isinstance(ours, OwnerName):
            return bool(real == self._owner(ours.number))
        if isinstance(ours, Digest) or (isinstance(ours, str) and len(ours) == 64):
            return bool(self._hashes.setdefault(ours, real) == real)
        if type(ours) is int and type(real) is int and ours:
            return real - ours in self._ahead  # it may be a height
        return bool(ours == real)

    def _hint(self) -> str:
        if self._ahead[-1]:
            return (
                f"the network was {self._ahead[-1]:,} blocks ahead, which changes "
                "what depends on time: replay on a new grail.local(), with the same automine="
            )
        return "sim.check() finds Python that a circuit cannot do; docs/networks.md has the rest"
