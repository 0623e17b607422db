"""The site of `make lite` on a static server, and a notebook of it in a browser."""

from __future__ import annotations

import threading
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit

FOLDER = "/project/lite"
"""GitHub Pages serves a site below the root."""


class _Handler(SimpleHTTPRequestHandler):
    """Serves files, without special headers. As a proxy, it refuses all other hosts."""

    def do_GET(self):
        address = urlsplit(self.path)
        if address.hostname not in (None, "127.0.0.1"):
            return self.do_CONNECT()
        self.path = address.path.removeprefix(FOLDER)
        self.server.served.add(self.path)
        return super().do_GET()

    def do_CONNECT(self):
        self.send_error(403)

    def log_message(self, *_):
        pass


@contextmanager
def serving(site):
    """A server with the site's `url`, and the paths that it has `served`."""
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(_Handler, directory=site)) as server:
        server.origin = f"http://127.0.0.1:{server.server_port}"
        server.url, server.served = f"{server.origin}{FOLDER}", set()
        server.handle_error = lambda *_: None  # a closed tab breaks its connections
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()


RUN = """async ([at, source]) => {
    const { content } = jupyterapp.shell.currentWidget;
    const cell = content.widgets.filter(each => each.model.type === "code")[at];
    if (source !== null) cell.model.sharedModel.setSource(source);
    content.deselectAll();
    content.activeCellIndex = content.widgets.indexOf(cell);
    await jupyterapp.commands.execute("notebook:run-cell");
    return cell.model.toJSON();
}"""

ASK = """async code => {
    const { kernel } = jupyterapp.shell.currentWidget.sessionContext.session;
    const asked = kernel.requestExecute({ code });
    let said = "";
    asked.onIOPub = ({ content }) => { said += content.text ?? content.traceback?.join("\\n") ?? ""; };
    await asked.done;
    return said;
}"""


class Notebook:
    """The notebook that a tab shows. Making the object waits for the kernel."""

    def __init__(self, tab):
        self.tab = tab
        started = "window.jupyterapp?.shell.currentWidget?.sessionContext?.session?.kernel != null"
        tab.wait_for_function(f"() => {started}", polling=500, timeout=600_000)
        assert self.printed("print(1)") == "1"

    def sources(self):
        """The texts of the cells with code."""
        book = self.tab.evaluate("() => jupyterapp.shell.currentWidget.model.toJSON()")
        return ["".join(cell["source"]) for cell in book["cells"] if cell["cell_type"] == "code"]

    def run(self, at, source=None, *, fails=False):
        """Run a cell, with another text if one is given. Returns its outputs as text."""
        cell = self.tab.evaluate(RUN, [at, source])
        assert cell["execution_count"], f"cell {at} did not run"
        said = "\n".join(map(_text, cell["outputs"]))
        assert fails == any(each["output_type"] == "error" for each in cell["outputs"]), said
        return said

    def printed(self, code):
        """What the code prints in the notebook's kernel, or its traceback."""
        return self.tab.evaluate(ASK, code).strip()

    def heap(self):
        """The kernel's memory in MB."""
        return int(self.printed("import grail.browser; print(grail.browser.heap() // 10**6)"))


def _text(output):
    if output["output_type"] == "error":
        return "\n".join(output["traceback"])
    return "".join(output.get("text") or output["data"]["text/plain"])
