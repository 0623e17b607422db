"""Runs cells in this process's IPython shell, or in a real Jupyter kernel."""

import io
import os
import pickle
import traceback
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import NamedTuple

from IPython.core.interactiveshell import InteractiveShell
from traitlets.config import Config

TIMEOUT = 300


class CellResult(NamedTuple):
    number: int
    succeeded: bool
    stdout: str
    stderr: str


def get_shell():
    config = Config(HistoryManager={"enabled": False}, InteractiveShell={"xmode": "Minimal"})
    return InteractiveShell.instance(config=config)


def run_in_shell(source, cell_id=None):
    with redirect_stdout(io.StringIO()) as stdout, redirect_stderr(io.StringIO()) as stderr:
        result = get_shell().run_cell(source, store_history=True, cell_id=cell_id)
    return CellResult(result.execution_count, result.success, stdout.getvalue(), stderr.getvalue())


def call_in_fork(function, *args):
    """Call a function in a copy of this process, which is much quicker than a new kernel."""
    reader, writer = os.pipe()
    if not (child := os.fork()):
        try:
            with os.fdopen(writer, "wb") as pipe:
                pickle.dump(function(*args), pipe)
        except Exception:  # noqa: BLE001 -- the parent fails on the empty pipe
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(writer)
    with os.fdopen(reader, "rb") as pipe:
        data = pipe.read()
    os.waitpid(child, 0)
    return pickle.loads(data)


@contextmanager
def start_jupyter():
    """Yield a function like `run_in_shell` that sends the requests that JupyterLab sends."""
    from jupyter_client.manager import start_new_kernel

    manager, client = start_new_kernel(startup_timeout=TIMEOUT)

    def run(source, cell_id=None, deleted=()):
        content = {"code": source, "silent": False, "stop_on_error": False}
        metadata = {"cellId": cell_id, "deletedCells": list(deleted)} if cell_id else {}
        request = client.session.msg("execute_request", content, metadata=metadata)
        client.shell_channel.send(request)
        streams = {"stdout": "", "stderr": ""}
        while (output := _receive(client.iopub_channel, request)).get("execution_state") != "idle":
            if output.get("name") in streams:
                streams[output["name"]] += output["text"]
        reply = _receive(client.shell_channel, request)
        return CellResult(reply["execution_count"], reply["status"] == "ok", **streams)

    try:
        yield run
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)


def _receive(channel, request):
    while True:
        message = channel.get_msg(timeout=TIMEOUT)
        if message["parent_header"].get("msg_id") == request["msg_id"]:
            return message["content"]
