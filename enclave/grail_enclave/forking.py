"""Starts a devnet's enclaves by forking one process that has imported their code.

Sixteen enclaves then share much of their memory, and the import runs only once. This module is part
of the image, so all code in an enclave's process is measured. AWS Nitro does not use it.

`python -m grail_enclave.forking FD...` runs in a sandbox, in which the folder `/0` has the files of
the first enclave, `/1` those of the second one, and so on. There are three kinds of processes:

- The *parent* reports the enclaves' exit codes, and ends after the last enclave.
- The *importer* imports the code, forks the enclaves, and ends. The parent then adopts them.
- Each *enclave* enters its own sandbox (`own_sandbox`) before it reads a file or has a secret.

The parent must not import the code itself. It has the process id 1, and so has each enclave in its
own namespace. OpenSSL notices a fork only by a changed process id. So if an import had used
OpenSSL's random generator, all enclaves would get the same random numbers.

Each FD is one enclave's socket to the devnet:

    from the devnet     {"command": [...], "filter": HEX}, with standard input and the log
    from the enclave    `CONFINED`, once it is in its own sandbox
    from the parent     the enclave's exit code, in decimal digits
"""

from __future__ import annotations

import gc
import json
import os
import select
import socket
import sys
from collections.abc import Callable
from typing import Final

from grail_enclave import __main__ as enclave
from grail_enclave.system import own_sandbox
from grail_enclave.system.hardening import end_with_parent, harden
from grail_enclave.system.no_child_programs import install_filter

CONFINED: Final = b"confined"

MAX_MESSAGE: Final = 65_536

type Program = Callable[[list[str]], int]
"""Takes the command line that would start an enclave by itself, and returns the exit code."""


def main(arguments: list[str], load: Callable[[], Program]) -> int:
    """Fork one process for each socket. Each process runs the program that `load` returns."""
    harden()
    end_with_parent()
    channels = [socket.socket(fileno=int(each)) for each in arguments]
    read_fd, write_fd = os.pipe()
    if importer := os.fork():
        os.close(write_fd)
        own_sandbox.drop_capabilities()
        with open(read_fd, "rb") as pipe:  # noqa: PTH123 -- a file descriptor
            pids = [int(each) for each in pipe.read().split()]
        if os.waitpid(importer, 0)[1] != 0:
            return 1  # the kernel now kills all processes of the sandbox
        _report_exit_codes(dict(zip(pids, channels, strict=True)))
        return 0
    program = load()
    gc.freeze()  # garbage collection in an enclave would copy the shared memory pages
    importer_pidfd = own_sandbox.this_process()
    for index, channel in enumerate(channels):
        if pid := own_sandbox.fork(importer_pidfd):
            os.write(write_fd, b"%d " % pid)
            continue
        os.close(write_fd)
        # An enclave has itself killed when its parent ends. So the importer must end first.
        poller = select.poll()
        poller.register(importer_pidfd, select.POLLIN)
        poller.poll()
        for fd in (
            read_fd,
            importer_pidfd,
            *(each.detach() for each in channels if each is not channel),
        ):
            os.close(fd)
        with channel:
            command = _enter_sandbox(channel, f"/{index}")
        return 0 if command is None else program(command)
    os._exit(0)  # a normal exit would take a while to free the modules


def _enter_sandbox(channel: socket.socket, root: str) -> list[str] | None:
    """Enter the enclave's own sandbox, and write to its log from now on.

    Returns the enclave's command, or None if the devnet no longer wants the enclave.
    """
    raw, files, _flags, _address = socket.recv_fds(channel, MAX_MESSAGE, 2)
    if not raw:
        return None
    request, (stdin, log) = json.loads(raw), files
    own_sandbox.enter(root)
    if request["filter"]:
        install_filter(bytes.fromhex(request["filter"]))
    for standard_fd, file in enumerate((stdin, log, log)):
        os.dup2(file, standard_fd)
    os.close(stdin)
    os.close(log)
    channel.send(CONFINED)
    return list(request["command"])


def _report_exit_codes(running: dict[int, socket.socket]) -> None:
    while running:
        pid, status = os.wait()
        with running.pop(pid) as channel:
            try:
                channel.send(b"%d" % os.waitstatus_to_exitcode(status))
            except OSError:
                continue  # the devnet no longer asks for this enclave


def _load_enclave() -> Program:
    enclave.load_code()
    return lambda command: enclave.main(command[command.index("grail_enclave") + 1 :])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:], _load_enclave))
