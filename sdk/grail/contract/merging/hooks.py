"""What rewritten code calls, and the versions of `min`, `any` and others whose branches merge."""

from __future__ import annotations

import operator
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from enum import Enum, EnumType, Flag
from functools import lru_cache, partial, reduce
from itertools import accumulate, starmap
from types import BuiltinMethodType, CodeType, FunctionType, MethodType, ModuleType
from typing import Any, NoReturn

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.debug.recompile import recompiled, text_of_file
from grail.contract.description import OPPOSITE
from grail.contract.forms.containers import FormedMap, PackedList
from grail.contract.forms.enums import Choice, Flags, choice_of
from grail.contract.forms.references import is_tracked
from grail.contract.functions.text_length import length
from grail.contract.language.edition import Correction
from grail.contract.language.running import NO_ITEM, merging
from grail.contract.language.texts import unmarked
from grail.contract.list_fields import Cells
from grail.contract.maps.entries import Entries
from grail.contract.merging import bools, by_value, enum_tests, states
from grail.contract.merging.flow import Block, Flow
from grail.contract.merging.leaks import Cached
from grail.contract.merging.numbers import Kind, Mixed, parts_of, unmasked
from grail.contract.merging.plan import ITERATORS, CannotMerge, Exact, origins_of
from grail.contract.merging.rewrite import rewrite
from grail.contract.other_apps.reads import OtherMap
from grail.contract.reflection import traced_code
from grail.contract.traced.refusals import RefusedHere
from grail.contract.values import Condition, Id, Number, Signed, Text, misused, state_that
from grail.contract.watching import set_order
from grail.zk import location
from grail.zk.circuit import enforce_zero

MAX_ROUNDS = 256
"""Maximum number of rounds of a `while` loop whose test is unknown when the app is compiled."""

IDLE_ROUNDS, IDLE_CONSTRAINTS = 4, 10_000
"""A `while` loop is refused sooner if it counts nothing: once so many rounds, with so many
constraints in all, have changed no constant among the variables of its function."""


def _flow() -> Flow:
    found: Flow = merging.get()
    return found


def _same(value: Any = None) -> Any:
    return value


def _refuse(message: object) -> NoReturn:
    raise RefusedHere(unmarked(str(message)) or "does not hold", *location.app_line())


def truth(value: Any) -> Condition | bool:
    """As `bool`, but a condition that is unknown stays a condition."""
    value = value != 0 if isinstance(value, Number) else value
    value = value._truth() if isinstance(value, Choice) else value  # noqa: SLF001
    is_open = isinstance(value, Condition) and value.answer is None
    return value if is_open and not value.element.is_constant else bool(value)


def negated(test: Condition | bool) -> Condition | bool:
    """Return the opposite of a result of `truth`."""
    if not isinstance(test, Condition):
        return not test
    opposite = Condition.__invert__(test)
    opposite.compared = {OPPOSITE.get(role, role): side for role, side in test.compared.items()}
    return opposite


def branch(test: Any, then: Block, otherwise: Block = _same) -> Any:
    """`then() if test else otherwise()`."""
    if isinstance(found := truth(test), bool):
        return then() if found else otherwise()
    return _flow().branch(found, then, otherwise)


def _choose(test: Any, if_true: object, if_false: object) -> Any:
    return branch(test, partial(_same, if_true), partial(_same, if_false))


def boolean(value: Any = False, /) -> Any:
    """`bool(value)`. Python can compute with the result, so it is a merged constant."""
    found = _choose(test := truth(value), if_true=True, if_false=False)
    if isinstance(found, Condition) and isinstance(test, Condition):
        found.compared = test.compared
    return found


def inverted(value: Any) -> Any:
    """`~value`."""
    if isinstance(value, bool | Condition):
        _flow().plan.need(Exact.BOOLS)
    return ~value


def _deciding(first: Any, known: Condition) -> Block:
    """Return the side of `and` or `or` on which the first operand is the result."""
    if not isinstance(first, Condition):
        return partial(_same, first)
    is_condition = Exact.BOOLS in _flow().plan.exact and not bools.may_be_bool(first)
    return partial(_same, known if is_condition else bool(known))


def both(first: Any, rest: Block) -> Any:
    """`first and rest()`."""
    second: list[object] = []

    def remembered() -> object:
        second.append(rest())
        return second[0]

    flow = _flow()
    with flow.keeping(rest):
        found = branch(first, remembered, _deciding(first, bools.FALSE))
    is_new = isinstance(found, Condition) and second and found is not second[0]
    is_new = is_new and found is not bools.FALSE
    if is_new and all(isinstance(each, Condition) for each in (first, *second)):
        vars(found)["conjuncts"] = first, *second  # a rule then shows the comparison that fails
    return found


def either(first: Any, rest: Block) -> Any:
    """`first or rest()`."""
    return branch(first, _deciding(first, bools.TRUE), rest)


def _any(items: Iterable[Any]) -> Any:
    flow = _flow()

    def search() -> bool:
        for item in items:
            branch(item, partial(flow.jump, "found", value=True))
        return False

    return flow.scope("found", search)


def _all(items: Iterable[Any]) -> Any:
    return boolean(negated(truth(_any(negated(truth(each)) for each in items))))


def _contains(item: Any, among: Any) -> Any:
    if isinstance(among, Flags) or (isinstance(among, Flag) and isinstance(item, Flags)):
        flags = among if isinstance(among, Flags) else item.assigned(among)
        return boolean(flags.__contains__(item))
    if isinstance(item, Choice) and isinstance(among, set | frozenset | EnumType):
        return item._cases(among.__contains__)  # noqa: SLF001
    if _is_merged_enum_test(item, among):
        return _any(_equal(each, item) for each in enum_tests.list_values(among))
    if isinstance(among, Entries | OtherMap | FormedMap):
        return boolean(among.has(item))
    if isinstance(among, Cells) and among.items and isinstance(among[0], Id):
        return boolean(reduce(operator.or_, [each == item for each in among]))
    if isinstance(among, tuple | list | Cells | range) and isinstance(
        item, Number | Id | Condition | int | str | tuple
    ):
        if isinstance(among, range) and not isinstance(item, Number):
            return item in among
        return _any(_equal(each, item) for each in among)
    if type(among) is dict and _is_lookup(among, item):
        return by_value.look_up(dict.fromkeys(among, True), item, _equal, bool)
    return item in among


def _is_merged_enum_test(item: object, among: object) -> bool:
    if type(among) is not EnumType or not _flow().plan.merges_enum_tests:
        return False
    return enum_tests.is_unknown_value(item) and enum_tests.has_fixed_values(among)


def _is_lookup(table: object, key: object) -> bool:
    is_table = type(table) in {dict, tuple, list, range}
    return is_table and _flow().plan.by_value and by_value.is_unknown(key)


def _check_key(table: Any, key: object) -> None:
    """Raise as Python does, on an execution path for the calls whose key a table lacks."""
    is_dict = type(table) is dict
    present = dict.fromkeys(table, True) if is_dict else [True] * len(table)
    if not by_value.look_up(present, key, _equal, bool):
        raise KeyError(NO_ITEM) if is_dict else IndexError(NO_ITEM)


def _get_item(table: dict[Any, Any], key: object, default: object = None, /) -> Any:
    if not _is_lookup(table, key):
        return table.get(key, default)
    return by_value.look_up(table, key, _equal, partial(_same, default))


def _extreme(plain: Callable[..., Any], beats: str) -> Callable[..., Any]:
    def better(best: Any, item: Any) -> Any:
        return _choose(_compared(beats, item[0], best[0]), item, best)

    def run(*given: Any, key: Any = None, **named: Any) -> Any:
        flow, items = _flow(), given[0] if len(given) == 1 else given

        def best(among: Iterable[Any]) -> Any:
            keyed = (_keyed(each, key) for each in among)
            if named.keys() - {"default"} or (first := next(keyed, None)) is None:
                return plain((), **named)
            return reduce(better, keyed, first)[1]

        if Exact.ORDER in flow.plan.exact:
            return best(items)
        if key is None or not isinstance(items, Iterator):
            return best([*items])
        has_effect, result = flow.has_effect(lambda: best([*items]), key)
        if has_effect:
            flow.plan.need(Exact.ORDER)
        return result

    return run


def _keyed(item: Any, key: Any) -> tuple[Any, Any]:
    return item if key is None else merged(key)(item), item


def _is_known(value: object) -> bool:
    if isinstance(value, tuple | list):
        return all(map(_is_known, value))
    return not isinstance(value, Number | Condition | Id)


def _sorted(given: Iterable[Any], /, *, key: Any = None, reverse: bool = False) -> list[Any]:
    """A stable sort that compares and swaps neighbours."""
    items = [_keyed(each, key) for each in given]
    if all(_is_known(each) for each, _ in items):
        return [item for _, item in sorted(items, key=operator.itemgetter(0), reverse=reverse)]
    for end in range(1, len(items)):
        for at in range(end, 0, -1):
            a, b = items[at - 1 : at + 1]
            swaps = _compared("Lt", a[0], b[0]) if reverse else _compared("Lt", b[0], a[0])
            items[at - 1 : at + 1] = _choose(swaps, (b, a), (a, b))
    return [item for _, item in items]


def _sort(items: list[Any] | Cells, /, **how: Any) -> None:
    items[:] = _sorted(items, **how)


def _count(items: Iterable[Any], item: Any, /) -> Any:
    return sum(_choose(_equal(each, item), 1, 0) for each in items)


def _index(items: Any, item: Any, /, *span: int) -> Any:
    if span or (isinstance(items, Cells) and items.items and isinstance(items[0], Id)):
        return items.index(item, *span)
    flow = _flow()

    def search() -> NoReturn:
        for at, each in enumerate(items):
            branch(_equal(each, item), partial(flow.jump, "found", at))
        _refuse("the value is not in the list")

    return flow.scope("found", search)


def _get(entries: Entries, key: object, default: Any = None) -> Any:
    value = entries[key]
    if isinstance(value, Number) and (type(default) is int or isinstance(default, Number)):
        return entries.get(key, default)
    return _choose(entries.has(key), value, default)


def _pop(entries: Entries, key: object, *default: Any) -> Any:
    if not default:
        return entries.pop(key)
    value = _get(entries, key, *default)
    entries.has(key)  # as `pop` does, this tells the map that keys must leave
    del entries[key]
    return value


def _asking(question: Callable[..., Any]) -> Callable[..., Any]:
    """A merged constant has no single length or type."""

    def ask(value: Any, /, *more: Any) -> Any:
        if origins := origins_of(value):
            raise CannotMerge(origins, "the length or type of a value that depends on a condition")
        return question(value, *more)

    return ask


def _getattr(owner: Any, name: str, /, *default: Any) -> Any:
    if default and Correction.EXACT_MERGING.applies and not _asking(hasattr)(owner, name):
        return default[0]
    value = getattr(owner, name, *default)
    return _cached(owner, name, value) if isinstance(value, Cached) else value


def _cached(coin: Any, name: str, cached: Cached) -> Any:
    """Read a `cached_property` that a side has filled. Elsewhere, Python may compute it anew."""
    flow, (value, guard) = _flow(), cached.unwrapped()
    if not flow.holds(guard):
        size = len(flow.circuit.constraints)
        try:
            has_effect, anew = flow.has_effect(partial(getattr(type(coin), name).func, coin))
        except Exception:  # noqa: BLE001 -- the forked method meets it again
            cached.must_fork()
        if has_effect or len(flow.circuit.constraints) != size or not _is_same(value, anew):
            cached.must_fork()
    return value


def _is_same(a: Any, b: Any) -> bool:
    """Return whether two values are equal for all calls."""
    if a is b or type(a) is not type(b):
        return a is b
    if isinstance(a, tuple | list | dict):
        x, y = ([*n.items()] if isinstance(n, dict) else n for n in (a, b))
        return len(x) == len(y) and all(map(_is_same, x, y))
    if type(a) in {Number, Signed}:
        return bool(a.element.terms == b.element.terms) and not states.is_fresh(b)
    return isinstance(a, int | str | bytes | range | frozenset) and a == b


def changing(owner: Any) -> Any:
    """Return an object whose attribute is about to be assigned."""
    if isinstance(owner, ModuleType) or (states.belongs_to_sdk(owner) and not is_tracked(owner)):
        _flow().leak()
    return owner


def _applying(apply: Callable[..., Any], at: int) -> Callable[..., Any]:
    """The argument at this position is a function, which Python's own code calls."""
    return lambda *given, **named: apply(
        *(merged(each) if i == at else each for i, each in enumerate(given)), **named
    )


_BUILT_IN: Mapping[int, Callable[..., Any]] = {
    id(min): _extreme(min, "Lt"),
    id(max): _extreme(max, "Gt"),
    id(any): _any,
    id(all): _all,
    id(bool): boolean,
    id(sorted): _sorted,
    id(getattr): _getattr,
    id(setattr): lambda owner, *more: setattr(changing(owner), *more),
    **dict.fromkeys(map(id, (operator.inv, operator.invert)), inverted),
    **{id(each): _asking(each) for each in (length, type, hasattr)},
    **{id(each): _applying(each, 0) for each in (map, reduce, starmap)},
    id(accumulate): _applying(accumulate, 1),
}

_OF_LISTS: Mapping[str, Callable[..., Any]] = {"sort": _sort, "count": _count, "index": _index}
_OF_MAPS: Mapping[str, Callable[..., Any]] = {"get": _get, "pop": _pop}

_NEUTRAL: Mapping[int, object] = {
    id(sum): 0,
    id(_any): False,
    id(_all): True,
    id(by_value.BUILT_IN[id(sum)]): 0,
}


def _are_rows(a: object, b: object, name: str) -> bool:
    """Return whether the method `name` compares two values item by item."""
    return any(
        isinstance(a, of) and isinstance(b, of)
        for of in (tuple, list)
        if getattr(type(a), name) is getattr(type(b), name) is getattr(of, name)
    )


def _equal(a: Any, b: Any) -> Any:
    """`a == b` as a list tests it: an item is equal to itself."""
    return a is b or _compared("Eq", a, b)


def _may_be_constant(value: object) -> bool:
    if isinstance(value, Number):
        return Kind.INT in parts_of(value)
    is_text = isinstance(value, Text) and bool(origins_of(value))
    return is_text or isinstance(value, int | str | bools.MergedBool)


def _compared_values(op: Callable[[Any, Any], Any], *sides: Any) -> Any:
    result = op(*(n.as_stored() if isinstance(n, bools.MergedBool) else n for n in sides))
    is_open = Exact.BOOLS in _flow().plan.exact and isinstance(result, Condition)
    if is_open and all(map(_may_be_constant, sides)):
        return bools.marked(result, origins_of(*sides))
    return result


def _compared_members(name: str, a: Any, b: Any) -> Any:
    """Compare two values, of which at least one is an unknown member of an enum."""
    member, other = (a, b) if isinstance(a, Choice) else (b, a)
    is_alike = member._is_alike(other)  # noqa: SLF001
    if name in {"Is", "IsNot"} or (is_alike and name in {"Eq", "NotEq"}):
        test = is_alike and truth(member == other)
        return boolean(test if name in {"Is", "Eq"} else negated(test))
    return member._cases(lambda m: _compared(name, *((m, b) if member is a else (a, m))))  # noqa: SLF001


def _raises_if_missing() -> bool:
    return _flow().plan.raises_in_try and _flow().is_in_try()


def _member(enum: Any, value: Any) -> Any:
    """`enum(value)`."""
    if not isinstance(value, Number | Id):
        return enum(value)
    if _raises_if_missing() and enum_tests.is_unknown_value(value):
        if not enum_tests.has_fixed_values(enum):
            return enum(value)  # a compile error: only Python knows which values it accepts
        if not _contains(value, enum_tests.list_values(enum)):
            return enum(object())  # Python's own `ValueError`
    member = choice_of(enum).with_value(value)
    return member if enum in _flow().plan.enums else member._cases(_same)  # noqa: SLF001


def _compared(name: str, a: Any, b: Any) -> Any:
    if name in {"In", "NotIn"}:
        found = _contains(a, b)
        return found if name == "In" else boolean(negated(truth(found)))
    if isinstance(a, Choice) or isinstance(b, Choice):
        return _compared_members(name, a, b)
    op = _OPERATORS[name]
    if name in {"Is", "IsNot"}:
        if (isinstance(a, Enum) or isinstance(b, Enum)) and (origins := origins_of(a, b)):
            raise CannotMerge(origins, "`is` with a member of an enum that no field has")
        return op(a, b)
    if not _are_rows(a, b, f"__{op.__name__}__"):
        return _compared_values(op, *unmasked(a, b))
    flow, is_order = _flow(), name not in {"Eq", "NotEq"}
    if not is_order and type(a) is list and len(a) != len(b):
        return name == "NotEq"

    def decide(x: Any, y: Any) -> None:
        flow.jump("decided", boolean(_compared(name, x, y)) if is_order else name == "NotEq")

    def search() -> Any:
        for x, y in zip(a, b, strict=False):
            branch(_equal(x, y), _same, partial(decide, x, y))
        return op(len(a), len(b))

    return flow.scope("decided", search)


_OPERATORS: Mapping[str, Callable[[Any, Any], Any]] = {
    "Lt": operator.lt,
    "LtE": operator.le,
    "Gt": operator.gt,
    "GtE": operator.ge,
    "Eq": operator.eq,
    "NotEq": operator.ne,
    "Is": operator.is_,
    "IsNot": operator.is_not,
}


def compare(ops: Sequence[str], left: Any, right: Any, *rest: Block) -> Any:
    """A chain of comparisons. Each further operand is computed when it is needed."""
    found = _compared(ops[0], left, right)
    if not rest:
        return found
    with _flow().keeping(rest):
        return both(found, lambda: compare(ops[1:], right, rest[0](), *rest[1:]))


def merged(called: Any) -> Any:
    """Return the version of a function or a method whose branches merge. Other values stay."""
    if isinstance(called, MethodType | BuiltinMethodType):
        owner = called.__self__
        if getattr(called, "__name__", "") == "cache_clear":
            _flow().leak()
        is_list = type(owner) in {list, tuple, Cells, PackedList}
        methods = _OF_LISTS if is_list else _OF_MAPS if isinstance(owner, Entries) else {}
        if own := methods.get(getattr(called, "__name__", "")):
            return partial(own, owner)
        if type(owner) is dict and called.__name__ == "get" and _flow().plan.by_value:
            return partial(_get_item, owner)
    if id(called) in by_value.BUILT_IN and _flow().plan.by_value:
        return by_value.BUILT_IN[id(called)]
    if isinstance(called, EnumType) and _flow().plan.by_value:
        return partial(_member, called)
    if isinstance(called, type) and hasattr(called, "__post_init__") and _flow().plan.enums:
        return partial(_constructed, called)
    if type(called) is partial:
        return partial(merged(called.func), *called.args, **called.keywords)
    if isinstance(called, MethodType):
        function = merged(called.__func__)
        return called if function is called.__func__ else MethodType(function, called.__self__)
    if not isinstance(called, FunctionType) or id(called) in _BUILT_IN:
        return _BUILT_IN.get(id(called), called)
    code, known = called.__code__, _flow().plan.codes
    if id(code) not in known:
        is_own = source.is_outside_sdk(called) and not source.is_generated(called)
        is_done = code.co_name == "<lambda>" or is_rewritten(code) or not is_own
        text = "" if is_done else text_of_file(code)
        key = code, code.co_filename, text, _flow().plan.by_value
        known[id(code)] = code, code if is_done else _rewritten(*key)
    if (new := known[id(code)][1]) is code:
        return called
    _flow().log.watch.add_code(called)
    if new is None:
        return partial(_without_source, called)
    made = FunctionType(new, called.__globals__, None, called.__defaults__, called.__closure__)
    made.__kwdefaults__, made.__dict__ = called.__kwdefaults__, called.__dict__
    return made


def _constructed(kind: Any, /, *given: object, **named: object) -> object:
    """Make a dataclass with its `__post_init__` rewritten, which may compare members with `is`."""
    check = kind.__post_init__
    with traced_code.swapped({check: getattr(merged(check), "__code__", check.__code__)}):
        return kind(*given, **named)


def is_rewritten(code: CodeType) -> bool:
    """Return whether `rewrite` has made this code."""
    return any(each is Hooks for inner in source.codes(code) for each in inner.co_consts)


@lru_cache(512)
def _rewritten(code: CodeType, _file: str, text: str, needs_values: bool) -> CodeType | None:
    """`_file` is part of the cache key, because equal code objects may differ in their files."""
    unsorted = set_order.unsorted(code)
    looks = printing.guard_of(unsorted)

    def change(tree: Any) -> None:
        if looks is not None:
            printing.Looks(tree, looks.effects).guard()
        if unsorted is not code:
            set_order.sort_sets(tree)
        if needs_values:
            tree.body = [*map(by_value.Rewrite().visit, tree.body)]
        rewrite(tree)

    return recompiled(printing.original_of(unsorted), text, change, Hooks, as_imported=False)


def _without_source(function: FunctionType, /, *given: object, **named: object) -> object:
    """Such a function must not branch, or an app's id would depend on who has the source."""
    running = _flow().without_source
    running.append(function.__name__)
    try:
        return function(*given, **named)
    finally:
        running.pop()


def _unconverted(value: Any) -> Any:
    if type(value) is list and (written := _flow().converted.get(id(value))):
        raise CannotMerge(written[1], "an index that depends on a condition, in a shared list")
    return value


class Hooks:
    """A constant of all rewritten code."""

    show, allowed = staticmethod(printing.Guard.show), staticmethod(printing.Guard.allowed)
    in_order = staticmethod(set_order.in_order)
    truth, negated, boolean = staticmethod(truth), staticmethod(negated), staticmethod(boolean)
    branch, both, either = staticmethod(branch), staticmethod(both), staticmethod(either)
    compare, called = staticmethod(compare), staticmethod(merged)
    inverted, changing = staticmethod(inverted), staticmethod(changing)
    decided = staticmethod(bools.decided)
    operand, arithmetic = staticmethod(by_value.operand), staticmethod(by_value.arithmetic)

    @staticmethod
    def read(value: Any) -> Any:
        """Return the value of a name."""
        flow = _flow()
        flow.frozen.check()
        if isinstance(value, states.Partly):
            enforce_zero(value.is_set - 1, "a variable has no value here")
            value = value.value
        if isinstance(value, states.Lost):
            raise CannotMerge(value.sites, "a variable whose type or size depends on a condition")
        if states.is_opaque(value) and ITERATORS not in flow.plan.forks:
            if id(value) in flow.opaque:  # another side may have changed it
                raise CannotMerge([ITERATORS], "")
            flow.opaque[id(value)] = value
        return _unconverted(value)

    @staticmethod
    def attribute(owner: Any, name: str) -> Any:
        """`owner.name`. The branches of a property merge too."""
        found = getattr(type(owner), name, None)
        if type(found) is property:
            return merged(found.fget)(owner)
        return _unconverted(_getattr(owner, name))

    @staticmethod
    def item(items: Any, at: Any) -> Any:
        """`items[at]`. A merged `int` chooses among the items of a list, a tuple or a dict."""
        if _is_lookup(items, at):
            if _raises_if_missing():
                _check_key(items, at)
            return by_value.look_up(items, at, _equal)
        at = unmasked(at)[0] if isinstance(items, Cells | Entries) else at
        if not isinstance(at, Mixed) or [*parts_of(at)] != [Kind.INT]:
            return _unconverted(items[at])
        if type(items) in {list, tuple}:
            places: Iterable[int] = range(-len(items), len(items))
        elif type(items) is dict and all(isinstance(key, int) for key in items):
            places = [*items]
        else:
            return items[at]
        flow, bounds = _flow(), at.sint

        def search() -> NoReturn:
            for place in places:
                if bounds.low <= place <= bounds.high:
                    branch(at == place, partial(flow.jump, "found", items[place]))
            _refuse(NO_ITEM)

        return flow.scope("found", search)

    @staticmethod
    def is_row(value: Any, count: int) -> bool:
        """Return whether a value matches `case [_, _]`, with this many items."""
        match value:
            case [*items]:
                return len(items) == count
        return False

    @staticmethod
    def assign(name: FunctionType, value: Any) -> Any:
        """`(name := value)`. The function refers only to that variable."""
        [cell] = name.__closure__ or ()
        cell.cell_contents = value
        return Hooks.read(value) if Correction.EXACT_MERGING.applies else value

    @staticmethod
    def check(test: Any, message: Any) -> None:
        """`assert test, message`. A message that is no constant comes as a function."""
        if callable(message):
            with _flow().keeping(message):
                branch(test, _same, lambda: _refuse(message()))
        elif test is False:
            _refuse(message)
        else:
            flow, text = _flow(), unmarked(str(message)) or "does not hold"
            flow.log.rules.append((location.app_line(), text, flow.guard))
            for each in conjuncts(test):
                state_that(each, text)

    @staticmethod
    def begin_message() -> bool:
        """Return what `end_message` takes."""
        was_in_message, _flow().in_message = _flow().in_message, True
        return was_in_message

    @staticmethod
    def end_message(was_in_message: bool, message: object) -> object:
        """Return the message of a rule."""
        _flow().in_message = was_in_message
        return message

    @staticmethod
    def passes(function: object, test: Block) -> Any:
        """The filter of a comprehension that is given to this function."""
        return id(function) in _NEUTRAL or test()

    @staticmethod
    def kept(function: object, test: Block, item: Block) -> Any:
        """An item of that comprehension."""
        if id(function) not in _NEUTRAL:
            return item()
        if function is by_value.BUILT_IN[id(sum)]:
            with _flow().keeping(item):
                return branch(test(), lambda: by_value.operand(item()), int)
        return branch(test(), item, partial(_same, _NEUTRAL[id(function)]))

    @staticmethod
    def rounds(end: Hashable, test: Block) -> Iterator[None]:
        """Yield once for each round of a `while` loop."""
        flow, unknown = _flow(), 0
        constants, since, size_then = None, 0, 0
        while (found := test()) is not False:
            unknown += found is not True
            size, since, is_idle = len(flow.circuit.constraints), since + 1, False
            is_due = since > IDLE_ROUNDS and size - size_then > IDLE_CONSTRAINTS
            if is_due or (constants is None and since > 1):  # the first round sets variables
                before, constants = constants, flow.constants()
                since, size_then, is_idle = 0, size, constants == before
            if unknown > MAX_ROUNDS or is_idle:
                misused(
                    f"this loop may take more than {MAX_ROUNDS} rounds, or never end",
                    "write `for _ in range(32):` with the most rounds that it needs, and `break`",
                )
            branch(found, _same, partial(flow.jump, end))
            yield

    @staticmethod
    def scope(label: Hashable, block: Block) -> None:
        """Run a block that `jump` may leave."""
        _flow().scope(label, block)

    @staticmethod
    def function(label: Hashable, body: FunctionType, dead: Sequence[str]) -> Any:
        """Run the body of a function, after which nothing reads the `dead` variables."""
        cells = zip(body.__code__.co_freevars, body.__closure__ or (), strict=True)
        return _flow().scope(label, body, [cell for name, cell in cells if name in dead])

    @staticmethod
    def jump(label: Hashable, value: object = None) -> None:
        """`break`, `continue` or `return`."""
        _flow().jump(label, value)


def conjuncts(condition: Any) -> Iterator[Any]:
    """Yield the conditions that `and` has joined."""
    parts = getattr(condition, "__dict__", {}).get("conjuncts")
    yield from (each for part in parts for each in conjuncts(part)) if parts else [condition]
