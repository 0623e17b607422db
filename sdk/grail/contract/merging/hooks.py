"""The hooks that rewritten code calls by name, and merging versions of `min`, `any` and others."""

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
from grail.contract.debug.recompile import read_file_source, recompile_function
from grail.contract.description import OPPOSITE
from grail.contract.forms.containers import FormedMap, PackedList
from grail.contract.forms.enums import Choice, Flags, get_enum_class
from grail.contract.forms.references import is_tracked
from grail.contract.functions.text_length import length
from grail.contract.language.edition import Correction
from grail.contract.language.running import NO_ITEM, current_flow
from grail.contract.language.texts import clean_message
from grail.contract.list_fields import Cells
from grail.contract.maps.entries import Entries
from grail.contract.merging import bools, by_value, enum_tests, states
from grail.contract.merging.flow import Block, MergedFlow
from grail.contract.merging.leaks import Cached
from grail.contract.merging.numbers import Kind, Mixed, split_by_kind, unmask_operands
from grail.contract.merging.plan import ITERATORS, CannotMerge, ExactOption, get_merge_origins
from grail.contract.merging.rewrite import rewrite_control_flow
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


def _get_flow() -> MergedFlow:
    flow: MergedFlow = current_flow.get()
    return flow


def _identity(value: Any = None) -> Any:
    return value


def _reject_call(message: object) -> NoReturn:
    raise RefusedHere(clean_message(str(message)) or "does not hold", *location.app_line())


def truth(value: Any) -> Condition | bool:
    """As `bool`, but a condition that is unknown stays a condition."""
    value = value != 0 if isinstance(value, Number) else value
    value = value._truth() if isinstance(value, Choice) else value  # noqa: SLF001
    is_undecided = isinstance(value, Condition) and value.answer is None
    return value if is_undecided and not value.element.is_constant else bool(value)


def negated(test: Condition | bool) -> Condition | bool:
    """Return the opposite of a result of `truth`."""
    if not isinstance(test, Condition):
        return not test
    opposite = Condition.__invert__(test)
    opposite.compared = {OPPOSITE.get(role, role): side for role, side in test.compared.items()}
    return opposite


def branch(test: Any, then: Block, otherwise: Block = _identity) -> Any:
    """`then() if test else otherwise()`."""
    if isinstance(condition := truth(test), bool):
        return then() if condition else otherwise()
    return _get_flow().branch(condition, then, otherwise)


def _select_value(test: Any, if_true: object, if_false: object) -> Any:
    return branch(test, partial(_identity, if_true), partial(_identity, if_false))


def boolean(value: Any = False, /) -> Any:
    """`bool(value)`. Python can compute with the result, so it is a merged constant."""
    result = _select_value(test := truth(value), if_true=True, if_false=False)
    if isinstance(result, Condition) and isinstance(test, Condition):
        result.compared = test.compared
    return result


def inverted(value: Any) -> Any:
    """`~value`."""
    if isinstance(value, bool | Condition):
        _get_flow().plan.require_option(ExactOption.BOOLS)
    return ~value


def _make_short_circuit_block(first: Any, constant: Condition) -> Block:
    """Return the side of `and` or `or` on which the first operand is the result."""
    if not isinstance(first, Condition):
        return partial(_identity, first)
    is_condition = ExactOption.BOOLS in _get_flow().plan.exact and not bools.may_be_bool(first)
    return partial(_identity, constant if is_condition else bool(constant))


def both(first: Any, rest: Block) -> Any:
    """`first and rest()`."""
    second: list[object] = []

    def evaluate_rest() -> object:
        second.append(rest())
        return second[0]

    flow = _get_flow()
    with flow.track_variables(rest):
        result = branch(first, evaluate_rest, _make_short_circuit_block(first, bools.FALSE))
    is_new = isinstance(result, Condition) and second and result is not second[0]
    is_new = is_new and result is not bools.FALSE
    if is_new and all(isinstance(operand, Condition) for operand in (first, *second)):
        vars(result)["conjuncts"] = first, *second  # a rule then shows the comparison that fails
    return result


def either(first: Any, rest: Block) -> Any:
    """`first or rest()`."""
    return branch(first, _make_short_circuit_block(first, bools.TRUE), rest)


def _evaluate_any(items: Iterable[Any]) -> Any:
    flow = _get_flow()

    def find_true_item() -> bool:
        for item in items:
            branch(item, partial(flow.jump, "found", value=True))
        return False

    return flow.scope("found", find_true_item)


def _evaluate_all(items: Iterable[Any]) -> Any:
    return boolean(negated(truth(_evaluate_any(negated(truth(item)) for item in items))))


def _evaluate_contains(item: Any, container: Any) -> Any:
    if isinstance(container, Flags) or (isinstance(container, Flag) and isinstance(item, Flags)):
        flags = container if isinstance(container, Flags) else item.assigned(container)
        return boolean(flags.__contains__(item))
    if isinstance(item, Choice) and isinstance(container, set | frozenset | EnumType):
        return item._cases(container.__contains__)  # noqa: SLF001
    if _is_merged_enum_test(item, container):
        return _evaluate_any(
            _compare_items_equal(candidate, item) for candidate in enum_tests.list_values(container)
        )
    if isinstance(container, Entries | OtherMap | FormedMap):
        return boolean(container.has(item))
    if isinstance(container, Cells) and container.items and isinstance(container[0], Id):
        return boolean(reduce(operator.or_, [candidate == item for candidate in container]))
    if isinstance(container, tuple | list | Cells | range) and isinstance(
        item, Number | Id | Condition | int | str | tuple
    ):
        if isinstance(container, range) and not isinstance(item, Number):
            return item in container
        return _evaluate_any(_compare_items_equal(candidate, item) for candidate in container)
    if type(container) is dict and _is_symbolic_lookup(container, item):
        return by_value.look_up_symbolic_key(
            dict.fromkeys(container, True), item, _compare_items_equal, bool
        )
    return item in container


def _is_merged_enum_test(item: object, container: object) -> bool:
    if type(container) is not EnumType or not _get_flow().plan.merges_enum_tests:
        return False
    return enum_tests.is_unknown_value(item) and enum_tests.has_fixed_values(container)


def _is_symbolic_lookup(table: object, key: object) -> bool:
    is_table = type(table) in {dict, tuple, list, range}
    return is_table and _get_flow().plan.by_value and by_value.is_symbolic(key)


def _raise_if_key_missing(table: Any, key: object) -> None:
    """Raise as Python does, on an execution path for the calls whose key a table lacks."""
    is_dict = type(table) is dict
    presence_table = dict.fromkeys(table, True) if is_dict else [True] * len(table)
    if not by_value.look_up_symbolic_key(presence_table, key, _compare_items_equal, bool):
        raise KeyError(NO_ITEM) if is_dict else IndexError(NO_ITEM)


def _get_dict_item(table: dict[Any, Any], key: object, default: object = None, /) -> Any:
    if not _is_symbolic_lookup(table, key):
        return table.get(key, default)
    return by_value.look_up_symbolic_key(
        table, key, _compare_items_equal, partial(_identity, default)
    )


def _make_min_or_max(builtin: Callable[..., Any], comparison: str) -> Callable[..., Any]:
    def select_better(best: Any, item: Any) -> Any:
        return _select_value(_evaluate_comparison(comparison, item[0], best[0]), item, best)

    def min_or_max(*args: Any, key: Any = None, **kwargs: Any) -> Any:
        flow = _get_flow()
        items = args[0] if len(args) == 1 else args

        def find_best(candidates: Iterable[Any]) -> Any:
            keyed_items = (_pair_with_key(item, key) for item in candidates)
            if kwargs.keys() - {"default"} or (first := next(keyed_items, None)) is None:
                return builtin((), **kwargs)
            return reduce(select_better, keyed_items, first)[1]

        if ExactOption.ORDER in flow.plan.exact:
            return find_best(items)
        if key is None or not isinstance(items, Iterator):
            return find_best([*items])
        has_effect, result = flow.run_and_detect_effects(lambda: find_best([*items]), key)
        if has_effect:
            flow.plan.require_option(ExactOption.ORDER)
        return result

    return min_or_max


def _pair_with_key(item: Any, key: Any) -> tuple[Any, Any]:
    return item if key is None else to_merging_callable(key)(item), item


def _is_concrete(value: object) -> bool:
    if isinstance(value, tuple | list):
        return all(map(_is_concrete, value))
    return not isinstance(value, Number | Condition | Id)


def _evaluate_sorted(
    iterable: Iterable[Any], /, *, key: Any = None, reverse: bool = False
) -> list[Any]:
    """A stable sort that compares and swaps neighbours."""
    items = [_pair_with_key(item, key) for item in iterable]
    if all(_is_concrete(sort_key) for sort_key, _ in items):
        return [item for _, item in sorted(items, key=operator.itemgetter(0), reverse=reverse)]
    for end in range(1, len(items)):
        for index in range(end, 0, -1):
            a, b = items[index - 1 : index + 1]
            should_swap = (
                _evaluate_comparison("Lt", a[0], b[0])
                if reverse
                else _evaluate_comparison("Lt", b[0], a[0])
            )
            items[index - 1 : index + 1] = _select_value(should_swap, (b, a), (a, b))
    return [item for _, item in items]


def _sort_in_place(items: list[Any] | Cells, /, **options: Any) -> None:
    items[:] = _evaluate_sorted(items, **options)


def _count_equal_items(items: Iterable[Any], item: Any, /) -> Any:
    return sum(_select_value(_compare_items_equal(candidate, item), 1, 0) for candidate in items)


def _find_item_index(items: Any, item: Any, /, *span: int) -> Any:
    if span or (isinstance(items, Cells) and items.items and isinstance(items[0], Id)):
        return items.index(item, *span)
    flow = _get_flow()

    def search_items() -> NoReturn:
        for index, candidate in enumerate(items):
            branch(_compare_items_equal(candidate, item), partial(flow.jump, "found", index))
        _reject_call("the value is not in the list")

    return flow.scope("found", search_items)


def _get_map_entry(entries: Entries, key: object, default: Any = None) -> Any:
    value = entries[key]
    if isinstance(value, Number) and (type(default) is int or isinstance(default, Number)):
        return entries.get(key, default)
    return _select_value(entries.has(key), value, default)


def _pop_map_entry(entries: Entries, key: object, *default: Any) -> Any:
    if not default:
        return entries.pop(key)
    value = _get_map_entry(entries, key, *default)
    entries.has(key)  # as `pop` does, this tells the map that keys must leave
    del entries[key]
    return value


def _wrap_introspection(builtin: Callable[..., Any]) -> Callable[..., Any]:
    """Wrap `len`, `type` or `hasattr`, so that it forks for a merged constant."""

    def inspect_or_fork(value: Any, /, *args: Any) -> Any:
        if origins := get_merge_origins(value):
            raise CannotMerge(origins, "the length or type of a value that depends on a condition")
        return builtin(value, *args)

    return inspect_or_fork


def _read_attribute(owner: Any, name: str, /, *default: Any) -> Any:
    if (
        default
        and Correction.EXACT_MERGING.applies
        and not _wrap_introspection(hasattr)(owner, name)
    ):
        return default[0]
    value = getattr(owner, name, *default)
    return _read_cached_property(owner, name, value) if isinstance(value, Cached) else value


def _read_cached_property(coin: Any, name: str, cached: Cached) -> Any:
    """Read a `cached_property` that a side has filled. Elsewhere, Python may compute it anew."""
    flow = _get_flow()
    value, guard = cached.unwrap_value()
    if not flow.holds(guard):
        constraint_count = len(flow.circuit.constraints)
        try:
            has_effect, fresh_value = flow.run_and_detect_effects(
                partial(getattr(type(coin), name).func, coin)
            )
        except Exception:  # noqa: BLE001 -- the forked method meets it again
            cached.force_fork()
        if (
            has_effect
            or len(flow.circuit.constraints) != constraint_count
            or not _are_always_equal(value, fresh_value)
        ):
            cached.force_fork()
    return value


def _are_always_equal(a: Any, b: Any) -> bool:
    """Return whether two values are equal for all calls."""
    if a is b or type(a) is not type(b):
        return a is b
    if isinstance(a, tuple | list | dict):
        x, y = ([*n.items()] if isinstance(n, dict) else n for n in (a, b))
        return len(x) == len(y) and all(map(_are_always_equal, x, y))
    if type(a) in {Number, Signed}:
        return bool(a.element.terms == b.element.terms) and not states.is_unrounded_quotient(b)
    return isinstance(a, int | str | bytes | range | frozenset) and a == b


def changing(owner: Any) -> Any:
    """Return an object whose attribute is about to be assigned."""
    if isinstance(owner, ModuleType) or (states.belongs_to_sdk(owner) and not is_tracked(owner)):
        _get_flow().record_leak()
    return owner


def _wrap_higher_order_function(
    apply: Callable[..., Any], callback_index: int
) -> Callable[..., Any]:
    """Wrap a function such as `map`, so that the branches of its callback merge too."""
    return lambda *args, **kwargs: apply(
        *(
            to_merging_callable(argument) if i == callback_index else argument
            for i, argument in enumerate(args)
        ),
        **kwargs,
    )


_BUILTIN_REPLACEMENTS: Mapping[int, Callable[..., Any]] = {
    id(min): _make_min_or_max(min, "Lt"),
    id(max): _make_min_or_max(max, "Gt"),
    id(any): _evaluate_any,
    id(all): _evaluate_all,
    id(bool): boolean,
    id(sorted): _evaluate_sorted,
    id(getattr): _read_attribute,
    id(setattr): lambda owner, *args: setattr(changing(owner), *args),
    **dict.fromkeys(map(id, (operator.inv, operator.invert)), inverted),
    **{id(builtin): _wrap_introspection(builtin) for builtin in (length, type, hasattr)},
    **{id(builtin): _wrap_higher_order_function(builtin, 0) for builtin in (map, reduce, starmap)},
    id(accumulate): _wrap_higher_order_function(accumulate, 1),
}

_LIST_METHODS: Mapping[str, Callable[..., Any]] = {
    "sort": _sort_in_place,
    "count": _count_equal_items,
    "index": _find_item_index,
}
_MAP_METHODS: Mapping[str, Callable[..., Any]] = {"get": _get_map_entry, "pop": _pop_map_entry}

_NEUTRAL_ELEMENTS: Mapping[int, object] = {
    id(sum): 0,
    id(_evaluate_any): False,
    id(_evaluate_all): True,
    id(by_value.BUILTIN_REPLACEMENTS[id(sum)]): 0,
}


def _are_compared_itemwise(a: object, b: object, name: str) -> bool:
    """Return whether the method `name` compares two values item by item."""
    return any(
        isinstance(a, sequence_type) and isinstance(b, sequence_type)
        for sequence_type in (tuple, list)
        if getattr(type(a), name) is getattr(type(b), name) is getattr(sequence_type, name)
    )


def _compare_items_equal(a: Any, b: Any) -> Any:
    """`a == b` as a list tests it: an item is equal to itself."""
    return a is b or _evaluate_comparison("Eq", a, b)


def _may_be_constant(value: object) -> bool:
    if isinstance(value, Number):
        return Kind.INT in split_by_kind(value)
    is_text = isinstance(value, Text) and bool(get_merge_origins(value))
    return is_text or isinstance(value, int | str | bools.MergedBool)


def _compare_scalars(op: Callable[[Any, Any], Any], *sides: Any) -> Any:
    result = op(*(n.as_stored() if isinstance(n, bools.MergedBool) else n for n in sides))
    may_need_marking = ExactOption.BOOLS in _get_flow().plan.exact and isinstance(result, Condition)
    if may_need_marking and all(map(_may_be_constant, sides)):
        return bools.mark_as_bool(result, get_merge_origins(*sides))
    return result


def _compare_enum_members(op_name: str, a: Any, b: Any) -> Any:
    """Compare two values, of which at least one is an unknown member of an enum."""
    member, other = (a, b) if isinstance(a, Choice) else (b, a)
    is_same_enum = member._is_same_enum(other)  # noqa: SLF001
    if op_name in {"Is", "IsNot"} or (is_same_enum and op_name in {"Eq", "NotEq"}):
        test = is_same_enum and truth(member == other)
        return boolean(test if op_name in {"Is", "Eq"} else negated(test))
    return member._cases(  # noqa: SLF001
        lambda m: _evaluate_comparison(op_name, *((m, b) if member is a else (a, m)))
    )


def _should_raise_lookup_error() -> bool:
    return _get_flow().plan.raises_in_try and _get_flow().is_in_try()


def _look_up_enum_member(enum: Any, value: Any) -> Any:
    """`enum(value)`."""
    if not isinstance(value, Number | Id):
        return enum(value)
    if _should_raise_lookup_error() and enum_tests.is_unknown_value(value):
        if not enum_tests.has_fixed_values(enum):
            return enum(value)  # a compile error: only Python knows which values it accepts
        if not _evaluate_contains(value, enum_tests.list_values(enum)):
            return enum(object())  # Python's own `ValueError`
    member = get_enum_class(enum).with_value(value)
    return member if enum in _get_flow().plan.enums else member._cases(_identity)  # noqa: SLF001


def _evaluate_comparison(op_name: str, a: Any, b: Any) -> Any:
    if op_name in {"In", "NotIn"}:
        is_contained = _evaluate_contains(a, b)
        return is_contained if op_name == "In" else boolean(negated(truth(is_contained)))
    if isinstance(a, Choice) or isinstance(b, Choice):
        return _compare_enum_members(op_name, a, b)
    op = _OPERATORS[op_name]
    if op_name in {"Is", "IsNot"}:
        if (isinstance(a, Enum) or isinstance(b, Enum)) and (origins := get_merge_origins(a, b)):
            raise CannotMerge(origins, "`is` with a member of an enum that no field has")
        return op(a, b)
    if not _are_compared_itemwise(a, b, f"__{op.__name__}__"):
        return _compare_scalars(op, *unmask_operands(a, b))
    flow = _get_flow()
    is_order = op_name not in {"Eq", "NotEq"}
    if not is_order and type(a) is list and len(a) != len(b):
        return op_name == "NotEq"

    def finish_at_difference(x: Any, y: Any) -> None:
        flow.jump(
            "decided",
            boolean(_evaluate_comparison(op_name, x, y)) if is_order else op_name == "NotEq",
        )

    def compare_itemwise() -> Any:
        for x, y in zip(a, b, strict=False):
            branch(_compare_items_equal(x, y), _identity, partial(finish_at_difference, x, y))
        return op(len(a), len(b))

    return flow.scope("decided", compare_itemwise)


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
    first_result = _evaluate_comparison(ops[0], left, right)
    if not rest:
        return first_result
    with _get_flow().track_variables(rest):
        return both(first_result, lambda: compare(ops[1:], right, rest[0](), *rest[1:]))


def to_merging_callable(callee: Any) -> Any:
    """Return the version of a function or a method whose branches merge. Other values stay."""
    if isinstance(callee, MethodType | BuiltinMethodType):
        owner = callee.__self__
        if getattr(callee, "__name__", "") == "cache_clear":
            _get_flow().record_leak()
        is_list = type(owner) in {list, tuple, Cells, PackedList}
        methods = _LIST_METHODS if is_list else _MAP_METHODS if isinstance(owner, Entries) else {}
        if replacement := methods.get(getattr(callee, "__name__", "")):
            return partial(replacement, owner)
        if type(owner) is dict and callee.__name__ == "get" and _get_flow().plan.by_value:
            return partial(_get_dict_item, owner)
    if id(callee) in by_value.BUILTIN_REPLACEMENTS and _get_flow().plan.by_value:
        return by_value.BUILTIN_REPLACEMENTS[id(callee)]
    if isinstance(callee, EnumType) and _get_flow().plan.by_value:
        return partial(_look_up_enum_member, callee)
    if isinstance(callee, type) and hasattr(callee, "__post_init__") and _get_flow().plan.enums:
        return partial(_construct_dataclass, callee)
    if type(callee) is partial:
        return partial(to_merging_callable(callee.func), *callee.args, **callee.keywords)
    if isinstance(callee, MethodType):
        function = to_merging_callable(callee.__func__)
        return callee if function is callee.__func__ else MethodType(function, callee.__self__)
    if not isinstance(callee, FunctionType) or id(callee) in _BUILTIN_REPLACEMENTS:
        return _BUILTIN_REPLACEMENTS.get(id(callee), callee)
    code = callee.__code__
    code_cache = _get_flow().plan.codes
    if id(code) not in code_cache:
        is_user_code = source.is_outside_sdk(callee) and not source.is_generated(callee)
        needs_no_rewrite = code.co_name == "<lambda>" or is_rewritten(code) or not is_user_code
        text = "" if needs_no_rewrite else read_file_source(code)
        key = code, code.co_filename, text, _get_flow().plan.by_value
        code_cache[id(code)] = code, code if needs_no_rewrite else _compile_merging_code(*key)
    if (new_code := code_cache[id(code)][1]) is code:
        return callee
    _get_flow().log.watch.add_function_globals(callee)
    if new_code is None:
        return partial(_call_without_source, callee)
    new_function = FunctionType(
        new_code, callee.__globals__, None, callee.__defaults__, callee.__closure__
    )
    new_function.__kwdefaults__, new_function.__dict__ = callee.__kwdefaults__, callee.__dict__
    return new_function


def _construct_dataclass(cls: Any, /, *args: object, **kwargs: object) -> object:
    """Make a dataclass with its `__post_init__` rewritten, which may compare members with `is`."""
    post_init = cls.__post_init__
    with traced_code.swap_function_code(
        {post_init: getattr(to_merging_callable(post_init), "__code__", post_init.__code__)}
    ):
        return cls(*args, **kwargs)


def is_rewritten(code: CodeType) -> bool:
    """Return whether `rewrite_control_flow` has made this code."""
    return any(
        constant is Hooks
        for inner in source.iter_code_objects(code)
        for constant in inner.co_consts
    )


@lru_cache(512)
def _compile_merging_code(
    code: CodeType, _file: str, text: str, needs_values: bool
) -> CodeType | None:
    """Rewrite a function. `_file` is in the cache key, as equal code may differ in its file."""
    unsorted_code = set_order.get_unsorted_code(code)
    print_guard = printing.find_print_guard(unsorted_code)

    def apply_rewrites(tree: Any) -> None:
        if print_guard is not None:
            printing.DebugCodeTransformer(tree, print_guard.effects).insert_guards()
        if unsorted_code is not code:
            set_order.sort_sets(tree)
        if needs_values:
            tree.body = [*map(by_value.ArithmeticRewriter().visit, tree.body)]
        rewrite_control_flow(tree)

    return recompile_function(
        printing.get_original_code(unsorted_code), text, apply_rewrites, Hooks, as_imported=False
    )


def _call_without_source(function: FunctionType, /, *args: object, **kwargs: object) -> object:
    """Call a function without source. It must not branch, or ids would depend on the source."""
    function_names = _get_flow().without_source
    function_names.append(function.__name__)
    try:
        return function(*args, **kwargs)
    finally:
        function_names.pop()


def _check_list_not_converted(value: Any) -> Any:
    if type(value) is list and (conversion := _get_flow().converted.get(id(value))):
        raise CannotMerge(conversion[1], "an index that depends on a condition, in a shared list")
    return value


class Hooks:
    """The functions that rewritten code calls by name. This class is a constant of that code."""

    show = staticmethod(printing.Guard.show)
    allowed = staticmethod(printing.Guard.allowed)
    in_order = staticmethod(set_order.in_order)
    truth = staticmethod(truth)
    negated = staticmethod(negated)
    boolean = staticmethod(boolean)
    branch = staticmethod(branch)
    both = staticmethod(both)
    either = staticmethod(either)
    compare = staticmethod(compare)
    called = staticmethod(to_merging_callable)
    inverted = staticmethod(inverted)
    changing = staticmethod(changing)
    decided = staticmethod(bools.decided)
    operand = staticmethod(by_value.operand)
    arithmetic = staticmethod(by_value.arithmetic)

    @staticmethod
    def read(value: Any) -> Any:
        """Return the value of a name."""
        flow = _get_flow()
        flow.frozen.check_unchanged()
        if isinstance(value, states.MaybeAssigned):
            enforce_zero(value.is_set - 1, "a variable has no value here")
            value = value.value
        if isinstance(value, states.Unmergeable):
            raise CannotMerge(value.sites, "a variable whose type or size depends on a condition")
        if states.is_opaque(value) and ITERATORS not in flow.plan.forks:
            if id(value) in flow.opaque_objects:  # another side may have changed it
                raise CannotMerge([ITERATORS], "")
            flow.opaque_objects[id(value)] = value
        return _check_list_not_converted(value)

    @staticmethod
    def attribute(owner: Any, name: str) -> Any:
        """`owner.name`. The branches of a property merge too."""
        descriptor = getattr(type(owner), name, None)
        if type(descriptor) is property:
            return to_merging_callable(descriptor.fget)(owner)
        return _check_list_not_converted(_read_attribute(owner, name))

    @staticmethod
    def item(items: Any, index: Any) -> Any:
        """`items[index]`. A merged `int` chooses among the items of a list, tuple or dict."""
        if _is_symbolic_lookup(items, index):
            if _should_raise_lookup_error():
                _raise_if_key_missing(items, index)
            return by_value.look_up_symbolic_key(items, index, _compare_items_equal)
        index = unmask_operands(index)[0] if isinstance(items, Cells | Entries) else index
        if not isinstance(index, Mixed) or [*split_by_kind(index)] != [Kind.INT]:
            return _check_list_not_converted(items[index])
        if type(items) in {list, tuple}:
            positions: Iterable[int] = range(-len(items), len(items))
        elif type(items) is dict and all(isinstance(key, int) for key in items):
            positions = [*items]
        else:
            return items[index]
        flow = _get_flow()
        bounds = index.sint

        def search_positions() -> NoReturn:
            for position in positions:
                if bounds.low <= position <= bounds.high:
                    branch(index == position, partial(flow.jump, "found", items[position]))
            _reject_call(NO_ITEM)

        return flow.scope("found", search_positions)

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
            with _get_flow().track_variables(message):
                branch(test, _identity, lambda: _reject_call(message()))
        elif test is False:
            _reject_call(message)
        else:
            flow = _get_flow()
            text = clean_message(str(message)) or "does not hold"
            flow.log.rules.append((location.app_line(), text, flow.guard))
            for conjunct in iter_conjuncts(test):
                state_that(conjunct, text)

    @staticmethod
    def begin_message() -> bool:
        """Mark the start of a rule's message, and return the old flag for `end_message`."""
        was_in_message = _get_flow().in_message
        _get_flow().in_message = True
        return was_in_message

    @staticmethod
    def end_message(was_in_message: bool, message: object) -> object:
        """Return the message of a rule."""
        _get_flow().in_message = was_in_message
        return message

    @staticmethod
    def passes(function: object, test: Block) -> Any:
        """Evaluate the filter of a comprehension that is passed to `sum`, `any` or `all`."""
        return id(function) in _NEUTRAL_ELEMENTS or test()

    @staticmethod
    def kept(function: object, test: Block, item: Block) -> Any:
        """Evaluate an item of such a comprehension. A filtered item becomes a neutral one."""
        if id(function) not in _NEUTRAL_ELEMENTS:
            return item()
        if function is by_value.BUILTIN_REPLACEMENTS[id(sum)]:
            with _get_flow().track_variables(item):
                return branch(test(), lambda: by_value.operand(item()), int)
        return branch(test(), item, partial(_identity, _NEUTRAL_ELEMENTS[id(function)]))

    @staticmethod
    def rounds(end_label: Hashable, test: Block) -> Iterator[None]:
        """Yield once for each round of a `while` loop."""
        flow = _get_flow()
        symbolic_rounds = 0
        constants = None
        rounds_since_check = 0
        size_at_check = 0
        while (condition := test()) is not False:
            symbolic_rounds += condition is not True
            size = len(flow.circuit.constraints)
            rounds_since_check = rounds_since_check + 1
            is_idle = False
            is_due = rounds_since_check > IDLE_ROUNDS and size - size_at_check > IDLE_CONSTRAINTS
            # the first round sets variables
            if is_due or (constants is None and rounds_since_check > 1):
                old_constants = constants
                constants = flow.snapshot_variables()
                rounds_since_check = 0
                size_at_check = size
                is_idle = constants == old_constants
            if symbolic_rounds > MAX_ROUNDS or is_idle:
                misused(
                    f"this loop may take more than {MAX_ROUNDS} rounds, or never end",
                    "write `for _ in range(32):` with the most rounds that it needs, and `break`",
                )
            branch(condition, _identity, partial(flow.jump, end_label))
            yield

    @staticmethod
    def scope(label: Hashable, block: Block) -> None:
        """Run a block that `jump` may leave."""
        _get_flow().scope(label, block)

    @staticmethod
    def function(label: Hashable, body: FunctionType, dead: Sequence[str]) -> Any:
        """Run the body of a function, after which nothing reads the `dead` variables."""
        cells = zip(body.__code__.co_freevars, body.__closure__ or (), strict=True)
        return _get_flow().scope(label, body, [cell for name, cell in cells if name in dead])

    @staticmethod
    def jump(label: Hashable, value: object = None) -> None:
        """`break`, `continue` or `return`."""
        _get_flow().jump(label, value)


def iter_conjuncts(condition: Any) -> Iterator[Any]:
    """Yield the conditions that `and` has joined."""
    parts = getattr(condition, "__dict__", {}).get("conjuncts")
    yield from (
        (conjunct for part in parts for conjunct in iter_conjuncts(part)) if parts else [condition]
    )
