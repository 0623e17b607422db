"""The site of `make lite` on a static server, and a notebook of it in a browser."""

from __future__ import annotations

import json
import subprocess
import threading
from contextlib import closing, contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from subprocess import DEVNULL
from urllib.parse import urlsplit

import websocket
from harness.waiting import until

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


class FirefoxTab:
    """What `Notebook` needs of a tab, over WebDriver BiDi. Playwright wants its own Firefox."""

    def __init__(self, line):
        self._line, self._asked = line, 0
        self._send("session.new", capabilities={})
        self._tab = {"context": self._send("browsingContext.getTree")["contexts"][0]["context"]}

    def _send(self, method, **params):
        self._asked += 1
        self._line.send(json.dumps({"id": self._asked, "method": method, "params": params}))
        while (said := json.loads(self._line.recv())).get("id") != self._asked:
            pass  # an event
        assert said["type"] == "success", said
        return said["result"]

    def goto(self, url):
        self._send("browsingContext.navigate", url=url, wait="complete", **self._tab)

    def evaluate(self, function, argument=None):
        call = f"(async () => JSON.stringify(await ({function})({json.dumps(argument)})))()"
        said = self._send("script.evaluate", expression=call, target=self._tab, awaitPromise=True)
        assert said["type"] == "success", said
        return json.loads(said["result"]["value"])

    def wait_for_function(self, function, *, timeout, **_):
        until(lambda: self.evaluate(function), seconds=timeout / 1000)


@contextmanager
def in_firefox(program, profile, server):
    """A tab of a new Firefox, whose only way out is the server."""
    settings = {
        "network.proxy.type": 1,
        **{f"network.proxy.{kind}": "127.0.0.1" for kind in ("http", "ssl")},
        **{f"network.proxy.{kind}_port": server.server_port for kind in ("http", "ssl")},
        "network.proxy.failover_direct": False,
        "network.proxy.allow_bypass": False,
        "network.dns.disablePrefetch": True,
        "network.captive-portal-service.enabled": False,
        "network.connectivity-service.enabled": False,
        "network.trr.mode": 5,  # no DNS over HTTPS
    }
    lines = (f"user_pref({json.dumps(pair)[1:-1]});\n" for pair in settings.items())
    (profile / "user.js").write_text("".join(lines))
    options = ["--headless", "--no-remote", "--remote-debugging-port=0", "--profile", profile]
    with subprocess.Popen([program, *options], stdout=DEVNULL, stderr=DEVNULL) as process:
        try:
            said = profile / "WebDriverBiDiServer.json"
            until(lambda: said.exists() and "}" in said.read_text(), seconds=300)
            address = f"ws://127.0.0.1:{json.loads(said.read_text())['ws_port']}/session"
            line = websocket.create_connection(address, suppress_origin=True, timeout=600)
            with closing(line):
                yield FirefoxTab(line)
        finally:
            process.terminate()


RUN = """async ([at, source]) => {
    const { content } = jupyterapp.shell.currentWidget;
    const cell = content.widgets.filter(each => each.model.type === "code")[at];
    if (source !== null) cell.model.sharedModel.setSource(source);
    content.deselectAll();
    content.activeCellIndex = content.widgets.indexOf(cell);
    const late = new Promise((_, fail) => setTimeout(fail, 900_000, Error("the cell does not end")));
    await Promise.race([jupyterapp.commands.execute("notebook:run-cell"), late]);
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
        code = "import grail.browser; print(grail.browser.get_heap_size() // 10**6)"
        return int(self.printed(code))


def _text(output):
    if output["output_type"] == "error":
        return "\n".join(output["traceback"])
    return "".join(output.get("text") or output["data"]["text/plain"])
