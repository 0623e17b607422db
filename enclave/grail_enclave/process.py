"""The main loop of an enclave's process: loads its key and records, and answers requests."""

from __future__ import annotations

import argparse
import asyncio
import os
import signal
import sys
from contextlib import aclosing, suppress

import grail.protocol.attestation.chain  # noqa: F401 -- so that no request waits for it to load
from grail.crypto.schnorr import KeyPair
from grail.protocol.requests.configuration import Configuration
from grail_enclave.enclave import Enclave
from grail_enclave.sealed.sealed_start import started
from grail_enclave.system import entropy
from grail_enclave.system.host_calls import HostClient
from grail_enclave.system.measured_configuration import bind
from grail_enclave.system.nsm import Module
from grail_enclave.system.serve import Server
from grail_enclave.system.sockets import Address


async def run(
    socket: Address,
    configuration: Configuration,
    module: Module | None = None,
    *,
    host: Address | None = None,
    while_open: bool = False,
) -> None:
    """Serve until told to stop. With `while_open`, also stop when standard input ends.

    Raises `StoreTaken` if another enclave of the operator has opened the store.
    """
    task = asyncio.ensure_future(_serve(socket, configuration, module, host))
    loop = asyncio.get_running_loop()
    for signal_number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(signal_number, task.cancel)
    if while_open:
        loop.add_reader(sys.stdin.fileno(), lambda: os.read(sys.stdin.fileno(), 1) or task.cancel())
    with suppress(asyncio.CancelledError):
        await task


async def _serve(
    socket: Address, configuration: Configuration, module: Module | None, host: Address | None
) -> None:
    def generate_secret() -> bytes:
        # A few values of 32 bytes are not valid keys, but they practically never occur. `KeyPair`
        # would refuse such a value, and the process would not start.
        return entropy.seed(None if module is None else module.random)

    def report_ready() -> None:
        print(f"ready {key.public}", flush=True)  # noqa: T201

    if module is None or host is None:
        key = KeyPair(generate_secret())
        await Server(socket, Enclave(configuration, key, module=module).answer).run(report_ready)
        return
    async with aclosing(HostClient(host)) as client:
        start = await started(client, configuration, module, generate_secret)
        key, writer = start.key, start.keeper
        enclave = Enclave(
            configuration, key, module=module, records=start.records, restored=start.restored
        )
        server = Server(socket, enclave.answer, keep=writer.keep)
        await asyncio.gather(server.run(report_ready), writer.lost, client.stay(start.opening))


def serve(options: argparse.Namespace) -> None:
    """Serve with the command line's options, until told to stop. Raises `GrailError`."""
    configuration = Configuration.from_file(options.config)
    module = None
    if options.module is not None:
        module = Module.at(options.module)
        bind(module, configuration.to_json().encode())  # the same text as in the file
    host, while_open = options.host, options.while_open
    asyncio.run(run(options.socket, configuration, module, host=host, while_open=while_open))
