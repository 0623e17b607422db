"""What rewritten code calls, and the versions of `min`, `any` and others whose branches merge."""

from __future__ import annotations

import operator
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache, partial, reduce
from types import CodeType, FunctionType, MethodType
from typing import Any, NoReturn

from grail.contract import source
from grail.contract.debug import printing
from grail.contract.debug.recompile import recompiled, text_of_file
from grail.contract.description import OPPOSITE
from grail.contract.language import set_order
from grail.contract.language.reads import OtherMap
from grail.contract.language.running import merging
from grail.contract.language.text_length import length
from grail.contract.language.texts import unmarked
from grail.contract.list_fields import Cells
from grail.contract.maps.entries import Entries
from grail.contract.merging import states
from grail.contract.merging.flow import Block, Flow
from grail.contract.merging.numbers import Kind, Mixed, parts_of
from grail.contract.merging.plan import ITERATORS, CannotMerge, origins_of
from grail.contract.merging.rewrite import rewrite
from grail.contract.traced.refusals import RefusedHere
from grail.contract.values import Condition, Id, Number, misused, state_that
from grail.zk import location
from grail.zk.circuit import enforce_zero

MAX_ROUNDS = 256
"""Maximum number of rounds of a `while` loop whose test is unknown when the app is compiled."""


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
    is_open = isinstance(value, Condition) and value.answer is None
    return value if is_open and not value.element.is_constant else bool(value)


def negated(test: Condition | bool) -> Condition | bool:
    """Return the opposite of a result of `truth`."""
    if not isinstance(test, Condition):
        return not test
    opposite = ~test
    opposite.compared = {OPPOSITE.get(role, role): side for role, side in test.compared.items()}
    return opposite


def branch(test: Any, then: Block, otherwise: Block = _same) -> Any:
    """`then() if test else otherwise()`."""
    if isinstance(found := truth(test), bool):
        return then() if found else otherwise()
    return _flow().branch(found, then, otherwise)


def _choose(test: Any, if_true: object, if_false: object) -> Any:
    return branch(test, partial(_same, if_true), partial(_same, if_false))


def boolean(value: Any) -> Any:
    """`bool(value)`. Python can compute with the result, so it is a merged constant."""
    found = _choose(test := truth(value), if_true=True, if_false=False)
    if isinstance(found, Condition) and isinstance(test, Condition):
        found.compared = test.compared
    return found


def both(first: Any, rest: Block) -> Any:
    """`first and rest()`."""
    second: list[object] = []

    def remembered() -> object:
        second.append(rest())
        return second[0]

    flow = _flow()
    with flow.keeping(rest):
        found = branch(
            first, remembered, partial(_same, not isinstance(first, Condition) and first)
        )
    is_new = isinstance(found, Condition) and second and found is not second[0]
    if is_new and all(isinstance(each, Condition) for each in (first, *second)):
        vars(found)["conjuncts"] = first, *second  # a rule then shows the comparison that fails
    return found


def either(first: Any, rest: Block) -> Any:
    """`first or rest()`."""
    return branch(first, partial(_same, isinstance(first, Condition) or first), rest)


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
    if isinstance(among, Entries | OtherMap):
        return boolean(among.has(item))
    if isinstance(among, Cells) and among.items and isinstance(among[0], Id):
        return boolean(reduce(operator.or_, [each == item for each in among]))
    if isinstance(among, tuple | list | Cells | range) and isinstance(
        item, Number | Id | int | str
    ):
        if isinstance(among, range) and not isinstance(item, Number):
            return item in among
        return _any(each is item or each == item for each in among)
    return item in among


def _extreme(plain: Callable[..., Any], beats: Callable[[Any, Any], Any]) -> Callable[..., Any]:
    def better(best: Any, item: Any) -> Any:
        return _choose(beats(item[0], best[0]), item, best)

    def run(*given: Any, key: Any = None, **named: Any) -> Any:
        items = [*given[0]] if len(given) == 1 else given
        if not items or named.keys() - {"default"}:
            return plain(items, **named)
        return reduce(better, (_keyed(each, key) for each in items))[1]

    return run


def _keyed(item: Any, key: Any) -> tuple[Any, Any]:
    return item if key is None else key(item), item


def _sorted(given: Iterable[Any], /, *, key: Any = None, reverse: bool = False) -> list[Any]:
    """A stable sort that compares and swaps neighbours."""
    items = [_keyed(each, key) for each in given]
    if not any(isinstance(each, Number) for each, _ in items):
        return [item for _, item in sorted(items, key=operator.itemgetter(0), reverse=reverse)]
    for end in range(1, len(items)):
        for at in range(end, 0, -1):
            a, b = items[at - 1 : at + 1]
            items[at - 1 : at + 1] = _choose(
                a[0] < b[0] if reverse else b[0] < a[0], (b, a), (a, b)
            )
    return [item for _, item in items]


def _length(value: Any, /) -> Any:
    if origins := origins_of(value):
        raise CannotMerge(origins, "the length of a text that depends on a condition")
    return length(value)


_BUILT_IN: Mapping[int, Callable[..., Any]] = {
    id(min): _extreme(min, operator.lt),
    id(max): _extreme(max, operator.gt),
    id(any): _any,
    id(all): _all,
    id(sorted): _sorted,
    id(length): _length,
}

_NEUTRAL: Mapping[int, object] = {id(sum): 0, id(_any): False, id(_all): True}

_COMPARED: Mapping[str, Callable[[Any, Any], Any]] = {
    "Lt": operator.lt,
    "LtE": operator.le,
    "Gt": operator.gt,
    "GtE": operator.ge,
    "Eq": operator.eq,
    "NotEq": operator.ne,
    "Is": operator.is_,
    "IsNot": operator.is_not,
    "In": _contains,
    "NotIn": lambda item, among: boolean(negated(truth(_contains(item, among)))),
}


def compare(ops: Sequence[str], left: Any, following: Block, *rest: Block) -> Any:
    """A chain of comparisons, or `in`. Each further operand is computed when it is needed."""
    right = following()
    found = _COMPARED[ops[0]](left, right)
    return both(found, partial(compare, ops[1:], right, *rest)) if rest else found


def merged(called: Any) -> Any:
    """Return the version of a function or a method whose branches merge. Other values stay."""
    if isinstance(called, MethodType):
        function = merged(called.__func__)
        return called if function is called.__func__ else MethodType(function, called.__self__)
    if not isinstance(called, FunctionType) or id(called) in _BUILT_IN:
        return _BUILT_IN.get(id(called), called)
    code, known = called.__code__, _flow().plan.codes
    if id(code) not in known:
        is_own = source._is_own(called) and not source.is_generated(called)  # noqa: SLF001
        is_done = code.co_name == "<lambda>" or is_rewritten(code) or not is_own
        text = "" if is_done else text_of_file(code)
        known[id(code)] = code, code if is_done else _rewritten(code, code.co_filename, text)
    if (new := known[id(code)][1]) is code:
        return called
    if new is None:
        return partial(_without_source, called)
    made = FunctionType(new, called.__globals__, None, called.__defaults__, called.__closure__)
    made.__kwdefaults__, made.__dict__ = called.__kwdefaults__, called.__dict__
    return made


def is_rewritten(code: CodeType) -> bool:
    """Return whether `rewrite` has made this code."""
    return any(each is Hooks for inner in source.codes(code) for each in inner.co_consts)


@lru_cache(512)
def _rewritten(code: CodeType, _file: str, text: str) -> CodeType | None:
    """`_file` is part of the cache key, because equal code objects may differ in their files."""
    unsorted = set_order.unsorted(code)
    looks = printing.guard_of(unsorted)

    def change(tree: Any) -> None:
        if looks is not None:
            printing.Looks(tree, looks.effects).guard()
        if unsorted is not code:
            set_order.sort_sets(tree)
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


class Hooks:
    """A constant of all rewritten code."""

    show, allowed = staticmethod(printing.Guard.show), staticmethod(printing.Guard.allowed)
    in_order = staticmethod(set_order.in_order)
    truth, negated, boolean = staticmethod(truth), staticmethod(negated), staticmethod(boolean)
    branch, both, either = staticmethod(branch), staticmethod(both), staticmethod(either)
    compare = staticmethod(compare)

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
        if value is bool:
            return _Bool
        if states.is_opaque(value) and ITERATORS not in flow.plan.forks:
            if id(value) in flow.opaque:  # another side may have changed it
                raise CannotMerge([ITERATORS], "")
            flow.opaque[id(value)] = value
        return merged(value)

    @staticmethod
    def attribute(owner: Any, name: str) -> Any:
        """`owner.name`. The branches of a property merge too."""
        found = getattr(type(owner), name, None)
        if type(found) is property:
            return merged(found.fget)(owner)
        return merged(getattr(owner, name))

    @staticmethod
    def item(items: Any, at: Any) -> Any:
        """`items[at]`. A merged `int` chooses among the items of a list, a tuple or a dict."""
        if not isinstance(at, Mixed) or [*parts_of(at)] != [Kind.INT]:
            return items[at]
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
            _refuse("there is no such item")

        return flow.scope("found", search)

    @staticmethod
    def assign(name: FunctionType, value: Any) -> Any:
        """`(name := value)`. The function refers only to that variable."""
        [cell] = name.__closure__ or ()
        cell.cell_contents = value
        return value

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
    def passes(function: object, test: Block) -> Any:
        """The filter of a comprehension that is given to this function."""
        return id(function) in _NEUTRAL or test()

    @staticmethod
    def kept(function: object, test: Block, item: Block) -> Any:
        """An item of that comprehension."""
        if id(function) not in _NEUTRAL:
            return item()
        return branch(test(), item, partial(_same, _NEUTRAL[id(function)]))

    @staticmethod
    def rounds(end: Hashable, test: Block) -> Iterator[None]:
        """Yield once for each round of a `while` loop."""
        flow, unknown = _flow(), 0
        while (found := test()) is not False:
            if (unknown := unknown + (found is not True)) > MAX_ROUNDS:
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


class _BoolType(type):
    def __call__(cls, value: object = False) -> Any:
        return boolean(value)

    def __instancecheck__(cls, value: object) -> bool:
        return isinstance(value, bool)


class _Bool(metaclass=_BoolType):
    """Stands for `bool`, as a function and as a type."""


def conjuncts(condition: Any) -> Iterator[Any]:
    """Yield the conditions that `and` has joined."""
    parts = getattr(condition, "__dict__", {}).get("conjuncts")
    yield from (each for part in parts for each in conjuncts(part)) if parts else [condition]
