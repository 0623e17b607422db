"""Warns of operations that the compiler rejects in an action, but that Python silently accepts."""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, KeysView, Mapping, ValuesView
from collections.abc import Set as AbstractSet
from functools import partial
from itertools import islice
from operator import not_, truth
from types import GeneratorType, MethodType
from typing import Any

from grail.contract.audit.evaluation import kinds
from grail.contract.audit.map_views import LazyEntries
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.vacuity import results
from grail.contract.audit.vacuity.names import ActionName
from grail.contract.audit.view_values import decode_view_value
from grail.contract.audit.views import View, is_changed_coin, is_required_field
from grail.contract.datatypes.values import NOBODY, Owner, Token
from grail.contract.language.doubts import Doubt
from grail.contract.reflection.bytecode_hooks import HookedOperation, HookSite
from grail.contract.reflection.source_text import read_line

_KEY_METHODS = frozenset({"get", "has", "count", "index"})
_SET_METHODS = frozenset({"isdisjoint", "issubset", "issuperset", "intersection", "difference"})
_STEP_METHODS = frozenset({"gets", "flows", "has_got", "allows"})
LOOKUP_METHODS = _KEY_METHODS | _SET_METHODS | _STEP_METHODS
"""The methods whose first argument is checked. For one of a wrong type, they just find nothing."""

MAX_ITEMS = 8
"""Maximum number of a collection's items whose types are checked, so that a lookup stays cheap."""

_COLLECTIONS = (list, tuple, set, frozenset, dict, KeysView, ValuesView)


class CheckedMethod(partial[Any]):
    """One of `LOOKUP_METHODS` with its check. It never calls its arguments."""


class CheckedTruthTest(partial[bool]):
    """`bool` or the like with its check. It accepts a map's proxy."""


class OperandChecker:
    """Collects the `doubts` about one invariant. They show no values, which may be secret."""

    def __init__(self, chain: AuditChain, step_class: type) -> None:
        self._chain = chain
        self._step_class = step_class
        self.doubts: set[Doubt] = set()
        self.unreached_hooks: set[object] = set()
        """The checks in the invariant's code that have not run yet."""

    def track_hook(self, hook: Callable[[Any], Any]) -> Callable[[Any], Any]:
        """Return a hook that is in `unreached_hooks` until its first call."""
        self.unreached_hooks.add(hook)

        def run_hook(value: Any) -> Any:
            self.unreached_hooks.discard(hook)
            return hook(value)

        return run_hook

    def make_hook(self, site: HookSite) -> Callable[[tuple[Any, ...]], None]:
        """Return the function that checks the operands at a site."""
        checks: Mapping[HookedOperation, Callable[..., None]] = {
            HookedOperation.EQUALITY: self._check_equality,
            HookedOperation.IDENTITY: self._check_identity,
            HookedOperation.ORDER: self._check_numeric,
            HookedOperation.ARITHMETIC: self._check_numeric,
            HookedOperation.MEMBERSHIP: self._check_membership,
            HookedOperation.SUBSCRIPT: self._check_subscript,
            HookedOperation.TRUTH: self._check_truth,
            HookedOperation.NONE_TEST: self._check_none_test,
            HookedOperation.UNUSED_COMPARISON: self._report_unused,
        }
        check = checks[site.operation]
        return self.track_hook(lambda operands: check(site, *operands))

    def watch_lookup_method(self, site: HookSite, read: Callable[[Any], Any], owner: Any) -> Any:
        """Return `read(owner)`. A method of a collection or of `step` then checks its argument."""
        method = read(owner)
        classes = self._step_class if site.attribute in _STEP_METHODS else _COLLECTIONS
        if not callable(method) or not isinstance(owner, classes):
            return method

        def call_checked(*args: Any, **kwargs: Any) -> Any:
            argument = args[0] if args else kwargs.get("who")
            if site.attribute in _STEP_METHODS:
                self._check_kinds(site, argument, self._chain.owner)
            elif site.attribute in _SET_METHODS:
                self._check_common_items(site, owner, argument)
            else:
                self._check_membership(site, argument, owner)
            if site.attribute == "allows":
                self._check_action_arguments(site, *args, **kwargs)
            return method(*args, **kwargs)

        return CheckedMethod(call_checked)

    def _check_action_arguments(self, site: HookSite, /, *args: Any, **given: Any) -> None:
        given.pop("who", None)
        action = str(args[1] if len(args) > 1 else given.pop("action", ""))
        method = self._chain.plain.methods.get(action)
        if method is None:
            return
        examples: dict[object, int] = {Owner: self._chain.owner, Token: self._chain.token}
        for name, value in given.items():
            # A loop over several actions may give each of them the arguments of all.
            if not any(name in each.types for each in self._chain.plain.methods.values()):
                hint = f"the parameters of {action} are: {', '.join(method.types) or 'none'}"
                self._report(site, f"step.allows ignores the argument {name!r}", hint)
            elif isinstance(value, str) and method.types.get(name) in (Owner, Token):
                self._check_kinds(site, value, examples[method.types[name]])

    def watch_quantifier(self, site: HookSite, adapt: Callable[[Any], Any], callee: Any) -> Any:
        """Return `adapt(callee)`; or an `all`, `any`, `sum` or `bool` that checks its input."""
        if callee is bool or callee is truth or callee is not_:
            return CheckedTruthTest(self._test_truth, site, callee)
        if callee is sum:
            return partial(self._sum_checked, site)
        if callee is not all and callee is not any:
            return adapt(callee)

        def check_item(item: object) -> object:
            if type(item) is not bool:
                self._check_condition(site, item)
            return item

        return lambda items: callee(map(check_item, items))

    def _test_truth(self, site: HookSite, test: Callable[..., bool], /, *args: object) -> bool:
        # As with `if`, `bool(conditions)` may ask whether a list has any.
        if args and isinstance(args[0], MethodType | GeneratorType):
            self._check_condition(site, args[0])
        return test(*args)

    def _sum_checked(self, site: HookSite, items: Any, /, start: Any = 0) -> Any:
        if isinstance(items, dict):
            kind = kinds.classify_value(self._chain, next(filter(None, items), None))
            if kind in (kinds.OWNER, kinds.TOKEN):
                self._report(site, "this adds the keys of a map", "sum its .values() instead")
        return sum(items, start)

    def _check_none_test(self, site: HookSite, owner: object, _key: object = None) -> None:
        name = site.attribute
        if isinstance(owner, self._step_class) and name == "action":
            self._report(site, "step.action is never None", "write `not step.action`")
        elif isinstance(owner, View) and is_required_field(owner, name):
            hint = "compare it with its empty value, such as NOBODY or 0"
            self._report(site, f"the field {name} is never None", hint)
        elif isinstance(owner, LazyEntries) and not name and not owner.may_hold_none:
            self._report(site, "a value of this map is never None", "test the key with `in`")

    def _report(self, site: HookSite, problem: str, hint: str) -> None:
        self.doubts.add(Doubt(site.line, problem, hint))

    def _report_unused(self, site: HookSite) -> None:
        self._report(site, "this comparison has no effect", "write `assert` or `return` before it")

    def _check_kinds(self, site: HookSite, left: object, right: object) -> None:
        mismatch = kinds.find_mismatch(self._chain, left, right)
        if mismatch is None:
            return
        hint = "use values of the same type"
        if kinds.METHOD in mismatch:
            hint = "call the method"
        elif kinds.EXTERNAL in mismatch or not kinds.IDS.isdisjoint(mismatch):
            hint = "take owners and tokens from the app's fields, its maps or `step`, or use NOBODY"
        self._report(site, f"{mismatch[0]} never matches {mismatch[1]}", hint)

    def _check_equality(self, site: HookSite, left: Any, right: Any) -> None:
        if type(left) is int and type(right) is int:
            return
        for action, other in (left, right), (right, left):
            if type(action) is ActionName and (isinstance(other, str) or callable(other)):
                return  # it records these itself
        self._check_kinds(site, left, right)
        if isinstance(left, View):
            self._check_changed_coin(site, left, [right])
        elif isinstance(left, list | tuple) and isinstance(right, list | tuple):
            for item, other in zip(left, right, strict=False):
                self._check_changed_coin(site, item, [other])
        elif isinstance(left, ValuesView) and isinstance(right, ValuesView):
            self._report(site, "the values() of two maps are never equal", "compare the maps")
        elif isinstance(left, AbstractSet | dict):
            self._check_common_items(site, left, right)

    def _check_changed_coin(self, site: HookSite, coin: object, others: Collection[Any]) -> None:
        if isinstance(coin, View) and any(is_changed_coin(coin, other) for other in others):
            self._report(
                site,
                "a coin or an app that has changed does not equal its earlier state",
                "compare `.serial` to find the same coin, or compare fields to find a change",
            )

    def _check_identity(self, site: HookSite, left: object, right: object) -> None:
        if left is right or left is None or right is None:
            return
        # `a is not b` is right for two items of one list, so it must disagree with `==`.
        are_values = all(isinstance(side, int | str | bytes | View) for side in (left, right))
        if left is NOBODY or right is NOBODY or (are_values and left == right):
            self._report(
                site, "`is` compares the identity of objects, not their values", "write == or !="
            )
        elif not isinstance(right, bool):
            self._check_kinds(site, left, right)
            self._check_changed_coin(site, left, [right])

    def _check_numeric(self, site: HookSite, left: Any, right: Any) -> None:
        if type(left) is int and type(right) is int:
            return
        if isinstance(left, AbstractSet):
            self._check_common_items(site, left, right)
        elif isinstance(left, int | float) and isinstance(right, int | float):
            sides = {kinds.classify_value(self._chain, side) for side in (left, right)}
            # `a < b` visits each pair of owners once, and `NOBODY` among them is 0.
            is_sorting = len(sides) == 1 or (kinds.OWNER in sides and not (left and right))
            if site.operation is HookedOperation.ORDER and is_sorting:
                return
            for kind in sides & {kinds.OWNER, kinds.TOKEN}:
                hint = "for an amount, write self.holds(token) or step.gets(who, token)"
                self._report(site, f"{kind} is used as a number", hint)

    def _check_subscript(self, site: HookSite, collection: object, key: object) -> None:
        if isinstance(collection, dict):
            self._check_membership(site, key, collection)

    def _check_membership(self, site: HookSite, item: Any, collection: Any) -> None:
        if isinstance(collection, LazyEntries):
            self._check_key(site, item, collection)
        elif type(item) is ActionName:
            if type(collection) is str:  # without its comma, `in ("buy")` searches a string
                item.used.actions.update(re.findall(r"\w+", collection))
            elif isinstance(collection, _COLLECTIONS):
                item.record_names(collection)
        elif isinstance(collection, _COLLECTIONS):
            self._check_changed_coin(site, item, collection)
            others = [other for other in islice(collection, MAX_ITEMS) if other is not None]
            mismatches = [kinds.find_mismatch(self._chain, item, other) for other in others]
            for other, mismatch in zip(others, mismatches, strict=True):
                # A record has items of several types, of which one may match.
                is_name = mismatch == (kinds.OWNER, "a string") and type(other) is str
                is_name = is_name and not isinstance(collection, dict)  # such as a key "total"
                if mismatch and (all(mismatches) or is_name or kinds.EXTERNAL in mismatch):
                    self._check_kinds(site, item, other)

    def _check_common_items(self, site: HookSite, left: Any, right: Any) -> None:
        if not isinstance(left, _COLLECTIONS) or not isinstance(right, _COLLECTIONS):
            return
        for items, collection in (left, right), (right, left):
            if not isinstance(items, LazyEntries):
                for item in islice(items, MAX_ITEMS):
                    self._check_membership(site, item, collection)

    def _check_key(self, site: HookSite, key: object, entries: LazyEntries) -> None:
        if key is None:  # `step.sender` while blocks pass
            return
        types = entries.key_types
        parts = key if len(types) > 1 and isinstance(key, tuple) else (key,)
        if len(parts) != len(types):
            problem = f"the keys of this map have {len(types)} parts, got {len(parts)}"
            self._report(site, problem, "pass all parts of the key, as a tuple")
            return
        chain = self._chain
        examples = {Owner: chain.owner, Token: chain.token}
        for part, type_ in zip(parts, types, strict=True):
            if hasattr(type_, "RANGE"):
                example: object = 1  # 0 could stand for `NOBODY`
            else:
                example = examples.get(type_) or decode_view_value(chain, type_, 0)
            self._check_kinds(site, part, example)

    def _check_truth(self, site: HookSite, value: object) -> None:
        if type(value) is bool:
            return
        # A variable may hold a method or None, and `if conditions:` may ask whether there are any.
        is_asserted = re.match(r"\s*assert\b(?! not\b)", read_line(*site.line))
        is_method = site.attribute and isinstance(value, MethodType)
        if is_asserted or is_method or isinstance(value, GeneratorType):
            self._check_condition(site, value)

    def _check_condition(self, site: HookSite, value: object) -> None:
        if isinstance(value, MethodType):
            self._report(site, f"{kinds.METHOD} is always true", "call the method")
        elif isinstance(value, GeneratorType) or results.hides_false(value):
            problem = f"a {type(value).__name__} is true whatever it contains"
            self._report(site, problem, "join its conditions with all() or any()")
