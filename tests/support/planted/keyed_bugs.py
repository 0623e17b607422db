"""Ten bugs for `keyed_apps.py`, each as one edit of its source.

A model wrote the apps and the bugs from the manual alone, before it read or ran the audit. They
measure the audit only as long as nobody tunes it to them.
"""

from typing import NamedTuple


class Bug(NamedTuple):
    app: str
    correct: str
    wrong: str


BUGS = {
    "allowance_is_not_spent": Bug(
        "Wrapped", "        self.allowed[owner][tx.sender] -= amount\n", ""
    ),
    "self_transfer_mints": Bug(
        "Wrapped",
        "self.balances[owner] -= amount\n        self.balances[to] += amount",
        "source, target = self.balances[owner], self.balances[to]\n"
        "        self.balances[owner] = source - amount\n"
        "        self.balances[to] = target + amount",
    ),
    "resolved_deal_stays_open": Bug(
        "Escrows", '"no dispute")\n        deal.stage = Stage.CLOSED', '"no dispute")'
    ),
    "seller_collects_in_a_dispute": Bug(
        "Escrows",
        'deal.stage == Stage.SHIPPED, "nothing to collect"',
        'deal.stage not in (Stage.FUNDED, Stage.CLOSED), "nothing to collect"',
    ),
    "closed_deal_is_disputed": Bug(
        "Escrows",
        'deal.stage == Stage.SHIPPED, "nothing to dispute"',
        'deal.deadline > 0, "nothing to dispute"',
    ),
    "withdrawal_overwrites_the_total": Bug(
        "Streams", "stream.withdrawn += amount", "stream.withdrawn = amount"
    ),
    "cancel_ignores_withdrawals": Bug(
        "Streams", "(end - stream.start) - stream.withdrawn", "(end - stream.start)"
    ),
    "refund_at_the_new_price": Bug(
        "Rentals", "booking.paid)\n        del", "self.rooms[room].price)\n        del"
    ),
    "host_settles_twice": Bug("Rentals", "        booking.paid = 0\n", ""),
    "check_swaps_the_keys": Bug(
        "Rentals", "(room, night) not in self.bookings", "(night, room) not in self.bookings"
    ),
}
