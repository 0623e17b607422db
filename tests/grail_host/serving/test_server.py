"""The host's server sleeps while it is idle, and a signal still stops it."""

from __future__ import annotations

import asyncio
import signal
import socket
from concurrent.futures import ThreadPoolExecutor

import uvicorn
from starlette.applications import Starlette

from grail_host.serving import server
from grail_host.serving.server import HostServer


def test_a_signal_stops_a_server_between_two_ticks(monkeypatch) -> None:
    monkeypatch.setattr(server, "TICK_SECONDS", 3_600)
    ticks = []

    class Counting(HostServer):
        async def on_tick(self, counter: int) -> bool:
            ticks.append(counter)
            return await super().on_tick(counter)

    async def main() -> None:
        made = Counting(uvicorn.Config(Starlette(), log_config=None, lifespan="off", ws="none"))
        with socket.create_server(("127.0.0.1", 0)) as listening:
            serving = asyncio.create_task(made.serve(sockets=[listening]))
            await asyncio.sleep(0.35)
            assert len(ticks) <= 1
            made.handle_exit(signal.SIGTERM, None)
            await asyncio.wait_for(serving, 30)

    with ThreadPoolExecutor(1) as thread:  # in the main thread, uvicorn raises the signal again
        thread.submit(asyncio.run, main()).result()
