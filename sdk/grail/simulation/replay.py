"""`sim.replay(net)`: sends a simulation's history to a real network, and compares the results.

The network has other wallets, tokens and oracles, and may be some blocks ahead. So a hash or a
height may differ there. To know which ones may, the history also goes to a *twin*: a new simulation
with other wallets and tokens, at the network's heights.
"""

from __future__ import annotations

import re
import warnings
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import redirect_stdout
from dataclasses import dataclass
from functools import cached_property
from io import StringIO
from itertools import islice
from typing import Any, NamedTuple, NoReturn

from grail.client.app_history import history as real_history
from grail.client.maps.views import Event, Show, entry_name, shown_value
from grail.connection.connection import Connection
from grail.contract.abi.defined import Compound
from grail.contract.abi.scalars import APP, HASH, ORACLE_KEY, OWNER, PUBLIC_KEY, TOKEN, scalar
from grail.contract.call import DEPLOY
from grail.contract.declarations.list_parameters import ListType
from grail.contract.declarations.stored_names import stored_name
from grail.contract.escrow import escrows_of
from grail.contract.held import FIELD_CLASSES, SATS, coins_of
from grail.contract.maps.hashes import HASHED, Digest, Note
from grail.contract.maps.journal import ID_BITS, Column
from grail.contract.own_tokens.fields import own_tokens_in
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
from grail.payments.hints import RECOVERY
from grail.protocol.charms import spell
from grail.protocol.charms.app import fe, identity_of, script_fe
from grail.simulation.compiling import is_edited, is_replaced, refusal
from grail.simulation.history import Logged, LoggedRows, logged
from grail.simulation.log import Row
from grail.simulation.other_apps import blocks_before
from grail.simulation.signers import signers
from grail.simulation.views import Views
from grail.simulation.world import SATS_NUMBER, ZKBTC, AppState, Deployed, World
from grail.types import MAX_MONEY
from grail.wallet.named_values import OwnerName, TokenName

LIMITS: Mapping[str, Any] = {"slippage": 10_000}
"""The simulation has decided what each call gives, so the wallet's own limit must not."""

POORER = (
    "the network's wallets have their own funds, and pay fees: for more sats, replay on "
    "grail.local(funds=..)"
)

PICKLED = (
    "a pickle leaves out what a hash covers, since that may be secret. If an argument hashes a "
    "wallet or a token, replay in the process that ran the simulation"
)

_HASH = re.compile("([0-9a-f]{64})")

FURTHEST = 10_000
"""Number of blocks that a replay mines in one call."""


@dataclass(frozen=True, repr=False)
class Replay(Renderable):
    """A replay in which the network agreed with the simulation.

    `receipts` has the network's receipt for each call of an app, with its fee, size and proofs.
    """

    receipts: Sequence[Any]
    left_out: Sequence[str] = ()
    """The apps that were replaced, and whose classes could not be deployed any more."""

    def _title(self) -> str:
        return f"replay: the network agrees with the simulation on {len(self.receipts):,} calls"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        count = len(self.receipts)
        fee, size, proving = (
            sum(getattr(each, name) for each in self.receipts) / max(count, 1)
            for name in ("fee", "vsize", "proving_seconds")
        )
        rows = [("left out", f"{', '.join(self.left_out)}: replaced")] * bool(self.left_out)
        if not count:
            return rows
        return [
            *rows,
            ("compared", "payments, results, events, writes to maps, and the pools' states"),
            ("fee of a call", amount(round(fee))),
            ("size of a call", f"{size:,.0f} vB"),
            ("proving a call", f"{1000 * proving:,.0f} ms"),
        ]


def replay(
    world: World, net: Connection, first: int | None, simulate: Callable[..., Any]
) -> Replay:
    """See `Simulation.replay`."""
    if not isinstance(net, Connection):
        raise InvalidInput(
            f"got {type(net).__name__}, expected a real network",
            hint="write sim.replay(grail.local(automine=True))",
        )
    steps = [*_first(world, first)]
    deployed = [world.apps[step[1]].app for step in steps if step[0] == DEPLOY]
    left_out = {app.key for app in deployed if _is_left_out(world, app)}
    sender, is_whole = _Sender(world, net, left_out), len(steps) == len(world.steps)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)  # advice on trades that are made already
        with showing("replay", len(steps), shown=True) as begin:
            sender.run(steps, begin, is_whole=is_whole)
        twins = [_Twin(world, left_out, None, simulate)]
        if any(ahead for _, ahead in sender.heights):
            twins.append(_Twin(world, left_out, sender.heights, simulate))
        with redirect_stdout(StringIO()):  # an app's prints
            for twin in twins:
                twin.run(steps, lambda _: None, is_whole=is_whole)
    sender.compare_with(twins[0], twins[-1])
    return Replay(sender.receipts, [world.app_name(a) for a in deployed if a.key in left_out])


def _is_left_out(world: World, app: Deployed) -> bool:
    """Whether an app was replaced and cannot be deployed. Raises for another edited class."""
    if is_replaced(world, app):
        return is_edited(app) or refusal(world, app) is not None
    if is_edited(app):
        raise InvalidInput(
            f"{app.outline.name} was edited after the simulation deployed it",
            hint="undo the edit, or simulate again with the class as it is now",
        )
    return False


def _pairs(ours: Any, real: Any) -> Iterator[tuple[Any, Any]]:
    """Yield the single values of two results. Lists of different lengths are one pair."""
    if isinstance(ours, Event) and isinstance(real, Event):
        ours, real = (ours.name, *ours.values.values()), (real.name, *real.values.values())
    if isinstance(ours, list | tuple) and isinstance(real, list | tuple) and len(ours) == len(real):
        for pair in zip(ours, real, strict=True):
            yield from _pairs(*pair)
    else:
        yield ours, real


def _is_hash(value: Any) -> bool:
    return isinstance(value, Digest) or (type(value) is str and bool(_HASH.fullmatch(value)))


class _Compared(NamedTuple):
    """A part of a result, in the simulation and on the network."""

    what: str
    part: str
    ours: Any
    real: Any


class _Counterparts(dict[Any, Any]):
    """The network's apps or tokens. A missing one is that of an app that the replay leaves out."""

    def __missing__(self, _key: object) -> NoReturn:
        raise InvalidInput(
            "the history goes on to use an app that was replaced, and that cannot be deployed",
            hint="sim.check() names it. Simulate again with the new class alone",
        )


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

    def __init__(self, world: World, net: Any, left_out: Collection[bytes]) -> None:
        self._world, self._net, self._left_out = world, net, left_out
        self.receipts: list[Any] = []
        self.heights: list[tuple[int, int]] = []
        """For each step, the network's height, and by how many blocks it was ahead."""
        self.compared: list[_Compared] = []
        self.paid: list[tuple[str, dict[str, list[int]]]] = []
        """Each call, and the amounts that it has paid to others."""
        self._tokens = _Counterparts({SATS_NUMBER: SATS, ZKBTC.fe: net.zkbtc})
        self._apps = _Counterparts()
        self._sent = Counter[bytes]()
        self._coins: dict[object, Any] = {}
        """The network's deposits, and the txids of its orders."""
        self._unsure = set[int]()
        """The tokens that an app has moved which is left out."""
        self._names: dict[str, str] = {}
        """The simulation's name of each of the network's wallets, by its name there."""
        self._oracles: dict[int, Any] = {}
        self._hashes: dict[tuple[bool, str], str] = {}
        self._has_unknown_hash = False
        self._ahead: list[int] = [0]
        """By how many blocks the network has been ahead of the simulation."""

    def run(self, steps: Sequence[Row], begin: Callable[[str], object], *, is_whole: bool) -> None:
        """Send steps of `World.steps`, and compare the results. Raises `SimulationDiffers`."""
        for step in steps:
            begin(step[0])
            with notebook.quiet():
                if not self._leaves_out(step):
                    self._send(step)
        self._compare_states()
        if is_whole:
            self._compare_holdings()

    def _leaves_out(self, step: Row) -> bool:
        """Whether a step concerns only apps that are left out."""
        called = [key for part in step if step[0] == "use" and type(part) is tuple for key in part]
        keys = [*(part for part in step if type(part) is bytes), *called]
        if not keys or any(key not in self._left_out for key in keys):
            return False
        for state in map(self._world.apps.__getitem__, keys):
            if not self._sent[state.app.key]:
                self._sent[state.app.key] = 1
                rows = (logged(state, at) for at in range(state.actions))
                self._unsure.update(token for row in rows for token in row.tokens)
        return True

    def _send(self, step: Row) -> None:
        what, net = step[0], self._net
        if what == "use":
            called = next((each for each in step if isinstance(each, tuple)), ())
            self._use([self._world.apps[key] for key in step[1:] if isinstance(key, bytes)], called)
            return
        if what == DEPLOY:
            self._deploy(self._world.apps[step[1]], *step[2:5])
            return
        self._reach(step[1])
        who, rest = self._owner(step[2]), step[3:]
        if what == "wallet":
            self._names[who.name] = self._world.directory.owners[step[2]]
        elif what == "faucet":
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
        elif what == "deposit":
            terms = {"max_fee": rest[2], "delay": rest[3]}
            self._coins[rest[0]] = self._retried(lambda: who.deposit(rest[1], **terms))
        elif what == "peg-in":
            self._retried(lambda: who.peg_in(self._coins[rest[0]], fee_rate=rest[1]))
        elif what == RECOVERY:
            fees = {"fee_rate": rest[1], "fee_limit": rest[2]}
            self._retried(lambda: who.recover(self._coins[rest[0]], **fees))
        elif what == "peg-out":
            fees = {"fee_rate": rest[2], "fee_limit": rest[3]}
            self._retried(lambda: who.peg_out(rest[0], self._owner(rest[1]), **fees))

    def _reach(self, height: int) -> None:
        """Mine up to a height of the simulation. A network that is beyond it stays so far ahead."""
        while (behind := height + self._ahead[-1] - self._net.height) > 0:
            self._net.travel(min(behind, FURTHEST))
        if behind:
            self._ahead.append(self._ahead[-1] - behind)
        self.heights.append((height + self._ahead[-1], self._ahead[-1]))

    def _retried(self, send: Callable[[], Any]) -> Any:
        """Send again after a block, if that is what the call lacks. A simulation needs none."""
        try:
            return send()
        except (ChainFull, InvalidInput):
            if self._world.automine:
                raise
            self.heights[-1] = self._net.mine(), self._ahead[-1]
            return send()

    # ---- the network's counterparts

    def _owner(self, number: int) -> Any:
        if key := self._world.directory.apps.get(number):
            return self._apps[key]
        name = self._world.directory.owners.get(number)
        return self._wallet(name) if name in self._world.wallets else name or NOBODY

    def _wallet(self, name: str) -> Any:
        return self._net.wallet(name)

    def _number(self, owner: int) -> int:
        """Return the number of an owner's counterpart."""
        found = self._owner(owner)
        if owner in self._world.directory.apps:
            return script_fe(getattr(found, "inner", found).guarded_script)
        return script_fe(found.script) if hasattr(found, "script") else owner

    def _labels(self) -> Any:
        return self._net.labels

    def _history(self, app: Any) -> Iterable[Any]:
        found: Iterable[Any] = app.portal.call(real_history, app.inner)
        return found

    def _show(self, app: Any) -> Show:
        """Return the function with which the network shows a part of a map's key."""
        show: Show = app.inner.views(app.inner.now()).part
        return show

    def _placed(self, _app: Any, receipt: Any) -> object:
        return receipt.txid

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
        signer = self._wallet(self._signers[poseidon([x, y])][0])
        signed: str = signer.sign(self._apps[state.app.key], of.shape.name, **values)
        return signed

    def _order(self, app: bytes, at: object) -> Any:
        positions = self._apps[app].positions
        return next(c for c in positions if getattr(c.handle, "txid", None) == self._coins[at])

    def _value(self, state: AppState, name: str, number: int) -> Any:
        type_ = scalar(name)
        if isinstance(type_, Compound):
            return type_.shown(number, lambda part, n: self._value(state, part.name, n))
        if type_ is OWNER:
            return self._owner(number)
        if type_ is PUBLIC_KEY:
            wallet, app = self._signers.get(number, ("", None))
            return self._wallet(wallet).public_key(app) if app else number
        if type_ is ORACLE_KEY:
            return self._oracle(state, number)
        if type_ is APP:
            return self._tokens[number] if number else NOBODY
        if type_ is HASH and number in self._world.directory.preimages:
            number = self._hashed(number)
        elif type_ is HASH and number and self._world.directory.has_lost_preimages:
            self._has_unknown_hash = True
        return self._tokens[number] if type_ is TOKEN else type_.to_python(number)

    def _hashed(self, number: int) -> int:
        """Return the counterpart of a hash, or of a number that a hash covers."""
        directory = self._world.directory
        if parts := directory.preimages.get(number):
            return poseidon([HASHED, *map(self._hashed, parts)]) % (1 << ID_BITS)
        if number in directory.tokens and number in self._tokens:
            return int(self._tokens[number].fe)
        is_owner = number in directory.owners or directory.apps.get(number) in self._apps
        return self._number(number) if is_owner else number

    def _arguments(self, state: AppState, row: Logged) -> dict[str, Any]:
        found = {}
        types = state.app.plain.methods[row.action].types
        for (name, hint), given in zip(types.items(), row.arguments, strict=True):
            if hint in FIELD_CLASSES:
                found[name] = self._value(state, stored_name(FIELD_CLASSES[hint]), given)
            elif isinstance(hint, ListType):
                found[name] = hint.made(
                    given.rows, lambda t, n: self._value(state, stored_name(t), n)
                )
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
        self, state: AppState, values: Sequence[int], at: int, signed_for: Sequence[int] | None
    ) -> SignedPrice:
        key, token, *callee = signed_for or (0, 0)
        if callee:
            state = self._world.apps[self._world.directory.tokens[callee[0]].contract.identity]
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
        self._reach(row.height - blocks_before(state.app.outline, self._world))
        wanted, pool = state.app.outline.method(DEPLOY).parameters, plain.kinds[0]
        given = {
            field: self._value(state, stored_name(type_), number)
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
        for field in own_tokens_in(state.app.outline.apps):
            shown, (several, _, at) = made.state.fields, field.rpartition("_")
            token = shown[field] if field in shown else shown[several][int(at)]
            self._tokens[fields[pool.names.index(field)]] = token.token

    def _place(self, who: Any, state: AppState, at: object, coin: Any, delay: int) -> None:
        left = state.app.outline.escrow
        assert left is not None
        terms = {name: n for (name, _), n in zip(left.fields[1:], coin.fields[1:], strict=True)}
        holding = {self._tokens[t]: n for t, n in zip(state.tokens, coin.holds, strict=True) if n}
        app = self._apps[state.app.key]
        receipt = self._retried(lambda: who.place(app, holding, delay=delay, **terms))
        self._coins[at] = self._placed(app, receipt)

    def _children(self, receipt: Any) -> list[Any]:
        """Return the apps that a transaction has deployed."""
        net = self._net
        tx = net.portal.call(net.session.known, receipt.txid)
        acted, identity = spell.parse(tx), identity_of(tx.inputs[0].outpoint)
        return [
            net.app(c.token) for c in (acted.contracts if acted else ()) if c.identity == identity
        ]

    def _count(self, called: Sequence[bytes], receipt: Any) -> None:
        """Count the action of each callee, and find the counterpart of each child."""
        unseen = (self._world.apps[key] for key in called if not self._sent[key])
        # The minter of an own token has come with its app.
        if new := [state for state in unseen if state.tokens[0] not in self._tokens]:
            made = {self._class_of(each): each for each in self._children(receipt)}
            for state in new:
                self._apps[state.app.key] = child = made[state.app.outline.name]
                self._tokens[state.tokens[0]] = child.token
        self._sent.update(called)

    def _class_of(self, app: Any) -> str:
        return str(app.inner.description.name)

    def _use(self, states: Sequence[AppState], called: Sequence[bytes]) -> None:
        apps = [self._apps[state.app.key] for state in states]
        rows = [logged(state, self._sent[state.app.key]) for state in states]
        self._reach(rows[0].height)
        who = self._owner(rows[0].sender)
        what = f"call {len(self.receipts) + 1:,}, " + " and ".join(
            f"{self._world.app_name(s.app)} {r.action}" for s, r in zip(states, rows, strict=True)
        )

        def send() -> Any:
            calls = [
                app.action(row.action)(**self._arguments(state, row))
                for app, state, row in zip(apps, states, rows, strict=True)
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
        self._count(called, receipt)
        for state, row, real in zip(
            states, rows, getattr(receipt, "steps", [receipt]), strict=True
        ):
            self._sent[state.app.key] += 1
            self.paid.append((what, self._by_owner(real.paid)))
            self._compare(
                what, "the result", Views(self._world, state).answer(row.answer), real.returned
            )

    def _by_owner(self, paid: Mapping[Any, Mapping[str, int]]) -> dict[str, list[int]]:
        """Return the amounts that each wallet gets, by its name in the simulation; and the rest."""
        found = defaultdict[str, list[int]](list)
        for who, gets in paid.items():
            found[self._names.get(who, "others")] += gets.values()
        return {who: sorted(amounts) for who, amounts in found.items() if amounts}

    def _compare_states(self) -> None:
        """Compare each action that was sent with the app's history on the network."""
        for key, app in self._apps.items():
            state = self._world.apps[key]
            views = Views(self._world, state)
            history, count = [*islice(self._history(app), self._sent[key])], self._sent[key]
            self._compare(views.name, "its history", f"{count:,} rows", f"{len(history):,} rows")
            shown = self._key_parts(views, self._show(app))
            for at, real in enumerate(history):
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
                holds, tokens = views.held(row.pool)
                both = self._units(holds, tokens), self._real_units(real.state.holds, tokens)
                self._compare(what, "what the pool holds", *both)
                for name, value in pool.fields.items():
                    self._compare(what, name, value, real.state.fields[name])
                self._compare(what, "the events", views.events(row.events), real.events)
                for of, writes in zip(state.app.plain.maps, row.writes, strict=True):
                    ours = {
                        entry_name(of.shape, k, shown): shown_value(of.shape, n, views.part)
                        for k, n in writes.items()
                    }
                    self._compare_writes(what, of.name, ours, real.wrote)

    def _compare_holdings(self) -> None:
        """Compare the wallets' tokens and the apps' coins, after the whole history."""
        world, what = self._world, "after the last call"
        for name, owner in world.wallets.items():
            ours, real = world.balances.get(owner, {}), self._wallet(name).balance()
            for number, token in self._tokens.items():
                if number != SATS_NUMBER and number not in self._unsure:
                    units = {world.shown(number): ours.get(number, 0)}
                    held = {world.shown(number): real.units(token)}
                    self._compare(what, f"what {name} holds", units, held)
        for key, app in self._apps.items():
            state = world.apps[key]
            views = Views(world, state)
            waiting = sorted(filter(None, map(sum, state.waiting.values())))
            if "waiting" not in state.app.outline.methods:
                theirs = str(sorted(filter(None, app.waiting.values())))
                self._compare(what, f"what waits for {views.name}", str(waiting), theirs)
            positions = app.positions
            counts = (f"{n:,}" for n in (len(state.coins) + len(state.orders), len(positions)))
            self._compare(what, f"the number of positions of {views.name}", *counts)
            there = {(coin.what, coin.fields.get("serial")): coin for coin in positions}
            for each in state.coins.values():
                coin = views.coin(each.coin)
                part = f"{coin.what} {coin.serial} of {views.name}"
                self._compare(what, f"that {part} exists", True, (coin.what, coin.serial) in there)
                other = there[coin.what, coin.serial]
                holds, tokens = views.held(each.coin)
                both = self._units(holds, tokens), self._real_units(other.holds, tokens)
                self._compare(what, f"what {part} holds", *both)
                for name, value in coin.fields.items():
                    self._compare(what, f"{name} of {part}", value, other.fields[name])

    def _key_parts(self, views: Views, theirs: Show) -> Show:
        """Return a function that shows a part of a simulated key as the network would."""

        def show(column: Column, number: int) -> Any:
            ours = views.part(column, number)
            if isinstance(ours, OwnerName):
                return theirs(column, self._number(number))
            return theirs(column, self._tokens[number].fe) if isinstance(ours, TokenName) else ours

        return show

    def _compare_writes(
        self, what: str, name: str, ours: Mapping[str, Any], real: Mapping[str, Any]
    ) -> None:
        """Compare the writes to a map in their order. The hashes in a key count as hashes."""
        written = (
            [(*_HASH.split(entry), n) for entry, n in side.items() if entry.startswith(f"{name}[")]
            for side in (ours, real)
        )
        self._compare(what, f"what it writes to {name}", *written)

    def _units(self, holds: Sequence[int], tokens: Sequence[int]) -> dict[str, int]:
        return {self._world.shown(t): n for t, n in zip(tokens, holds, strict=True) if n}

    def _real_units(self, units: Mapping[Any, int], tokens: Sequence[int]) -> dict[str, int]:
        names = [self._labels().show(self._tokens[token]) for token in tokens[:-1]]
        return self._units([units.get(name, 0) for name in (*names, "sats")], tokens)

    def _compare(self, what: str, part: str, ours: Any, real: Any) -> None:
        """Raise for a difference that no height or hash explains. `compare_with` does the rest."""
        self.compared.append(found := _Compared(what, part, ours, real))
        if not all(self._may_be_same(*pair) for pair in _pairs(ours, real)):
            self._differs(found)

    def _differs(self, found: _Compared) -> NoReturn:
        what, part, ours, real = found
        said = f"{what}: {part} is {real} on the network, and {ours} in the simulation"
        raise SimulationDiffers(said, hint=self._hint())

    def _may_be_same(self, ours: Any, real: Any) -> bool:
        if isinstance(ours, TokenName):
            return bool(real == self._tokens[ours.token.fe])
        if isinstance(ours, OwnerName):
            return bool(real == self._owner(ours.number))
        if _is_hash(ours):  # two hashes always stand in each other's places
            a, b, known = f"{ours}", f"{real}", self._hashes
            return (known.setdefault((True, a), b), known.setdefault((False, b), a)) == (b, a)
        if type(ours) is int and type(real) is int:
            return real - ours in self._ahead
        return bool(ours == real)

    def compare_with(self, twin: _Twin, moved: _Twin) -> None:
        """Raise for a difference that other heights, wallets and tokens do not cause in a twin.

        `twin` has run at the simulation's heights, and `moved` at the network's.
        """
        for (what, real), (_, ours) in zip(self.paid, moved.paid, strict=True):
            if real != ours:
                self._differs(_Compared(what, "what others get", ours, real))
        # zkBTC has one id in all simulations, so a twin does not show that a hash covers it
        has_zkbtc = bool(self._world.deposits)
        has_zkbtc |= any(ZKBTC.fe in state.tokens for state in self._world.apps.values())
        for found, *twins in zip(self.compared, twin.compared, moved.compared, strict=False):
            sides = (_pairs(found.ours, each.real) for each in (found, *twins))
            for (ours, real), (_, before), (_, after) in zip(*sides, strict=False):
                if all(type(each) is int for each in (ours, real, before, after)):
                    is_wrong = real - ours != after - before
                else:
                    is_wrong = _is_hash(ours) and not has_zkbtc and real != ours == after
                if is_wrong:
                    self._differs(found)

    def _hint(self) -> str:
        if self._has_unknown_hash:
            return PICKLED
        if self._ahead[-1]:
            return (
                f"the network was {self._ahead[-1]:,} blocks ahead, which changes "
                "what depends on time: replay on a new grail.local(), with the same automine="
            )
        return "sim.check() finds Python that a circuit cannot do; docs/simulation.md has the rest"


class _Twin(_Sender):
    """Sends the steps to a new simulation: at their own heights, or else at those of a network."""

    def __init__(
        self,
        world: World,
        left_out: Collection[bytes],
        heights: Iterable[tuple[int, int]] | None,
        simulate: Callable[..., Any],
    ) -> None:
        super().__init__(world, simulate(automine=world.automine, funds=MAX_MONEY), left_out)
        self._planned = iter(heights or ())

    def _reach(self, height: int) -> None:
        self._net.world.height, ahead = next(self._planned, (height, 0))
        self._ahead = [ahead]

    def _retried(self, send: Callable[[], Any]) -> Any:
        return send()

    def _wallet(self, name: str) -> Any:
        return self._net.wallet(f"twin-{self._world.wallets[name] % 10**12}")

    def _labels(self) -> Any:
        return self._net.world.labels

    def _state(self, app: Any) -> tuple[World, AppState]:
        return self._net.world, self._net.world.apps[app.contract.identity]

    def _children(self, receipt: Any) -> list[Any]:
        plans = (each for step in getattr(receipt, "steps", [receipt]) for each in step.plan.called)
        return [
            self._net.app(each.state.app.contract.token) for each in plans if each.name == DEPLOY
        ]

    def _class_of(self, app: Any) -> str:
        return self._state(app)[1].app.outline.name

    def _history(self, app: Any) -> Iterable[Any]:
        rows = LoggedRows(*self._state(app))
        return map(rows.__getitem__, range(len(rows)))

    def _show(self, app: Any) -> Show:
        return Views(*self._state(app)).part

    def _placed(self, app: Any, _receipt: Any) -> object:
        return next(reversed(self._state(app)[1].orders)).txid

    def _compare(self, what: str, part: str, ours: Any, real: Any) -> None:
        self.compared.append(_Compared(what, part, ours, real))
