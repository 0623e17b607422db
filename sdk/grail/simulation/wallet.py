"""A wallet in a simulation. It has no key, and pays no fees."""

from __future__ import annotations

import secrets
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import wraps
from hashlib import sha256
from typing import Any, TypeVar

from grail.bitcoin.script import dust_limit
from grail.calls.shared_help import inherit_help_from
from grail.calls.sync_calls import check_arguments
from grail.calls.tracebacks import shorten_traceback
from grail.client.app_coins import CoinView
from grail.client.app_escrows import read_escrow_fields
from grail.client.apps import messages
from grail.client.holdings import Holdings
from grail.client.maps.first_entries import read_lists, read_maps, report_entries
from grail.client.name_clashes import warn_of_hidden_event_values, warn_of_hidden_names
from grail.client.together.block import read_total_limits
from grail.client.trade_limits import CAUSE_OTHERS_FASTER
from grail.connection.blocking_wallet import Wallet
from grail.contract.call import DEPLOY
from grail.contract.guarded import PooledApp
from grail.contract.held import CARRIER, Sats
from grail.contract.interfaces.constructors import first_values
from grail.contract.maps.journal import ID_BITS
from grail.contract.own_tokens.fields import own_tokens_in, token_names
from grail.contract.plain.coins import ESCROW, Coin, mark_of
from grail.contract.plain.maps import Stored
from grail.display import Cell, amount
from grail.display.user_input import as_given, payment, whole
from grail.draft.escrow import DEFAULT_RECOVERY_DELAY, check_delay
from grail.errors import InvalidInput
from grail.keeper.keeper import Keeper
from grail.payments.operation import parse_idempotency_key
from grail.payments.receipt import Receipt, Receipts
from grail.protocol.charms.app import App, script_fe
from grail.simulation import old_handles
from grail.simulation.apps import (
    Running,
    SimulatedAction,
    SimulatedApp,
    SimulatedCall,
    call_of,
    deployed_of,
)
from grail.simulation.arguments import Parameters, SimulatedReader
from grail.simulation.call_warnings import warn_of_leaks, warn_of_order, warn_of_size
from grail.simulation.changes import Effect, Flow, balances_after, commit
from grail.simulation.compiling import warn_if_undeployable, with_all_mistakes
from grail.simulation.keeping.backend import InSimulation
from grail.simulation.lacking import lacks, missing
from grail.simulation.log import Row
from grail.simulation.once import call_identity, earlier_deploy, paid_once
from grail.simulation.options import OF_DEPLOY, OF_USE, WITHOUT_EFFECT, ignore, split
from grail.simulation.other_apps import blocks_before, check_apps
from grail.simulation.payees import check_collected
from grail.simulation.plans import Plan, effects_of, step_of
from grail.simulation.receipts import (
    SimulatedIssue,
    SimulatedPayment,
    SimulatedPreview,
    SimulatedReceipt,
    quoted,
)
from grail.simulation.shipped.pools import PoolCalls
from grail.simulation.shipped.zkbtc import ZkbtcCalls
from grail.simulation.signers import secret_of
from grail.simulation.world import (
    ADDRESS,
    SATS_NUMBER,
    AppState,
    Deployed,
    Order,
    ToyNote,
    World,
    new_contract,
    script_of,
)
from grail.types import OutPoint, Txid
from grail.wallet.coins import Balance

W = TypeVar("W", bound=Wallet)

ANOTHERS_PREVIEW = "the preview was made for another wallet"

WALLET_DUST = dust_limit(b"\x51\x20" + bytes(32))
"""The smallest payment to a real wallet, which has a Taproot address."""


class SimulatedHoldings(Holdings):
    """What a simulated wallet holds. No sats are tied to its tokens."""

    def held(self) -> dict[str, int]:
        """Sats, and the units of each token by its name."""
        return {name: n for name, n in super().held().items() if name != "sats under charms"}


def _like_a_wallet(cls: type[W]) -> type[W]:
    """Give each call the errors of `Wallet` for wrong arguments. The others say what they need."""

    def checked(method: Any, example: str) -> Any:
        @wraps(method)
        def call(*args: object, **kwargs: object) -> Any:
            try:
                return method(*args, **kwargs)
            except TypeError:
                check_arguments(method, example, *args, **kwargs)
                raise
            except InvalidInput as error:
                shorten_traceback(error)
                raise

        return call

    for name, real in vars(Wallet).items():
        if name.startswith("_") or name == "use":  # which is too frequent for another frame
            continue
        if (own := getattr(cls, name)) is real:
            setattr(cls, name, property(lambda _, name=name: lacks(f"wallet.{name}")))  # type: ignore[misc]
        elif hasattr(real, "example") or name == "deploy":
            setattr(cls, name, checked(own, getattr(real, "example", "")))
    return cls


@inherit_help_from(Wallet, "In a simulation")
@_like_a_wallet
class SimulatedWallet(PoolCalls, ZkbtcCalls, Wallet):
    """A `grail.Wallet` in a simulation."""

    name = address = ""
    script = b""

    def __init__(self, simulation: Running, name: str) -> None:
        self.simulation, self.name, self.address = simulation, name, ADDRESS + name
        self.script = script_of(name)
        self.number = script_fe(self.script)

    @property
    def network_id(self) -> bytes:  # type: ignore[override]
        """The id of the wallet's simulation. Its copies have the same id."""
        return self._world.directory.network_id

    @property
    def _world(self) -> World:
        world: World = self.simulation.world
        return world

    def __getattr__(self, name: str) -> Any:
        missing(self, name, Wallet, "wallet")

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, SimulatedWallet):
            return NotImplemented
        return (self.simulation, self.name) == (other.simulation, other.name)

    def __hash__(self) -> int:
        return hash(self.number)

    def __reduce__(self) -> Any:
        return SimulatedWallet, (self.simulation, self.name)

    def __deepcopy__(self, memo: Any) -> SimulatedWallet:
        return SimulatedWallet(deepcopy(self.simulation, memo), self.name)

    def _title(self) -> str:
        return f"wallet {self.name}, simulated"

    def _rows(self) -> Sequence[Sequence[Cell]]:
        return self.balance()._rows()  # noqa: SLF001 -- both are `Renderable`

    def balance(self) -> Holdings:
        """The wallet's sats and tokens."""
        world = self._world
        held, known = world.balances.get(self.number, {}), world.directory.tokens
        tokens = {known[token]: n for token, n in held.items() if n and token != SATS_NUMBER}
        labels = {token: world.shown(token.fe) for token in tokens}
        balance = Balance(held.get(SATS_NUMBER, 0), 0, 0, tokens, {})
        return SimulatedHoldings(self.name, balance, labels, names=world.labels)

    def note(self, app: Any, number: int) -> ToyNote:
        """This wallet's note number 0, 1, .. in an app.

        A note is not secret: anybody can compute it from the wallet's name.
        """
        contract = bytes(deployed_of(self, app).contract)
        if not 0 <= (number := whole(number, "")) < 1 << 32:
            hint = "write wallet.note(app, 0)"
            raise InvalidInput(f"note: got {number}, expected 0 to 2^32 - 1", hint=hint)
        secret = sha256(f"{self.address} {number} ".encode() + contract).digest()
        note = ToyNote(int.from_bytes(secret) % (1 << ID_BITS))
        note.app = contract
        return note

    def public_key(self, app: Any) -> str:
        """The key with which this wallet signs for an app, or for the apps of a class."""
        name = messages.get_app_class_name(app) or deployed_of(self, app).outline.name
        return messages.derive_public_key(secret_of(self._world, self.name, name))

    def sign(self, app: Any, message: object, /, **fields: object) -> str:
        """Sign a message for an app of this simulation."""
        world, deployed = self._world, deployed_of(self, app)
        about = deployed.outline, SimulatedReader(world, deployed), deployed.scope
        return messages.sign_message(
            lambda name: secret_of(world, self.name, name), about, message, fields
        )

    # ---- tokens and sats

    def _pay(self, step: Row, flows: Sequence[Flow], effects: Sequence[Effect] = ()) -> None:
        world = self._world
        balances = balances_after(world, flows, lambda: str(step[0]))
        commit(world, (step[0], world.height, self.number, *step[1:]), balances, effects)

    def _send(self, what: str, token: int, units: int, to: Any, once: str | None) -> Any:
        world = self._world
        units, owner = whole(units, "units"), world.owner(to)
        if units <= 0:
            raise InvalidInput(f"{what} of {units} units, expected more than 0")

        def pay() -> SimulatedPayment:
            flows = [(self.number, token, -units), (owner, token, units)]
            balances_after(world, flows[:1], lambda: what)  # even if he pays himself
            self._pay((what, token, units, owner), flows)
            paid, receiver = amount(units, world.shown(token)), world.directory.owners[owner]
            return SimulatedPayment(what, f"{self.name} pays {paid} to {receiver}")

        return paid_once(self, once, (what, token, units, owner), pay)

    def pay(
        self, sats: Any = None, to: Any = None, *, once: str | None = None, **options: object
    ) -> Any:
        """Pay sats to somebody, or pay a `bitcoin:` link. Raises `InsufficientFunds`."""
        ignore(options, "pay")
        sats, to = payment(sats, to)
        least = dust_limit(self._world.script(to)) if _is_address(self._world, to) else WALLET_DUST
        if sats < least:
            raise InvalidInput(f"output of {amount(sats)}, expected at least {least:,}")
        return self._send("payment", SATS_NUMBER, sats, to, once)

    def transfer(
        self, app: Any, units: int, to: Any, *, once: str | None = None, **options: object
    ) -> Any:
        """Send units of a token to somebody. Raises `InsufficientFunds`."""
        ignore(options, "transfer")
        return self._send("transfer", self._world.token(app), units, to, once)

    def issue(
        self, supply: int, name: str | None = None, *, once: str | None = None, **options: object
    ) -> SimulatedIssue:
        """Issue a new token to this wallet.

        An older token of this name becomes `NAME.1`.
        """
        ignore(options, "issue")
        supply = whole(supply, "units")
        if not 0 < supply < 1 << 64:
            raise InvalidInput(f"supply of {supply} units, expected 1 to 2^64 - 1")

        def pay() -> SimulatedIssue:
            token = self._new_token(new_contract().token, name, "")
            number, shown = token.fe, name or "of a token without a name"
            effects = [(self._enter, (token, name))]
            self._pay(("issue", number, supply, name), [(self.number, number, supply)], effects)
            return SimulatedIssue("token issue", f"{self.name} gets {amount(supply, shown)}", token)

        return paid_once(self, once, ("issue", supply, name), pay)

    def _new_token(self, token: App, name: str | None, of_class: str) -> App:
        """Only an app takes an older app's name, and only a token takes an older token's."""
        world = self._world
        if name is not None and (taken := world.labels.taken(name)):
            is_app = taken[1].identity in world.apps
            if taken[0] == "zkBTC" or is_app != bool(of_class):
                raise InvalidInput(
                    f"{taken[0]} is {'an app' if is_app else 'a token'} here already",
                    hint="choose another name",
                )
        token = replace(token, name=name or of_class)
        world.directory.add_token(token)
        return token

    def _enter(self, token: App, name: str | None) -> None:
        """Make a new token a part of the world, under its name."""
        world = self._world
        world.tokens.add(token.fe)
        if name is not None:
            if (taken := world.labels.taken(name)) and taken[1] != token:
                world.labels.pass_on(taken[0])
                world.named.clear()
            world.labels.give(name, token)

    # ---- a simulation has no coins to merge, and no call stays unfinished

    def merge(self, token: Any = None, *, once: str | None = None, **options: object) -> Receipts:
        """See `Wallet.merge`.

        This does nothing, because a wallet has no separate coins.
        """
        ignore(options, "merge")
        if once is not None:
            parse_idempotency_key(once)
        if token is not None:
            self._world.token(token)
        return Receipts()

    def earlier(self, what: str, spending: Any = None, *, once: str | None = None) -> Receipts:  # noqa: ARG002
        """The receipt of the call with the key `once`, if there was one."""
        done = (
            None
            if once is None
            else self._world.done.get((self.number, parse_idempotency_key(once)))
        )
        if done is None:
            return Receipts()
        receipt = done[1] if isinstance(done[1], Receipt) else SimulatedPayment(what)
        told = SimulatedPayment(receipt.what, receipt.told, earlier=True)
        return Receipts([told])

    def retry(self) -> Receipts:
        """See `Wallet.retry`.

        This does nothing, because an interrupted call has taken place as a whole, or not at all.
        """
        return Receipts()

    def give_up(self, **options: object) -> Receipts:
        """See `Wallet.give_up`.

        This does nothing, because an interrupted call has taken place as a whole, or not at all.
        """
        ignore(options, "give_up")
        return Receipts()

    def move(self, most: int = 40) -> Receipts:
        """Do nothing, as on every network."""
        whole(most, "outputs")
        return Receipts()

    # ---- apps

    def deploy(self, app: Any, /, **parameters: Any) -> SimulatedApp:  # type: ignore[override]
        """Deploy an app, as `Wallet.deploy` does.

        Gives a `DeployWarning` if a short trace shows that a real network would refuse the class.
        `sim.check()` finds the rest.

        The app keeps the rules that its class has now. An older app of its name becomes `NAME.1`.
        """
        world, given = self._world, first_values(app) or {}
        app = type(app) if isinstance(app, PooledApp) else app
        if not (isinstance(app, type) and issubclass(app, PooledApp)):
            raise InvalidInput(
                f"got {as_given(app, 60)}, expected a class of an app",
                hint="give the class itself: wallet.deploy(Lending)",
            )
        with with_all_mistakes(app):
            deployed = Deployed(app, new_contract(), world.directory)
        lacking = deployed.outline.method(DEPLOY).parameters.keys() - given.keys()
        options, parameters = split(parameters, OF_DEPLOY, lacking)
        if twice := given.keys() & parameters.keys():
            raise InvalidInput(f"{DEPLOY}: {min(twice)} is given twice", hint="give it once")
        given = given | parameters
        if options.get("keys") is not None:
            lacks("deploy(keys=..)")
        name, outline, plain = options.get("name"), deployed.outline, deployed.plain
        warn_of_hidden_names(outline)
        warn_of_hidden_event_values(plain.layout.code.functions)
        warn_if_undeployable(deployed)
        read = SimulatedReader(world, deployed).part
        lists = read_lists(outline, given, read)
        given |= {each.shape.name: [item.cells[0] for item in each.entries] for each in lists}
        arguments, fields = Parameters(deployed, DEPLOY).read_all(world, (), given)
        check_apps(world, deployed, fields)
        entries, once = read_maps(outline, given, read), options.get("once")
        first, numbers = (
            {e.shape.name: dict(e.iter_pairs()) for e in entries},
            sorted(fields.items()),
        )
        if old := earlier_deploy(self, once, deployed, name, arguments=numbers, entries=first):
            return SimulatedApp(self.simulation, old)

        def pay() -> Deployed:
            token = self._new_token(deployed.contract.token, name, outline.name)
            called = token_names(name, own_tokens_in(outline.apps))
            minters = {f: self._minter(deployed, f, n) for f, n in called.items()}
            own = {field: each.tokens[0] for field, each in minters.items()}
            then = world.at(world.height + blocks_before(outline, world))
            pool = plain.first_pool({**fields, **own}, then.height)
            tokens = (token.fe, *(pool.fields[at] for at in plain.token_fields), SATS_NUMBER)
            maps = [Stored(first.get(each.name, ())) for each in plain.maps]
            state = AppState(deployed, tokens, pool, maps)
            new = {each.app.key: each for each in minters.values()}
            then.apps = world.apps | new
            plan = Plan(then if new else world, state, DEPLOY, arguments, self.number)
            plan.world = world
            plans = [plan, *(Plan(world, each, DEPLOY, (), self.number) for each in new.values())]
            pays_in = min(plan.gets[:-1]) < 0 or plan.gets[-1] < -CARRIER
            report_entries([*lists, *entries], lambda _: None, pays_in=pays_in)
            world.directory.apps[deployed.owner] = deployed.key
            world.directory.owners[deployed.owner] = token.name
            effects = effects_of(plans)
            effects.append((world.apps.update, ({deployed.key: state} | new,)))
            for field, number in own.items():
                effects.append((self._enter, (world.directory.tokens[number], called[field])))
            flows = [flow for each in plans for flow in each.flows()]
            balances = balances_after(world, flows, plan.what)
            step = (DEPLOY, deployed.key, name, pool.fields, first)
            blocks = then.height - world.height + world.automine
            commit(world, step, balances, [*effects, (self._enter, (token, name))], blocks)
            old_handles.check_again()
            return deployed

        identity = outline.name, name, numbers
        return SimulatedApp(self.simulation, paid_once(self, once, identity, pay))

    def _minter(self, app: Deployed, field: str, name: str | None) -> AppState:
        """Return the minter of an own token of an app, before its deploy."""
        world = self._world
        minter = Deployed(app.plain.apps[field], new_contract(), world.directory)
        token = self._new_token(minter.contract.token, name, f"{app.outline.name}.{field}")
        pool = minter.plain.first_pool({"owner": app.owner}, world.height)
        return AppState(minter, (token.fe, SATS_NUMBER), pool, [])

    def use(self, action: Any, /, *given: object, **named: Any) -> SimulatedReceipt:  # type: ignore[override]
        """Carry out an action of an app, as `Wallet.use` does: `alice.use(market.supply(100))`."""
        is_plain = type(action) is SimulatedCall and action.action.simulation is self.simulation
        if not is_plain or given or named or self.simulation.hooks:
            return self._use_with_options(action, given, named)
        action.unused_at, wanted, world = None, action.action, self.simulation.world
        arguments = wanted.parameters.read(world, action.given, action.named)
        state = world.state_of(wanted.deployed)
        warn_of_size(plan := Plan(world, state, wanted.name, arguments, self.number))
        if wanted.may_leak:
            warn_of_leaks(plan, *action.given, *action.named.values())
        return _carry_out(plan)

    def _use_with_options(
        self, action: Any, given: Sequence[object], named: dict[str, Any]
    ) -> SimulatedReceipt:
        world = self._world
        own = action.method.parameters if isinstance(action, SimulatedAction) else ()
        options, named = split(named, OF_USE, own)
        slippage = read_total_limits(world.labels, None, options.get("slippage")).slippage or 0
        if isinstance(action, SimulatedPreview):
            app, name, arguments = action.plan.state.app, action.plan.name, action.plan.arguments
        else:
            wanted, given, keywords = call_of(self, action, given, named)
            app, name = wanted.deployed, wanted.name
            arguments = wanted.parameters.read(world, given, keywords)

        def pay() -> SimulatedReceipt:
            if not isinstance(action, SimulatedPreview):
                warn_of_size(plan := Plan(world, world.state_of(app), name, arguments, self.number))
                warn_of_leaks(plan, *given, *keywords.values())
                return _carry_out(plan)
            plan = action.again(world, self.number, given, named)
            cause = CAUSE_OTHERS_FASTER if plan.sender == action.plan.sender else ANOTHERS_PREVIEW
            quoted(action.plan).check_all(quoted(plan), f"{plan.app_name}: {name}", slippage, cause)
            warn_of_leaks(plan)
            return _carry_out(plan)

        return paid_once(self, options.get("once"), call_identity(app, name, arguments), pay)

    def keep(self) -> Keeper:
        """Start a keeper, as `Wallet.keep` does.

        A copy or a pickle of the simulation has no keepers.
        """
        return Keeper(self, InSimulation(self))

    # ---- escrows

    def place(
        self,
        app: Any,
        holding: Mapping[Any, int],
        *,
        delay: int = DEFAULT_RECOVERY_DELAY,
        once: str | None = None,
        **numbers: object,
    ) -> SimulatedPayment:
        """Place an escrow for an app, such as an order, as `Wallet.place` does."""
        world, delay = self._world, whole(delay, "blocks")
        state = world.state_of(deployed_of(self, app))
        if (left := state.app.outline.escrow) is None:
            hint = "call the app's actions with wallet.use()"
            raise InvalidInput(f"{app.name} has no orders", hint=hint)
        _, own = split(numbers, WITHOUT_EFFECT, dict(left.fields))
        fields = (mark_of(self.number), *read_escrow_fields(left, own))
        check_delay(delay)
        holds = _holds(world, state, left.name, holding)

        def pay() -> SimulatedPayment:
            at = OutPoint(Txid(secrets.token_bytes(32)), 0)
            order = Order(Coin(ESCROW, fields, holds), self.number, world.height + 1 + delay)
            flows = [(self.number, t, -n) for t, n in zip(state.tokens, holds, strict=True)]
            flows.append((self.number, SATS_NUMBER, -CARRIER))
            balances_after(world, flows, lambda: "order")
            warn_of_order(world, state, order)
            step = ("order", state.app.key, at, order.coin, delay)
            self._pay(step, flows, [(state.orders.__setitem__, (at, order))])
            return SimulatedPayment(f"{app.name} {left.name}", f"{self.name} places it")

        return paid_once(self, once, (state.app.key, fields, holds), pay)

    def take_back(
        self, app: Any, placed: CoinView, *, once: str | None = None, **options: object
    ) -> SimulatedPayment:
        """Take back an escrow that no action has settled, after its delay."""
        ignore(options, "take_back")
        world, at = self._world, getattr(placed, "handle", None)
        state = world.state_of(deployed_of(self, app))

        def pay() -> SimulatedPayment:
            if (order := state.orders.get(at) if isinstance(at, OutPoint) else None) is None:
                said = f"{app.name}: this is no open order: it may be settled, or taken back"
                raise InvalidInput(said, hint="choose an order from app.positions")
            if order.owner != self.number:
                raise InvalidInput(f"{app.name}: this order does not belong to {self.name}")
            if world.height + 1 < order.take_back_at:
                raise InvalidInput(
                    f"the escrow can be taken back from height {order.take_back_at:,}; the next "
                    f"block is {world.height + 1:,}",
                    hint="wait until then: net.travel(blocks)",
                )
            held = zip(state.tokens, order.coin.holds, strict=True)
            flows = [*((self.number, t, n) for t, n in held), (self.number, SATS_NUMBER, CARRIER)]
            self._pay(("take back", state.app.key, at), flows, [(state.orders.pop, (at, None))])
            return SimulatedPayment("recovery", f"{self.name} takes the order back")

        return paid_once(self, once, ("take back", at), pay)


def _is_address(world: World, payee: Any) -> bool:
    return world.directory.owners[world.owner(payee)] not in world.wallets


def _carry_out(plan: Plan) -> SimulatedReceipt:
    if plan.called or plan.others or plan.tx.collected:
        balances = plan.balances()
        check_collected(plan)
        commit(plan.world, step_of([plan]), balances, effects_of([plan]))
    else:  # the same, but faster
        commit(plan.world, ("use", plan.state.app.key), plan.balances(), (plan.effect(),))
    plan.world.last = (plan,)
    return SimulatedReceipt(plan)


def _holds(world: World, state: AppState, what: str, holding: Mapping[Any, int]) -> tuple[int, ...]:
    """Return what a user puts into an escrow, in the order of `Coin.holds`."""
    if not isinstance(holding, Mapping):
        raise InvalidInput(
            f"{what}: got {as_given(holding, 40)}, expected units by token",
            hint="give a dict, such as {usd: 100}",
        )
    held = {
        SATS_NUMBER if isinstance(token, Sats) else world.token(token): whole(units, "units")
        for token, units in holding.items()
    }
    units, known = {t: n for t, n in held.items() if t != SATS_NUMBER}, state.tokens[1:-1]
    if not units or units.keys() - known or min(units.values()) < 1 or min(held.values()) < 0:
        got = ", ".join(amount(n, world.shown(token)) for token, n in held.items())
        names = ", ".join(map(world.shown, known))
        hint = f"give at least one unit, and only of these tokens: {names}"
        raise InvalidInput(f"{what}: got {got or 'none'}", hint=hint)
    return tuple(held.get(token, 0) for token in state.tokens)
