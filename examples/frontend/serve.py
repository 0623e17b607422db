"""Serves the swap card, with a network in this process: `python examples/frontend/serve.py`."""

from __future__ import annotations

import contextlib
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import grail


def main() -> None:
    """Open a pool, and serve index.html until Ctrl-C."""
    files = partial(SimpleHTTPRequestHandler, directory=Path(__file__).parent)
    with grail.local() as net, ThreadingHTTPServer(("127.0.0.1", 0), files) as server:
        alice = net.wallet("alice")
        alice.issue(10_000_000, "USD")
        alice.issue(10_000_000, "EUR")
        net.mine()
        alice.create_pool("USD", 1_100_000, "EUR", 1_000_000, name="POOL")
        net.mine()
        origin = f"http://127.0.0.1:{server.server_port}"
        page = net.page(allow_origins=[origin])
        print(f"the swap card: {origin}/#{page.url}", flush=True)
        with contextlib.suppress(KeyboardInterrupt):
            server.serve_forever()


if __name__ == "__main__":
    main()
