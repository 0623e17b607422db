"""Counts the values of a desk's fill, without compiling the desk or its exchange.

A fill's circuit gets all its orders, and the old and the new main UTXO of both apps. See `width` in
`grail.protocol.charms.fact_list`.
"""

from __future__ import annotations

import warnings
from contextlib import suppress
from contextvars import Context

from grail.apps.orders.rules import make_desk_class
from grail.client.exchanges.market import get_pair_sales
from grail.contract.app_class.layout import Layout
from grail.contract.app_class.utxo_classes import get_actions, get_app_fields
from grail.contract.checks.budget import OutOfBudget, limit_work, may_loop_forever
from grail.contract.execution.plain.outline import describe_without_circuits
from grail.contract.execution.tracer_checks.stand_ins import preserve_random_state
from grail.contract.pipeline.pooled_compiler import trace_journal
from grail.contract.pooled_app import PooledApp
from grail.contract.reflection import debuggers
from grail.errors import GrailError
from grail.protocol.charms.public_inputs import MAX_ROWS

TRACE_BUDGET = 2_000_000
"""The work of tracing an exchange's actions, which takes about a second."""

DESK_JOURNAL_FIELDS = 5
"""The fields that the event `Filled` takes."""

ORDER_FIELDS = 3
"""An order's mark, its limit and its expiry."""


def count_fill_values(exchange_class: type[PooledApp]) -> int:
    """Return a lower bound of the values that a fill reads and writes."""
    desk_fields = Layout(make_desk_class(exchange_class)).main_kind.fields
    tokens = sum(type_name == "id" for _, type_name in desk_fields)
    orders = 1 + MAX_ROWS * (3 + 2 * tokens + ORDER_FIELDS)
    # A main UTXO has its fields, its sats and its tokens. The desk's own token is a further one.
    desk = len(desk_fields) + DESK_JOURNAL_FIELDS + 1 + tokens + 1
    journal = Context().run(_count_journal_fields, exchange_class)
    exchange = len(Layout(exchange_class).main_kind.fields) + journal + 1 + tokens
    height = 1
    return height + orders + 2 * (desk + exchange)


def _count_journal_fields(app: type[PooledApp]) -> int:
    """Return the fields for the writes and events of the actions that the budget lets us trace."""
    if get_app_fields(app):  # a trace would compile the other apps
        return 0
    trade, _ = get_pair_sales(describe_without_circuits(Layout(app)), app.__name__)
    count = 0
    with (
        warnings.catch_warnings(action="ignore"),
        preserve_random_state(),
        debuggers.suspend_breakpoints(),
        suppress(OutOfBudget, GrailError),  # the exchange's own deploy reports its errors
        limit_work(app, TRACE_BUDGET, counts_steps=may_loop_forever(app)),
    ):
        for action in dict.fromkeys([trade.method.name, *get_actions(app)]):
            if (journal := trace_journal(app, action)) is not None:
                count = max(count, len(journal.fields))
    return count
