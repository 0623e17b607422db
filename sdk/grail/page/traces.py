"""The web page with the trace of a transaction: what each app's action did."""

from __future__ import annotations

from grail.display import render_without_styles
from grail.page.transactions import render_tx_link
from grail.types import Txid
from grail.web.site import PageRequest, PageResponse, render_definitions, render_section


async def render_trace_page(request: PageRequest) -> PageResponse:
    """The result of `net.trace(txid)`."""
    from grail.client.chain.tracing.traces import build_trace  # loads plain Python's evaluator

    txid = Txid.from_hex(request.named["txid"])
    tx_trace = await build_trace(request.session, txid)
    summary = render_section("about", render_definitions(("transaction", render_tx_link(txid))))
    return PageResponse(
        "Trace", [summary, render_section("trace", render_without_styles(tx_trace))]
    )
