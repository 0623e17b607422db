"""Compares the result of an action with the result that the user was shown.

Other people, including the app's author, may change the app's state before the action is signed. It
is not enough to compare what the sender receives and pays. For example, the sender may still pay
the same amount, but a smaller part of it may end up in his new guarded coin, such as a loan.
`SLIPPAGE` in `grail.display.user_input` is the default limit.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fractions import Fraction
from typing import Any, TypeGuard

from grail.client.app_coins import CoinView, CoinViews, serial_of
from grail.client.apps.changes import CoinChanges, difference
from grail.client.maps.reads import updated_parts
from grail.client.maps.views import entry_name, told
from grail.contract.abi.scalars import OWNER
from grail.contract.maps.hashes import Digest
from grail.display import amount, text_of
from grail.display.user_input import SLIPPAGE
from grail.draft.app_call import Called, Planned
from grail.draft.escrow import OpenEscrow
from grail.draft.other_apps import at_route
from grail.errors import LimitMissed, Refused
from grail.markup import is_member
from grail.payments.block_state import charms_at
from grail.payments.session import Session
from grail.protocol.charms.app import App, script_fe
from grail.protocol.charms.state import kind_of
from grail.types import OutPoint
from grail.wallet.named_values import OwnerName

Value = int | bool | str | bytes | list[Any]
Units = Mapping[tuple[str, str], int]
"""Units by receiver and token. The sender has an empty name."""

AGAIN = "make the same call again to accept the present result"
NEW_PREVIEW = "make a new preview with this wallet, and send that"
NEXT_BLOCK = "wait for the next block, which settles the price, and call again"
"""The advice after a missed limit: without a preview, with one, and for a price just moved."""

FASTER = "others were faster"
_OWN = "this wallet has used the app since"
_UNDONE = "an earlier call of the app was undone or displaced"

MOST_SLIPPAGE = 10_000


@dataclass(frozen=True)
class Written:
    """A part of a map's value after an action.

    `change` is None unless it is a number. `is_own` says that the key names the sender.
    `is_update` says that the value depends on a stored one, as with `+=`. `place` has its app,
    its map and its column. `serial` is that of the first coin that the action opens, if any.
    """

    value: Any
    change: int | None
    is_own: bool
    is_update: bool
    place: object = field(default=None, compare=False)
    key: Sequence[int] = field(default=(), compare=False)
    serial: int | None = field(default=None, compare=False)

    def is_renumbered(self, now: Written, was: object, number: object) -> bool:
        """Whether two numbers end with the serials of two writes, and are otherwise the same."""
        if self.serial is None or now.serial is None or not (type(was) is type(number) is int):
            return False
        rest = was - self.serial
        return number == rest + now.serial and (rest % 256 == 0 or rest % 1_000 == 0)

    def has_moved_to(self, now: Written) -> bool:
        """Whether `now` has this write's key, but for the serial of the action's new coin."""
        return self.place == now.place and all(
            was == part or self.is_renumbered(now, was, part)
            for was, part in zip(self.key, now.key, strict=True)
        )


@dataclass(frozen=True)
class Quoted:
    """The result of an action at a certain height. Negative numbers are payments.

    - `own`: what the sender gets, and the contents of the coins and children that it creates.
    - `others`: what other people get, and how the contents of existing coins change.
    - `fields`: the fields of all these coins and children.
    - `written`: what the action writes to maps, by names such as `balances[bob]`.
    - `sender`, `pools`: the sender's script and the apps' pools, for which this is the result.
    - `taken`: what each callee takes from its caller, for itself and for those whom it pays.
    - `closed`: if the action only closes coins of the sender, the numbers in these coins, and in
      the entries that it empties.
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

    @classmethod
    def of(cls, planned: Planned, views: CoinViews) -> Quoted:
        """The result of an action and its callees. Payouts for orders have their own minimums."""
        gets = {("", token): units for token, units in views.gets(planned).items()}
        paid = {
            (who, token): units
            for who, each in others_paid(planned, views).items()
            for token, units in each.items()
        }
        found = _kept(planned, views, planned.sender)
        for each in planned.called:
            name = each.app.shown(each.app.contract.token)
            found = found.with_callee(name, _kept(each, _views_of(each, views), planned.sender))
        app = planned.app
        apps = (app, *(at_route(app, use.route) for use in planned.outcome.way.links.uses))
        apps += tuple(each.app for each in planned.called)
        pools = {each.contract.nft: each.pool.outpoint for each in apps if each.pool}
        own, others = {**gets, **found.own}, {**paid, **found.others}
        found = replace(found, own=own, others=others, sender=planned.sender, pools=pools)
        new = planned.children
        return found.with_children({str(e.contract.token): e.description.name for e in new})

    def with_children(self, classes: Mapping[str, str]) -> Quoted:
        """Name new apps by their classes, given by their ids: a rebuilt call gives them others."""

        def named(value: Any) -> Any:
            if isinstance(value, Written):
                return replace(value, value=named(value.value))
            if isinstance(value, tuple | list):
                return type(value)(map(named, value))
            for id_, name in classes.items() if isinstance(value, str) else ():
                value = value.replace(id_, f"the new {name}") if id_ in value else value
            return value

        parts = ("own", "others", "fields", "written", "taken") if classes else ()
        renamed: Any = {p: {named(k): named(v) for k, v in getattr(self, p).items()} for p in parts}
        return replace(self, **renamed)

    def with_callee(self, name: str, part: Quoted) -> Quoted:
        """Add what the callee `name` does to its coins and its maps, and what it takes."""

        def named(values: Mapping[tuple[str, str], Any]) -> dict[tuple[str, str], Any]:
            return {(f"{coin} of {name}", key): value for (coin, key), value in values.items()}

        return replace(
            self,
            own={**self.own, **named(part.own)},
            others={**self.others, **named(part.others)},
            fields={**self.fields, **named(part.fields)},
            written={**self.written, **{f"{k} of {name}": w for k, w in part.written.items()}},
            taken={**self.taken, **{(name, token): n for (_, token), n in part.taken.items()}},
        )

    def cause(self, now: Quoted, session: Session) -> str:
        """Why the result may be another one `now`, for the start of an error's message."""
        if self.sender != now.sender:
            return "the preview was made for another wallet"
        calls = {
            _calls_between(session, nft, at, now.pools.get(nft), now.sender)
            for nft, at in self.pools.items()
        }
        if found := [each for each in (FASTER, _UNDONE, _OWN) if each in calls]:
            return found[0]
        if (blocks := now.height - self.height) > 0:
            return "a block has passed" if blocks == 1 else f"{blocks:,} blocks have passed"
        return "blocks were undone" if blocks else "the wallet's coins or the fee have changed"

    def is_partly_filled(self, now: Quoted) -> bool:
        """Whether the sender only closes coins of his own, and others have drawn on them since.

        That is a maker who cancels an order. A refusal would leave the rest to the takers, so no
        default limit applies. But his result may fall only in proportion to what was drawn: any
        more comes from a moved price.
        """
        if not (self.closed and now.closed) or min(now.own.values(), default=0) < 0:
            return False
        parts = (Fraction(now.closed.get(key, 0), n) for key, n in self.closed.items() if n > 0)
        if (left := min(parts, default=1)) >= 1:
            return False
        least = left * (10_000 - SLIPPAGE)
        return all(now.own.get(key, 0) >= n * least // 10_000 for key, n in self.own.items())

    def check(self, now: Quoted, action: str, slippage: int, cause: str = FASTER) -> None:
        """Raise `LimitMissed` if the sender's result is worse by more than `slippage`.

        A number under the sender's key in a map counts as a balance: the result is worse if the
        action adds less to that number, and also leaves it lower.
        """
        _check(self.own, now.own, f"{cause}, and {action}", slippage)
        written = self._aligned(now)
        for name, was in self.written.items():
            if was.is_own and was.change is not None:
                entry = written.get(name)
                change = 0 if entry is None else entry.change or 0
                is_lower = entry is None or entry.value < was.value
                if is_lower and change < was.change - abs(was.change) * slippage // 10_000:
                    comes = f"changes {name} by {change:+,} in place of {was.change:+,}"
                    raise stale(f"{cause}, and {action} now {comes}", change, was.change)

    def check_all(self, now: Quoted, action: str, slippage: int, cause: str = FASTER) -> None:
        """As `check`, but also compares payments to other people, fields of coins, and writes."""
        self.check(now, action, slippage, cause)
        _check(self.others, now.others, f"{cause}, and {action}", slippage)
        self._check_taken(now, f"{cause}, and {action}", slippage)
        for (coin, name), was in self.fields.items():
            value = now.fields.get((coin, name), "gone")
            if not self._same(was, value, slippage, now.height - self.height):
                change = f"{name} of {coin} was {told(was)}, is {told(value)}"
                raise stale(f"{action} is not what you were shown: {change}", value, was)
        written = self._aligned(now)
        for name in {**self.written, **written}:
            shown, entry = self.written.get(name), written.get(name)
            if not (
                shown and entry and self._alike(shown, entry, slippage, now.height - self.height)
            ):
                before, after = (each.value if each else "nothing" for each in (shown, entry))
                change = f"it wrote {text_of(before)} to {name}, and now writes {text_of(after)}"
                raise stale(f"{action} is not what you were shown: {change}", after, before)

    def _check_taken(self, now: Quoted, action: str, slippage: int) -> None:
        """Compare what each callee gets, as for any other payee, less what the sender saves.

        An app may trade its own money at a better price, or elsewhere. So a callee that gives
        something back is compared only in the tokens that the sender pays.
        """
        trading = {callee for (callee, _), units in self.taken.items() if units < 0}
        for (callee, token), units in self.taken.items():
            saved = max(now.own.get(("", token), 0) - self.own.get(("", token), 0), 0)
            if units > saved and (callee not in trading or self.own.get(("", token), 0) < 0):
                key = callee, token
                _check({key: units - saved}, {key: now.taken.get(key, 0)}, action, slippage)

    def _aligned(self, now: Quoted) -> dict[str, Written]:
        """Return the writes of `now`. A key with a new coin's serial has the name that was shown.

        That serial changes whenever somebody else opens a coin first.
        """
        rest, aligned = dict(now.written), {}
        for name, was in self.written.items():
            moved = (
                n
                for n, each in rest.items()
                if was.serial != each.serial and was.has_moved_to(each)
            )
            if (match := name if name in rest else next(moved, None)) is not None:
                aligned[name] = rest.pop(match)
        return rest | aligned

    def _alike(self, was: Written, now: Written, slippage: int, blocks: int) -> bool:
        """Whether a write makes the change that the user was shown, or sets the same value.

        For an update only the change counts: half a percent of a large debt can exceed a new loan.
        """
        if was.change is None or now.change is None:
            return bool(was.value == now.value)
        if self._same(was.change, now.change, slippage, blocks):
            return True
        if was.serial != now.serial and (was.value, now.value) == (was.serial, now.serial):
            return True
        is_update = was.is_update or now.is_update
        return not is_update and self._same(was.value, now.value, slippage, blocks)

    def _same(self, was: Value, now: Value, slippage: int, blocks: int) -> bool:
        """Whether a field still has the value that the user was shown, within the limit.

        A field might count blocks, so a change of one for each new block is always allowed. A field
        may also be a deadline, given as a block height. A slippage of half a percent would move
        such a deadline by a month. So if a value is closer to the quote's height than to zero,
        `slippage` applies only to its distance from that height.
        """
        if isinstance(was, list) and isinstance(now, list):
            return all(self._same(a, b, slippage, blocks) for a, b in zip(was, now, strict=True))
        if not (_is_quantity(was) and _is_quantity(now)):
            return was == now
        size = min(abs(was), abs(was - self.height))
        return abs(now - was) <= max(size * slippage // 10_000, blocks)


def _is_quantity(value: Value) -> TypeGuard[int]:
    """Return whether a value may move within a limit. A hash or an `IntEnum` may not."""
    return isinstance(value, int) and not isinstance(value, bool | Digest) and not is_member(value)


def quoted_part(
    changes: CoinChanges,
    written: Mapping[str, Written],
    *,
    height: int,
    sender: int,
    uses_others: bool,
    passed_on: Iterable[Mapping[str, int]] | None,
) -> Quoted:
    """Return what one app's part of a call does to its coins and maps, on any network.

    `uses_others` says that the app calls or deploys another. `passed_on` is None for the app that
    the user calls. For a callee, it has its payments, and what it mints with a minus sign.
    """
    own, others = dict[tuple[str, str], int](), dict[tuple[str, str], int]()
    fields: dict[tuple[str, str], Value] = {}
    if not changes.before:
        own |= {("the pool", token): units for token, units in changes.gains.items()}
        fields |= {
            ("the pool", n): v for n, v in changes.after[0].fields.items() if n != "last_block"
        }
    elif uses_others:  # the app may trade badly
        others |= {("the app", token): units for token, units in changes.gains.items()}
    before, opened = {serial_of(coin): coin.holds for coin in changes.before[1:]}, list[int]()
    for coin in changes.after[1:]:
        held, called = before.get(serial_of(coin)), f"{coin.what} {coin.serial}"
        if held is None:  # its serial number changes if somebody else opens a coin first
            opened.append(coin.serial)
            called = f"the new {coin.what}" + f" ({len(opened)})" * (len(opened) > 1)
        for token, more in difference(held or {}, coin.holds).items():
            (own if held is None else others)[called, token] = more
        fields |= {(called, name): v for name, v in coin.fields.items() if name != "serial"}
    if opened:
        written = {name: replace(each, serial=opened[0]) for name, each in written.items()}
    quoted = Quoted(height, own, others, fields, written)
    if passed_on is not None:
        taken = Counter[tuple[str, str]]()
        for units in (*passed_on, *(coin.holds for coin in changes.after)):
            taken.update({("", token): n for token, n in units.items()})
        for coin in changes.before:
            taken.subtract({("", token): n for token, n in coin.holds.items()})
        return replace(quoted, taken=dict(taken))
    ended = changes.ended
    is_own = ended and all(_names(coin, sender) for coin in ended)
    if uses_others or len(changes.after) > 1 or not is_own:
        return quoted
    closed = {("", name): -w.change for name, w in written.items() if w.change and not w.value}
    for coin in ended:
        numbers = {**coin.fields, **{f"holds {token}": n for token, n in coin.holds.items()}}
        closed |= {
            (f"{coin.what} {coin.serial}", k): n for k, n in numbers.items() if _is_quantity(n)
        }
    return replace(quoted, closed=closed)


def _names(coin: CoinView, owner: int) -> bool:
    return any(isinstance(v, OwnerName) and v.number == owner for v in coin.fields.values())


def _kept(call: Planned | Called, views: CoinViews, sender: bytes) -> Quoted:
    """Return `quoted_part` for a call on a chain. `sender` is the user's script."""
    links, passed_on = call.outcome.way.links, None
    if isinstance(call, Called):
        minted = {call.app.shown(call.app.contract.token): -call.outcome.minted}
        passed_on = [minted, *views.paid(call.outcome, ()).values()]
    return quoted_part(
        CoinChanges.of(call, views),
        dict(_written(call, views, sender)),
        height=call.app.height,
        sender=script_fe(sender),
        uses_others=bool(links.calls or links.requests),
        passed_on=passed_on,
    )


def _views_of(callee: Called, views: CoinViews) -> CoinViews:
    return CoinViews(views._session, callee.app, "")  # noqa: SLF001 -- views of the same machine


def others_paid(planned: Planned, views: CoinViews, escrows: Sequence[OpenEscrow] = ()) -> Any:
    """Return what people other than the sender get from an action and from its callees."""
    found = views.paid(planned.outcome, escrows, planned.sender)
    for each in planned.called:
        for who, gets in _views_of(each, views).paid(each.outcome, (), planned.sender).items():
            if who not in found:
                found[who] = gets
                continue
            found[who].update({t: found[who].get(t, 0) + units for t, units in gets.items()})
    return found


def _calls_between(
    session: Session, nft: App, at: OutPoint, now: OutPoint | None, sender: bytes
) -> str:
    """Return who has made the calls that lead from one pool of an app to a later one; else ""."""
    ledger, found = session.ledger, ""
    while at != now:
        txid = ledger.spender(at)
        if txid is None or (tx := ledger.ever_seen(txid)) is None:
            return _UNDONE
        parents = ((ledger.ever_seen(i.outpoint.txid), i.outpoint.vout) for i in tx.inputs)
        if not any(made and made.outputs[vout].script == sender for made, vout in parents):
            return FASTER
        outputs = map(tx.outpoint, range(len(tx.outputs)))
        pools = (each for each in outputs if kind_of(charms_at(session, each).get(nft)) == 0)
        at, found = next(pools, tx.outpoint(0)), _OWN
    return found


def enough_slippage(check: Callable[[int], object]) -> int | None:
    """Return the smallest slippage with which `check` raises no `Refused`; None if none does."""

    def passes(slippage: int) -> bool:
        try:
            check(slippage)
        except Refused:
            return False
        return True

    found = bisect_left(range(MOST_SLIPPAGE + 1), True, key=passes)
    return found if found <= MOST_SLIPPAGE else None


def missed_hint(first: str, check: Callable[[int], object], allow: str = "") -> str:
    """Return the hint for a missed limit: the advice `first`, and how to `allow` the result.

    By default, that is the slippage with which `check` passes, if there is one.
    """
    if not allow and (enough := enough_slippage(check)) is not None:
        allow = f"allow this result with slippage={enough} or --slippage {enough}"
    return f"{first}; or {allow}" if allow else first


def _written(
    call: Planned | Called, views: CoinViews, user: bytes
) -> Iterator[tuple[str, Written]]:
    sender = OWNER, script_fe(user)
    updated = updated_parts(call.outcome, call.app.description.maps)
    for write in call.outcome.writes:
        shape, name = write.shape, entry_name(write.shape, write.key, views.part)
        is_own = sender in zip((c.abi for c in shape.keys), write.key, strict=True)
        parts = zip(shape.values, write.old or shape.zeros, write.new or shape.zeros, strict=True)
        for i, (column, old, new) in enumerate(parts):
            change = new - old if column.is_number else None
            part = f"{name}.{column.name}" if len(shape.values) > 1 else name
            is_update = (shape.name, write.key, i) in updated
            place = call.app.contract, shape.name, column.name
            yield (
                part,
                Written(views.part(column, new), change, is_own, is_update, place, write.key),
            )


def _check(before: Units, now: Units, action: str, slippage: int) -> None:
    for who, token in {**before, **now}:
        was, units = before.get((who, token), 0), now.get((who, token), 0)
        if units < was - abs(was) * slippage // 10_000:
            gives = f"gives {who}".strip()
            comes = f"{gives} {amount(units, token)} in place of {was:,}"
            if units < 0:
                costs = f"costs {who}".strip()
                comes = f"{costs} {amount(-units, token)} in place of {-was:,}"
            raise stale(f"{action} now {comes}", units, was)


def stale(what: str, got: Value, expected: Value, hint: str = "") -> Refused:
    """The error for an action whose result is no longer within the user's limits."""
    return LimitMissed("StaleTip", what, got=str(got), expected=str(expected), hint=hint)
