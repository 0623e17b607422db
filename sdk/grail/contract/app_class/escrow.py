"""Escrows: outputs in which users leave tokens for an app, such as the orders of a market.

    class Market(grail.PooledApp):
        class Order(grail.Escrow):
            least: grail.U64

        @grail.action
        def clear(self, tx: grail.Call, orders: list[Order]) -> None: ...

An escrow is a separate output, so its owner need not compete with other users to spend the app's
main coin (its pool). An action takes up to 32 escrows at once. The owner of each escrow then gets
whatever the action has left in the escrow. The operators check these payments, whatever the app's
rules say.

If no action takes the escrow, its owner can withdraw it `grail.draft.escrow.DEFAULT_RECOVERY_DELAY`
blocks after it was confirmed. The fields of an escrow are numbers, and nobody can change them.
"""

from __future__ import annotations

import typing
from typing import NoReturn

from grail.contract.app_class.utxo_classes import Held, MainUtxo, get_fields, list_nested_classes
from grail.contract.datatypes.values import U64, Condition, Number, Owner, as_number
from grail.contract.language.running import current_traced_call, raise_misuse
from grail.errors import InvalidInput
from grail.protocol.charms.public_inputs import MAX_ROWS, MAX_TERMS
from grail.zk import location
from grail.zk.gadgets.bits import equal, from_bits, to_bits

MARK_BITS = 64

OWNER_BITS = 253
"""An owner is a field element below 2^253."""


class Escrow(Held):
    """Tokens and sats that a user leaves for an action, with numbers that the user chose.

    `mark` is the lowest 64 bits of the hash of the address that it pays. `belongs_to` compares it.
    """

    mark: U64 = 0

    def belongs_to(self, owner: Owner) -> bool:
        """Return whether the escrow pays this owner. That does not show who has placed it.

        Anybody can place an escrow that pays somebody else. So it proves no consent of `owner`:
        to let only him act, write `tx.require(order.belongs_to(tx.sender))`.

        Only 64 bits are compared. That is enough, because the operators pay each escrow out to its
        real owner, even if another owner has the same 64 bits.
        """
        if (call := current_traced_call.get(None)) is not None:
            call.payees.append((owner.field, location.find_app_line()))
        mark = from_bits(to_bits(owner.field, OWNER_BITS)[:MARK_BITS])
        return typing.cast(bool, Condition(equal(mark, as_number(self.mark).element)))

    def __setattr__(self, name: str, value: object) -> NoReturn:
        raise_misuse(
            f"{type(self).__name__}.{name} is set by the escrow's owner, and cannot be assigned",
            "change what the owner gets instead, with tx.leave(token, amount, order)",
        )


def escrow_class(app: type[MainUtxo]) -> type[Escrow] | None:
    """Return the app's class of escrows, or None.

    An app has at most one such class. An escrow's address does not depend on its class, so an
    escrow of one class could pass for an escrow of another class. Raises `InvalidInput` for a
    second class, and for unsupported fields.
    """
    classes = list_nested_classes(app, Escrow)
    if len(classes) > 1:
        raise InvalidInput(
            f"{app.__name__} has {' and '.join(escrow.__name__ for escrow in classes)}, "
            "expected one class of Escrow",
            hint="use one class of Escrow, with a field that distinguishes the escrows",
        )
    for escrow in classes:
        fields = get_fields(escrow)
        non_numeric = [name for name, type_ in fields.items() if type_ is not Number]
        if non_numeric or len(fields) > MAX_TERMS:
            problem = (
                f"{', '.join(non_numeric)} must be U64"
                if non_numeric
                else f"{len(fields) - 1} fields"
            )
            raise InvalidInput(
                f"{escrow.__name__}: {problem}",
                hint=f"give an escrow at most {MAX_TERMS - 1} fields, all of type U64",
            )
    return classes[0] if classes else None


def get_hinted_escrows(hint: object) -> tuple[type[Escrow], int] | None:
    """Return the class of a parameter's escrows, and the maximum number of escrows.

    The number is 1 for the type `Order`, and 32 for `list[Order]`. Returns None for other types.
    """
    is_list = typing.get_origin(hint) is list
    [item_type] = typing.get_args(hint) if is_list else (hint,)
    if not (isinstance(item_type, type) and issubclass(item_type, Escrow)):
        return None
    return item_type, MAX_ROWS if is_list else 1
