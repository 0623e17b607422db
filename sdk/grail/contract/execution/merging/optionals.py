"""Reads a field of type `X | None` without a fork, in the last attempt to compile a class.

Only a test or a local variable gets the resulting `MaybeNone`. Under such a test, the path
condition knows that the field is set, so further reads need no fork either. Any other read still
forks, because code that is not rewritten must see the real None.
"""

from __future__ import annotations

from functools import partial

from grail.contract.app_class.utxo_classes import Held, get_field_wrappers, is_undeployed
from grail.contract.datatypes.composites.containers import PackedField, get_raw_attribute
from grail.contract.datatypes.values import Condition
from grail.contract.execution.merging.conditions import branch, truth
from grail.contract.execution.merging.states import MaybeNone
from grail.contract.language.running import get_flow, resolve_condition
from grail.zk.gadgets.bits import Bool


def read_undecided_field(owner: object, name: str) -> MaybeNone | None:
    """Return a coin's field that is None in only some calls, or None if an ordinary read serves."""
    field = _find_optional_field(owner, name)
    if field is None or not get_flow().plan.request_last_attempt():
        return None
    is_set = get_raw_attribute(owner, name).pieces[0]
    if resolve_condition(is_set) is not None:
        return None
    return MaybeNone(field.read_as_present(owner), is_set)


def _find_optional_field(owner: object, name: str) -> PackedField | None:
    # `App(..)` in a factory only holds arguments, and an author's own hook must see each read.
    if not isinstance(owner, Held) or is_undeployed(owner):
        return None
    if type(owner).__getattribute__ is not Held.__getattribute__:
        return None
    field = get_field_wrappers(type(owner)).get(name)
    return field if isinstance(field, PackedField) and field.form.RECORD is None else None


def evaluate_truth(optional: MaybeNone) -> Condition | bool:
    """`bool(optional)`. A value that is set may be false too: 0, or a record with `__bool__`."""
    is_set = Condition(Bool(optional.is_set))
    return truth(branch(is_set, partial(truth, optional.value), lambda: False))
