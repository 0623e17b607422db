"""Compares the result of an action with the result that the user was shown.

Other people, including the app's author, may change the app's state before the action is signed. It
is not enough to compare what the sender receives and pays. For example, the sender may still pay
the same amount, but a smaller part of it may end up in his new guarded coin, such as a loan.
`SLIPPAGE` in `grail.user_input.quantities` is the default limit.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any, TypeGuard

from grail.client.app_coins import CoinView, CoinViews, format_units_note, get_kind_and_serial
from grail.client.guards.leaf_values import (
    collect_numbers,
    decode_field_leaves,
    decode_leaf,
    iter_row_leaves,
    read_state_fields,
)
from grail.client.maps.reads import find_relative_writes
from grail.client.maps.views import entry_name, told
from grail.client.results.changes import CoinChanges, diff_holdings
from grail.contract.compiled.description import CoinClass
from grail.contract.datatypes.abi.composites import PriceType
from grail.contract.datatypes.abi.names import Names
from grail.contract.datatypes.abi.scalars import OWNER, Digest
from grail.contract.datatypes.bytes32.halves import join_field_pieces
from grail.contract.datatypes.maps.journal import MapShape, Numbers
from grail.display import format_amount, format_cell_text
from grail.display.amounts import (
    NO_DECIMALS,
    Denominations,
    add_explanation,
    add_units_hint,
    format_short_amount,
    get_denominations,
)
from grail.draft.app_call import Called, Planned
from grail.draft.escrow import OpenEscrow
from grail.draft.other_apps import follow_route
from grail.errors import LimitMissed, Refused
from grail.markup import is_enum_member
from grail.protocol.charms.app import App, script_fe
from grail.runtime import web_wording
from grail.types import OutPoint
from grail.user_input.quantities import SLIPPAGE
from grail.wallet.named_values import OwnerName

Value = int | bool | str | bytes | list[Any]
Units = Mapping[tuple[str, str], int]
"""Units by receiver and token. The sender has an empty name."""

CALL_AGAIN_HINT = "make the same call again to accept the current result"
NEW_PREVIEW_HINT = "create a new preview with this wallet, and send that"
NEXT_BLOCK_HINT = "wait for the next block, which settles the price, and call again"
"""The advice after a missed limit: without a preview, with one, and for a price just moved."""

NEW_QUOTE_HINT = (
    "get a new quote, since a quote's minimum is fixed: call the exchange's quote(...) "
    "or net.route(...)"
)

OTHERS_FIRST_HINT = "others traded first"

CAUSE_OTHERS_FASTER = "others were faster"
CAUSE_PRICE_MOVED = "the oracle has moved a price"

PRICE_VALUE_PARTS = "value", "one"
"""The part of a signed price that has its value, and that of a `MedianPrice`."""

MAX_SLIPPAGE = 10_000

SEND_PREVIEW_HINT = web_wording.add_web_wording(
    "allow this result by passing its preview: alice.use(app.preview(alice, ...))",
    web="preview the action, and send that preview",
)


@dataclass(frozen=True)
class Written:
    """A leaf of a map's value after an action.

    `change` is None unless it is a number. `is_own` says that the key names the sender.
    `is_update` says that the value depends on a stored one, as with `+=`. `place` has its app,
    its map and its path. `key` has the key's leaves. `serial` is that of the first coin that the
    action opens, if any. `counters` has the app's numbers that the action raises by one.
    `is_update_assumed` says that only the entry's existence is known, as in a simulation.
    `equal_fields` has the app's fields with this number, as after `entry_price = self.price`.
    `changes_own_entry` says that the leaf changes, and that the entry's key, its old value or its
    new value names the sender.
    """

    value: Any
    change: int | None
    is_own: bool
    is_update: bool
    place: object = field(default=None, compare=False)
    key: Sequence[int | None] = field(default=(), compare=False)
    serial: int | None = field(default=None, compare=False)
    counters: Mapping[str, int] = field(default_factory=dict, compare=False)
    is_update_assumed: bool = field(default=False, compare=False)
    equal_fields: frozenset[str] = field(default=frozenset(), compare=False)
    changes_own_entry: bool = field(default=False, compare=False)

    def is_renumbered(self, current: Written, old_number: object, new_number: object) -> bool:
        """Whether two numbers end with the serials of two writes, and are otherwise the same."""
        if (
            self.serial is None
            or current.serial is None
            or not (type(old_number) is type(new_number) is int)
        ):
            return False
        prefix = old_number - self.serial
        return new_number == prefix + current.serial and (prefix % 256 == 0 or prefix % 1_000 == 0)

    def has_moved_to(self, current: Written) -> bool:
        """Whether `current` has this write's key, except for the new coin's serial."""
        return self.place == current.place and all(
            old_part == new_part or self.is_renumbered(current, old_part, new_part)
            for old_part, new_part in zip(self.key, current.key, strict=True)
        )

    def has_next_key(self, current: Written, height: int, blocks: int) -> bool:
        """Whether `current` has this write's key, except for a counted id or a height.

        This write was quoted at `height`, and `current` a number of `blocks` later.
        """
        if self.place != current.place:
            return False
        moves = {(part, part + blocks) for part in self.key if part and 2 * part > height}
        for name in self.counters.keys() & current.counters.keys():
            old_count = self.counters[name]
            new_count = current.counters[name]
            moves |= {(old_count, new_count), (old_count - 1, new_count - 1)}
        pairs = zip(self.key, current.key, strict=True)
        return all(old == new or (old, new) in moves for old, new in pairs)


@dataclass(frozen=True)
class Quoted:
    """A quote: the result of an action at a certain height. Negative numbers are payments.

    - `own`: what the sender gets, and the contents of the coins and children that it creates.
    - `others`: what other people get, and how the contents of existing coins change.
    - `fields`: the fields of all these coins and children, by the paths of their leaves.
    - `written`: what the action writes to maps, by names such as `balances[bob]`.
    - `sender`, `pools`: the sender's script and the apps' pools, for which this is the result.
    - `taken`: what each callee takes from its caller, for itself and for those whom it pays.
    - `closed`: if the action only closes coins of the sender, the numbers in these coins, and in
      the entries that it empties.
    - `has_own_coins`: whether the call takes or opens a coin that is not another owner's.
    - `has_decimals`: whether a coin of the call holds or names a token with decimals.
    - `prices`: the values of the call's signed prices.
    - `risks`: the risks of which a preview has warned (`call_risks`).
    """

    height: int
    own: Units
    others: Units
    fields: Mapping[tuple[str, str], Value]
    written: Mapping[str, Written] = field(default_factory=dict)
    sender: bytes = field(default=b"", compare=False)
    pools: Mapping[App, OutPoint] = field(default_factory=dict, compare=False)
    taken: Units = field(default_factory=dict)
    closed: Units = field(default_factory=dict)
    denominations: Denominations = field(default=NO_DECIMALS, compare=False, repr=False)
    has_decimals: bool = field(default=False, compare=False, repr=False)
    prices: tuple[int, ...] = field(default=(), compare=False, repr=False)
    risks: tuple[str, ...] = field(default=(), compare=False, repr=False)
    has_own_coins: bool = field(default=False, compare=False, repr=False)

    @classmethod
    def of(cls, planned: Planned, views: CoinViews) -> Quoted:
        """The result of an action and its callees. Payouts for orders have their own minimums."""
        gets = {("", token): units for token, units in views.gets(planned).items()}
        paid = {
            (payee, token): units
            for payee, amounts in sum_third_party_payments(planned, views).items()
            for token, units in amounts.items()
        }
        quote = _quote_call_changes(planned, views, planned.sender)
        for callee in planned.called:
            name = callee.app.shown(callee.app.contract.token)
            quote = quote.with_callee(
                name, _quote_call_changes(callee, _make_callee_views(callee, views), planned.sender)
            )
        app = planned.app
        apps = (app, *(follow_route(app, use.route) for use in planned.outcome.way.links.uses))
        apps += tuple(callee.app for callee in planned.called)
        main_outpoints = {
            used_app.contract.nft: used_app.pool.outpoint for used_app in apps if used_app.pool
        }
        own = {**gets, **quote.own}
        others = {**paid, **quote.others}
        quote = replace(quote, own=own, others=others, sender=planned.sender, pools=main_outpoints)
        quote = replace(quote, prices=tuple(_iter_price_values(planned)))
        children = planned.children
        return quote.with_children({str(e.contract.token): e.description.name for e in children})

    def with_children(self, classes: Mapping[str, str]) -> Quoted:
        """Replace the ids of new apps by their class names, since a rebuilt call has other ids."""

        def replace_ids(value: Any) -> Any:
            if isinstance(value, Written):
                return replace(value, value=replace_ids(value.value))
            if isinstance(value, tuple | list):
                return type(value)(map(replace_ids, value))
            for id_, name in classes.items() if isinstance(value, str) else ():
                value = value.replace(id_, f"the new {name}") if id_ in value else value
            return value

        parts = ("own", "others", "fields", "written", "taken") if classes else ()
        renamed: Any = {
            p: {replace_ids(k): replace_ids(v) for k, v in getattr(self, p).items()} for p in parts
        }
        return replace(self, **renamed)

    def with_callee(self, name: str, part: Quoted) -> Quoted:
        """Add what the callee `name` does to its coins and its maps, and what it takes."""

        def qualify_keys(values: Mapping[tuple[str, str], Any]) -> dict[tuple[str, str], Any]:
            return {(f"{coin} of {name}", key): value for (coin, key), value in values.items()}

        return replace(
            self,
            own={**self.own, **qualify_keys(part.own)},
            others={**self.others, **qualify_keys(part.others)},
            fields={**self.fields, **qualify_keys(part.fields)},
            written={**self.written, **{f"{k} of {name}": w for k, w in part.written.items()}},
            taken={**self.taken, **{(name, token): n for (_, token), n in part.taken.items()}},
            has_decimals=self.has_decimals or part.has_decimals,
            has_own_coins=self.has_own_coins or part.has_own_coins,
        )

    @property
    def uses_own_position(self) -> bool:
        """Whether the call uses a coin of the sender, or changes the sender's entry in a map."""
        return self.has_own_coins or any(write.changes_own_entry for write in self.written.values())

    def is_partly_filled(self, now: Quoted) -> bool:
        """Whether the sender only closes their own coins, and others have drawn on them since.

        That is a maker who cancels an order. A refusal would leave the rest to the takers, so no
        default limit applies. But his result may fall only in proportion to what was drawn: any
        more comes from a moved price.
        """
        if not (self.closed and now.closed) or min(now.own.values(), default=0) < 0:
            return False
        fractions = (Fraction(now.closed.get(key, 0), n) for key, n in self.closed.items() if n > 0)
        if (remaining := min(fractions, default=1)) >= 1:
            return False
        min_basis_points = remaining * (10_000 - SLIPPAGE)
        return all(
            now.own.get(key, 0) >= n * min_basis_points // 10_000 for key, n in self.own.items()
        )

    def check(
        self, now: Quoted, action: str, slippage: int, cause: str = CAUSE_OTHERS_FASTER
    ) -> None:
        """Raise `LimitMissed` if the sender's result is worse by more than `slippage`.

        A number under the sender's key in a map counts as a balance: the result is worse if the
        action adds less to that number, and also leaves it lower. None counts as no balance.
        `rising_numbers.py` checks the other direction.
        """
        _check_amounts(self.own, now.own, f"{cause}, and {action}", slippage, now.denominations)
        current_writes = self.align_writes(now, follow_counters=True)
        for name, expected in self.written.items():
            if not expected.is_own or expected.change is None:
                continue
            entry = current_writes.get(name)
            change = 0 if entry is None else entry.change or 0
            is_lower = entry is None or (entry.value or 0) < (expected.value or 0)
            min_change = expected.change - abs(expected.change) * slippage // 10_000
            if is_lower and change < min_change and not self._records_payment(expected, entry, now):
                outcome = f"changes {name} by {change:+,} in place of {expected.change:+,}"
                raise make_stale_error(
                    f"{cause}, and {action} now {outcome}",
                    change,
                    expected.change,
                    has_decimals=now.has_decimals,
                )

    def _records_payment(self, expected: Written, current: Written | None, now: Quoted) -> bool:
        """Whether a number only records what the sender pays, so that a lower one is no loss."""
        old_costs = self._find_costs(expected)
        new_costs = now._find_costs(current)
        if current is None or len(old_costs) != 1 or old_costs.keys() != new_costs.keys():
            return False
        payments = (*old_costs.values(), *new_costs.values())
        if payments == (expected.change, current.change):
            return True
        return not current.is_update and payments == (expected.value, current.value)

    def _find_costs(self, apart_from: Written | None) -> dict[object, int]:
        """Return what the sender pays: tokens, and amounts from their balances in maps."""
        costs: dict[object, int] = {key: -units for key, units in self.own.items() if units < 0}
        for name, write in self.written.items():
            if write is not apart_from and write.is_own and write.change and write.change < 0:
                costs[name] = -write.change
        return costs

    def check_all(
        self, now: Quoted, action: str, slippage: int, cause: str = CAUSE_OTHERS_FASTER
    ) -> None:
        """As `check`, but also compares payments to other people, fields of coins, and writes."""
        self.check(now, action, slippage, cause)
        _check_amounts(
            self.others, now.others, f"{cause}, and {action}", slippage, now.denominations
        )
        self._check_callee_amounts(now, f"{cause}, and {action}", slippage)
        for (coin, name), expected in self.fields.items():
            value = now.fields.get((coin, name), "gone")
            if not self._is_within_tolerance(expected, value, slippage, now.height - self.height):
                change = f"{name} of {coin} was {told(expected)}, is {told(value)}"
                raise make_stale_error(
                    f"{action} is not what you were shown: {change}",
                    value,
                    expected,
                    has_decimals=now.has_decimals,
                )
        current_writes = self.align_writes(now)
        for name in {**self.written, **current_writes}:
            expected_write = self.written.get(name)
            entry = current_writes.get(name)
            if not (
                expected_write
                and entry
                and self._is_equivalent_write(
                    expected_write, entry, slippage, now.height - self.height
                )
            ):
                before, after = (
                    write.value if write else "nothing" for write in (expected_write, entry)
                )
                change = (
                    f"it wrote {format_cell_text(before)} to {name}, "
                    f"and now writes {format_cell_text(after)}"
                )
                error = make_stale_error(
                    f"{action} is not what you were shown: {change}",
                    after,
                    before,
                    has_decimals=now.has_decimals,
                )
                if expected_write and entry and before == after:  # the old value has changed
                    add_explanation(
                        error,
                        f"it changed {name} by {expected_write.change or 0:+,}, "
                        f"and now changes it by {entry.change or 0:+,}",
                    )
                raise error

    def _check_callee_amounts(self, current: Quoted, action: str, slippage: int) -> None:
        """Compare what each callee gets, as for any other payee, less what the sender saves.

        An app may trade its own money at a better price, or elsewhere. So a callee that gives
        something back is compared only in the tokens that the sender pays.
        """
        trading_callees = {callee for (callee, _), units in self.taken.items() if units < 0}
        for (callee, token), units in self.taken.items():
            savings = max(current.own.get(("", token), 0) - self.own.get(("", token), 0), 0)
            if units > savings and (
                callee not in trading_callees or self.own.get(("", token), 0) < 0
            ):
                key = callee, token
                _check_amounts(
                    {key: units - savings},
                    {key: current.taken.get(key, 0)},
                    action,
                    slippage,
                    current.denominations,
                )

    def align_writes(self, current: Quoted, *, follow_counters: bool = False) -> dict[str, Written]:
        """Return the writes of `current`. A key with a new coin's serial gets its quoted name.

        That serial changes whenever somebody else opens a coin first. `follow_counters` does the
        same for an id that the app counts, and for the height.
        """

        def has_moved(expected: Written, write: Written) -> bool:
            if expected.serial != write.serial and expected.has_moved_to(write):
                return True
            blocks = current.height - self.height
            return follow_counters and expected.has_next_key(write, self.height, blocks)

        unmatched = dict(current.written)
        aligned = {}
        for name, expected in self.written.items():
            moved_names = (n for n, write in unmatched.items() if has_moved(expected, write))
            if (match := name if name in unmatched else next(moved_names, None)) is not None:
                aligned[name] = unmatched.pop(match)
        return unmatched | aligned

    def _is_equivalent_write(
        self, expected: Written, current: Written, slippage: int, blocks: int
    ) -> bool:
        """Whether a write makes the change that the user was shown, or sets the same value.

        For an update only the change counts: half a percent of a large debt can exceed a new loan.
        """
        if expected.change is None or current.change is None:
            return bool(expected.value == current.value)
        if expected.value is None or current.value is None:
            return expected.value is current.value
        if current.is_update_assumed and expected.value == current.value:
            return True
        if self._is_within_tolerance(expected.change, current.change, slippage, blocks):
            return True
        if expected.serial != current.serial and (expected.value, current.value) == (
            expected.serial,
            current.serial,
        ):
            return True
        is_update = expected.is_update or current.is_update
        return not is_update and self._is_within_tolerance(
            expected.value, current.value, slippage, blocks
        )

    def _is_within_tolerance(
        self, expected: Value, current: Value, slippage: int, blocks: int
    ) -> bool:
        """Whether a field still has the value that the user was shown, within the limit.

        A field might count blocks, so a change of one for each new block is always allowed. A field
        may also be a deadline, given as a block height. A slippage of half a percent would move
        such a deadline by a month. So if a value is closer to the quote's height than to zero,
        `slippage` applies only to its distance from that height.
        """
        if isinstance(expected, list) and isinstance(current, list):
            return all(
                self._is_within_tolerance(a, b, slippage, blocks)
                for a, b in zip(expected, current, strict=True)
            )
        if not (_is_quantity(expected) and _is_quantity(current)):
            return expected == current
        size = min(abs(expected), abs(expected - self.height))
        return abs(current - expected) <= max(size * slippage // 10_000, blocks)


def _is_quantity(value: Value) -> TypeGuard[int]:
    """Return whether a value may move within a limit. A hash or an `IntEnum` may not."""
    return (
        isinstance(value, int)
        and not isinstance(value, bool | Digest)
        and not is_enum_member(value)
    )


def quote_app_changes(
    changes: CoinChanges,
    written: Mapping[str, Written],
    *,
    height: int,
    sender: int,
    uses_others: bool,
    passed_on: Iterable[Mapping[str, int]] | None,
) -> Quoted:
    """Return what one app's part of a call does to its coins and maps, on any network.

    `changes` comes from `flatten_coins`.
    `uses_others` says that the app calls or deploys another. `passed_on` is None for the app that
    the user calls. For a callee, it has its payments, and what it mints with a minus sign.
    """
    own = dict[tuple[str, str], int]()
    others = dict[tuple[str, str], int]()
    fields: dict[tuple[str, str], Value] = {}
    if not changes.before:
        own |= {("the pool", token): units for token, units in changes.gains.items()}
        fields |= {
            ("the pool", n): v
            for n, v in changes.main_utxo_after.fields.items()
            if n != "last_block"
        }
    elif uses_others:  # the app may trade badly
        others |= {("the app", token): units for token, units in changes.gains.items()}
    holdings_before = {get_kind_and_serial(coin): coin.holds for coin in changes.before[1:]}
    new_serials = list[int]()
    for coin in changes.after[1:]:
        old_holdings = holdings_before.get(get_kind_and_serial(coin))
        label = f"{coin.what} {coin.serial}"
        if old_holdings is None:  # its serial number changes if somebody else opens a coin first
            new_serials.append(coin.serial)
            label = f"the new {coin.what}" + f" ({len(new_serials)})" * (len(new_serials) > 1)
        for token, change in diff_holdings(old_holdings or {}, coin.holds).items():
            (own if old_holdings is None else others)[label, token] = change
        fields |= {(label, name): v for name, v in coin.fields.items() if name != "serial"}
    serial = new_serials[0] if new_serials else None
    counters = _find_counters(changes, written)
    written = {
        name: replace(
            write, serial=serial, counters=counters, equal_fields=_find_equal_fields(changes, write)
        )
        for name, write in written.items()
    }
    denominations = get_denominations(changes.main_utxo_after.holds)
    has_decimals = bool(format_units_note(*changes.before, *changes.after))
    guarded_coins = *changes.before[1:], *changes.after[1:]
    quote = Quoted(
        height,
        own,
        others,
        fields,
        written,
        denominations=denominations,
        has_decimals=has_decimals,
        has_own_coins=any(_may_belong_to(coin, sender) for coin in guarded_coins),
    )
    if passed_on is not None:
        taken = Counter[tuple[str, str]]()
        for units in (*passed_on, *(coin.holds for coin in changes.after)):
            taken.update({("", token): n for token, n in units.items()})
        for coin in changes.before:
            taken.subtract({("", token): n for token, n in coin.holds.items()})
        return replace(quote, taken=dict(taken))
    closed_coins = changes.closed_coins
    is_own = closed_coins and all(_has_owner_field(coin, sender) for coin in closed_coins)
    if uses_others or len(changes.after) > 1 or not is_own:
        return quote
    closed = {("", name): -w.change for name, w in written.items() if w.change and not w.value}
    for coin in closed_coins:
        numbers = {**coin.fields, **{f"holds {token}": n for token, n in coin.holds.items()}}
        closed |= {
            (f"{coin.what} {coin.serial}", k): n for k, n in numbers.items() if _is_quantity(n)
        }
    return replace(quote, closed=closed)


def flatten_coins(
    coins: Sequence[CoinView],
    stored_fields: Iterable[Sequence[int]],
    classes: Sequence[CoinClass],
    names: Names,
) -> list[CoinView]:
    """Return views whose fields are the leaves of each coin's `stored_fields`."""
    flat_coins = []
    for coin, numbers in zip(coins, stored_fields, strict=True):
        kind, _ = get_kind_and_serial(coin)
        flat_coins.append(replace(coin, fields=decode_field_leaves(classes[kind], numbers, names)))
    return flat_coins


def _find_counters(changes: CoinChanges, written: Mapping[str, Written]) -> dict[str, int]:
    """Return the new value of each number that the action raises by one, such as `next_id`."""
    counters = {name: write.value or 0 for name, write in written.items() if write.change == 1}
    old_fields = changes.main_utxo_before.fields if changes.before else {}
    for name, old in old_fields.items():
        if _is_quantity(old) and changes.main_utxo_after.fields[name] == old + 1:
            counters[name] = old + 1
    return counters


def _find_equal_fields(changes: CoinChanges, write: Written) -> frozenset[str]:
    if not changes.before or not write.is_own or write.change is None:
        return frozenset()
    fields = changes.main_utxo_before.fields
    return frozenset(name for name, value in fields.items() if value == write.value)


def _has_owner_field(coin: CoinView, owner: int) -> bool:
    return any(isinstance(v, OwnerName) and v.number == owner for v in coin.fields.values())


def _may_belong_to(coin: CoinView, owner: int) -> bool:
    """Whether a coin names this owner, or none, as one does that a secret unlocks."""
    names_an_owner = any(isinstance(value, OwnerName) for value in coin.fields.values())
    return not names_an_owner or _has_owner_field(coin, owner)


def _quote_call_changes(call: Planned | Called, views: CoinViews, sender: bytes) -> Quoted:
    """Return `quote_app_changes` for a call on a chain. `sender` is the user's script."""
    links = call.outcome.way.links
    passed_on = None
    if isinstance(call, Called):
        minted = {call.app.shown(call.app.contract.token): -call.outcome.minted}
        passed_on = [minted, *views.paid(call.outcome, ()).values()]
    return quote_app_changes(
        _flatten_call_changes(call, views),
        dict(_iter_writes(call, views, sender)),
        height=call.app.height,
        sender=script_fe(sender),
        uses_others=bool(links.calls or links.requests),
        passed_on=passed_on,
    )


def _flatten_call_changes(call: Planned | Called, views: CoinViews) -> CoinChanges:
    app = call.app
    classes = app.description.coins
    spent = () if app.pool is None else (app.pool, *call.asked.coins)
    states = [coin.charms[app.contract.nft] for coin in spent]
    fields_before = [read_state_fields(classes[state[0]], state) for state in states]
    fields_after = [
        join_field_pieces(classes[coin.kind].means, map(call.outcome.evaluate_terms, coin.fields))
        for coin in call.outcome.way.coins
    ]
    changes = CoinChanges.from_call(call, views)
    return CoinChanges(
        flatten_coins(changes.before, fields_before, classes, views),
        flatten_coins(changes.after, fields_after, classes, views),
    )


def _make_callee_views(callee: Called, views: CoinViews) -> CoinViews:
    return CoinViews(views._session, callee.app, "")  # noqa: SLF001 -- views of the same machine


def sum_third_party_payments(
    planned: Planned, views: CoinViews, escrows: Sequence[OpenEscrow] = ()
) -> Any:
    """Return what people other than the sender get from an action and from its callees."""
    by_payee = views.paid(planned.outcome, escrows, planned.sender)
    for callee in planned.called:
        for payee, gets in (
            _make_callee_views(callee, views).paid(callee.outcome, (), planned.sender).items()
        ):
            if payee not in by_payee:
                by_payee[payee] = gets
                continue
            by_payee[payee].update(
                {t: by_payee[payee].get(t, 0) + units for t, units in gets.items()}
            )
    return by_payee


def find_min_slippage(check: Callable[[int], object]) -> int | None:
    """Return the smallest slippage with which `check` raises no `Refused`; None if none does."""

    def is_enough(slippage: int) -> bool:
        try:
            check(slippage)
        except Refused:
            return False
        return True

    minimum = bisect_left(range(MAX_SLIPPAGE + 1), True, key=is_enough)
    return minimum if minimum <= MAX_SLIPPAGE else None


def format_missed_limit_hint(
    advice: str, check: Callable[[int], object], override_hint: str = "", *, cause: str = ""
) -> str:
    """Return the hint for a missed limit: the `advice`, and how to allow the result.

    By default, that is the slippage with which `check` passes, or else a preview.
    """
    prefix = f"{OTHERS_FIRST_HINT}; " if cause == CAUSE_OTHERS_FASTER else ""
    if not override_hint and (slippage := find_min_slippage(check)) is not None:
        override_hint = f"allow this result with slippage={slippage} or --slippage {slippage}"
    elif not override_hint and advice == NEXT_BLOCK_HINT:
        override_hint = SEND_PREVIEW_HINT
    return prefix + (f"{advice}; or {override_hint}" if override_hint else advice)


def _iter_price_values(planned: Planned) -> Iterator[int]:
    request = planned.asked
    for name, type_ in request.method.types.items():
        if isinstance(type_, PriceType):
            yield from (request.private.get(f"{name}.{part}", 0) for part in PRICE_VALUE_PARTS)


def _iter_writes(
    call: Planned | Called, views: CoinViews, user: bytes
) -> Iterator[tuple[str, Written]]:
    relative_writes = find_relative_writes(call.outcome, call.app.description.maps)
    for write in call.outcome.writes:
        yield from iter_written_leaves(
            write.shape,
            write.key,
            write.old,
            write.new,
            app=call.app.contract,
            sender=script_fe(user),
            names=views,
            updated_paths=relative_writes.get((write.shape.name, write.key), ()),
        )


def iter_written_leaves(
    shape: MapShape,
    key: Numbers,
    old_row: Numbers | None,
    new_row: Numbers | None,
    *,
    app: object,
    sender: int,
    names: Names,
    updated_paths: Container[str] | None,
) -> Iterator[tuple[str, Written]]:
    """Yield each leaf of one write with its name, such as `accounts[bob].stake.units`.

    `updated_paths` has the leaves that depend on stored values. It is None if that is unknown.
    """
    entry = entry_name(shape, key, lambda column, number: column.abi.to_python(number, names))
    key_leaves = list(iter_row_leaves(shape.keys, key))
    is_own = sender in collect_numbers(key_leaves, OWNER)
    old_leaves = list(iter_row_leaves(shape.values, old_row or shape.zeros))
    old_values = {leaf.path: decode_leaf(leaf, names) for leaf in old_leaves}
    old_numbers = {leaf.path: leaf.number for leaf in old_leaves}
    new_leaves = list(iter_row_leaves(shape.values, new_row or shape.zeros))
    names_sender = is_own or sender in collect_numbers([*old_leaves, *new_leaves], OWNER)
    # With the flags last, a message about the first difference names the value itself.
    for leaf in sorted(new_leaves, key=lambda leaf: leaf.is_presence_flag):
        value = decode_leaf(leaf, names)
        change = None
        if leaf.type.kind == "number":
            change = (value or 0) - (old_values[leaf.path] or 0)
        is_update = bool(old_row) if updated_paths is None else leaf.path in updated_paths
        written = Written(
            value,
            change,
            is_own,
            is_update,
            place=(app, shape.name, leaf.path),
            key=[key_leaf.number for key_leaf in key_leaves],
            is_update_assumed=updated_paths is None,
            changes_own_entry=names_sender and leaf.number != old_numbers[leaf.path],
        )
        suffix = f".{leaf.path}"
        if len(shape.values) == 1 and leaf.path == shape.values[0].name:
            suffix = ""
        elif [column.name for column in shape.values] == ["value"]:
            suffix = leaf.path.removeprefix("value")
        yield entry + suffix, written


def _check_amounts(
    expected: Units, current: Units, action: str, slippage: int, tokens: Denominations
) -> None:
    for receiver, token in {**expected, **current}:
        expected_units = expected.get((receiver, token), 0)
        units = current.get((receiver, token), 0)
        if units < expected_units - abs(expected_units) * slippage // 10_000:
            sign = -1 if units < 0 else 1
            verb = f"{'costs' if units < 0 else 'gives'} {receiver}".strip()
            outcome = (
                f"{verb} {format_amount(sign * units, tokens.get_denomination(token))} "
                "in place of "
                f"{format_short_amount(sign * expected_units, tokens.get_denomination(token))}"
            )
            raise make_stale_error(
                f"{action} now {outcome}",
                units,
                expected_units,
                has_decimals=token in tokens.decimals,
            ).with_code(
                "limit_missed",
                token=token,
                receiver=receiver,
                direction="pay" if units < 0 else "get",
                current=sign * units,
                quoted=sign * expected_units,
            )


def make_stale_error(
    what: str, got: Value, expected: Value, hint: str = "", *, has_decimals: bool = False
) -> Refused:
    """The error for an action whose result is no longer within the user's limits.

    Programs read `got` and `expected` as numbers, so with decimals only the hint can label them.
    """
    error = LimitMissed("StaleTip", what, got=str(got), expected=str(expected), hint=hint)
    if has_decimals:
        add_units_hint(error)
    return error
