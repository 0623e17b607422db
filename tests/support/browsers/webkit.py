"""A real WebKit, from Debian's webkit2gtk-driver, driven by the W3C WebDriver protocol.

Playwright drives only its own build of WebKit. Controls are found by their visible labels.
"""

import os
import shutil
import signal
import socket
import subprocess
import time
from contextlib import ExitStack, contextmanager

import httpx
from harness.skips import lacks
from harness.waiting import until

PATIENCE = 120
"""Seconds until a step fails."""

ELEMENT_KEY = "element-6066-11e4-a52e-4f735466cecf"

FIND_CONTROL = """
const [selector, label] = arguments;
const listLabels = (control) => [
  control.getAttribute("aria-label"),
  ...[control, ...(control.labels ?? [])].map((each) => each.innerText),
];
return [...document.querySelectorAll(selector)].find((control) =>
  control.getClientRects().length > 0
  && !control.matches(":disabled, [aria-disabled=true]")
  && listLabels(control).some((text) => text?.trim().startsWith(label)));
"""

COLLECT_ERRORS = """
window.errors = [];
addEventListener("error", (event) => errors.push(event.message));
addEventListener("unhandledrejection", (event) => errors.push(String(event.reason)));
addEventListener("securitypolicyviolation", ({ violatedDirective, blockedURI }) => {
  // The browser asks for an icon by itself.
  if (!blockedURI.endsWith("/favicon.ico")) errors.push(`${violatedDirective} ${blockedURI}`);
});
"""


class WebKitTab:
    """The tab of a WebDriver session, whose client has the session's address as its base."""

    def __init__(self, http):
        self._http = http

    def send(self, command, **parameters):
        response = self._http.post(command, json=parameters)
        assert response.is_success, response.text
        return response.json()["value"]

    def run(self, script, *arguments):
        return self.send("execute/sync", script=script, args=arguments)

    def open(self, url):
        """Load a page, and collect its uncaught errors from then on. The driver has no console."""
        self.send("url", url=url)
        self.run(COLLECT_ERRORS)

    @property
    def errors(self):
        return self.run("return errors")

    def read_text(self, selector="body"):
        return self.run("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def wait_for_text(self, text, inside="body"):
        self._wait(repr(text), lambda: text in self.read_text(inside))

    def press(self, label):
        """Click the enabled button or tab whose label begins with this text."""
        self.send(f"{self._find('button, input[type=radio]', label)}/click")

    def type(self, label, text):
        self.send(f"{self._find('input', label)}/value", text=text)

    def _find(self, selector, label):
        element = self._wait(repr(label), lambda: self.run(FIND_CONTROL, selector, label))
        self.run("arguments[0].scrollIntoView({ block: 'center' })", element)
        return f"element/{element[ELEMENT_KEY]}"

    def _wait(self, subject, condition):
        deadline = time.monotonic() + PATIENCE
        while not (value := condition()):
            assert time.monotonic() < deadline, f"missing {subject} in:\n{self.read_text()}"
            time.sleep(0.2)
        return value


@contextmanager
def _run_program(command, **options):
    """Run a program during a `with` block, and then end it with its children."""
    with subprocess.Popen(command, start_new_session=True, **options) as process:
        try:
            yield process
        finally:
            os.killpg(process.pid, signal.SIGTERM)


def _find_free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def _is_listening(http):
    try:
        return http.get("status").is_success
    except httpx.ConnectError:
        return False


@contextmanager
def open_webkit(folder, *, width, height):
    """A tab of a new WebKit on a virtual display. The browser's files go into `folder`."""
    if not (shutil.which("WebKitWebDriver") and shutil.which("Xvfb")):
        lacks("webkit", "no WebKitWebDriver or Xvfb: .ci/setup nightly")
    with ExitStack() as stack:
        command = ["Xvfb", "-displayfd", "1", "-nolisten", "tcp"]
        xvfb = stack.enter_context(_run_program(command, stdout=subprocess.PIPE, text=True))
        env = os.environ | {f"XDG_{kind}_HOME": str(folder) for kind in ("CACHE", "CONFIG", "DATA")}
        env |= {"DISPLAY": f":{xvfb.stdout.readline().strip()}", "GDK_BACKEND": "x11"}
        env["WEBKIT_DISABLE_COMPOSITING_MODE"] = "1"  # without a GPU it only costs time
        port = _find_free_port()
        stack.enter_context(_run_program(["WebKitWebDriver", f"--port={port}"], env=env))
        address = f"http://127.0.0.1:{port}"
        http = stack.enter_context(
            httpx.Client(base_url=address, timeout=PATIENCE, trust_env=False)
        )
        until(lambda: _is_listening(http))
        tab = WebKitTab(http)
        session = tab.send("session", capabilities={})
        http.base_url = f"{address}/session/{session['sessionId']}"
        tab.send("window/rect", width=width, height=height)
        yield tab
