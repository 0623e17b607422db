"""The web page with the trace of a transaction: what each app's action did."""

from __future__ import annotations

from grail.display import inside
from grail.page.transactions import tx_link
from grail.types import Txid
from grail.web.site import PageRequest, PageResponse, facts, section


async def trace(visit: PageRequest) -> PageResponse:
    """The result of `net.trace(txid)`."""
    from grail.client.tracing.traces import build_trace  # loads plain Python's evaluator

    txid = Txid.from_hex(visit.named["txid"])
    found = await build_trace(visit.session, txid)
    about = section("about", facts(("transaction", tx_link(txid))))
    return PageResponse("Trace", [about, section("trace", inside(found))])
