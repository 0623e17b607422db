"""Lists all providers' ranges by their prices. A pool stores them as ticks, which nobody reads."""

from __future__ import annotations

from grail.client.async_app import AsyncDeployedApp
from grail.client.chain.liquidity.providers import read_provider
from grail.client.liquidity.runners import ClassRunner
from grail.display import tag
from grail.errors import GrailError
from grail.markup import join
from grail.page.app_state import MAX_ROWS, render_long_table
from grail.page.names import render_owner_link
from grail.page.widgets import Tab
from grail.wallet.named_values import label_owner
from grail.web.site import render_section

_COLUMNS = "Position", "Provider", "Range", "Status"


def add_range_table(tab: Tab, app: AsyncDeployedApp) -> Tab:
    """Put the open ranges into the tab of a pool's positions, and fold its stored fields."""
    try:
        rows, count = _list_rows(app)
    except GrailError:  # a wrong declaration must not hide the stored fields
        return tab
    table = render_section("ranges", *render_long_table(_COLUMNS, rows, count))
    stored = tag("details", tag("summary", "Stored fields"), tab.panel, class_="method")
    return tab._replace(panel=join(table, stored))


def _list_rows(app: AsyncDeployedApp) -> tuple[list[list[str]], int]:
    """Return the rows of the newest ranges, and the number of all open ones."""
    provider = read_provider(app)
    declared, views = provider.declared, app.make_decoder(app.get_chain_state())
    assert declared.positions is not None
    assert isinstance(provider.runner, ClassRunner)  # only a class can read ranges
    positions = provider.runner.iter_positions(app.description, declared.positions, declared.fields)
    open_positions = sorted((position for position in positions if position[-1] > 0), reverse=True)
    rows = []
    for position_id, owner, lower, upper, _ in open_positions[:MAX_ROWS]:
        low, high = rates = provider.to_rates((lower, upper))
        is_in_range = provider.price is not None and low <= provider.price < high
        rows.append(
            [
                str(position_id),
                render_owner_link(app.session, label_owner(views.owner(owner))),
                provider.direction.format_range(rates, is_typable=True),
                "In range" if is_in_range else "Out of range",
            ]
        )
    return rows, len(open_positions)
