"""A real Chromium with passkeys, driven by its own protocol (CDP) over a websocket."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path
from types import TracebackType
from typing import Any, Self
from urllib.request import urlopen

import pytest
import websocket
from harness.waiting import until

FLAGS = (
    *("--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync"),
    *("--disable-background-networking", "--disable-component-update"),
    "--remote-debugging-port=0",
)


class Failed(AssertionError):
    """A command that the browser did not carry out."""


class Chromium:
    """One tab, with an authenticator whose user is always there and verified."""

    def __init__(self, profile: Path) -> None:
        found = shutil.which("chromium") or shutil.which("google-chrome")
        if found is None:
            pytest.skip("no Chromium on PATH")
        root = ["--no-sandbox"] if os.geteuid() == 0 else []
        command = [found, *FLAGS, *root, f"--user-data-dir={profile}", "about:blank"]
        self._process = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        said = profile / "DevToolsActivePort"
        until(lambda: said.exists() and "\n" in said.read_text())
        port = said.read_text().split()[0]
        with urlopen(f"http://127.0.0.1:{port}/json/list") as answer:
            (tab,) = (each for each in json.load(answer) if each["type"] == "page")
        address = tab["webSocketDebuggerUrl"]
        self._line = websocket.create_connection(address, suppress_origin=True, timeout=60)
        self._asked = 0
        self.send("WebAuthn.enable")
        self._authenticator = ""
        self.take_authenticator()

    def send(self, method: str, **params: Any) -> dict[str, Any]:
        """One command, and its result."""
        self._asked += 1
        self._line.send(json.dumps({"id": self._asked, "method": method, "params": params}))
        while (said := json.loads(self._line.recv())).get("id") != self._asked:
            pass  # an event
        if "error" in said:
            raise Failed(said["error"]["message"])
        result: dict[str, Any] = said["result"]
        return result

    def take_authenticator(self) -> None:
        """Another device in place of the last one; it knows PRF, and has room for three passkeys."""
        if self._authenticator:
            self.send("WebAuthn.removeVirtualAuthenticator", authenticatorId=self._authenticator)
        options = {
            "protocol": "ctap2",
            "ctap2Version": "ctap2_1",
            "transport": "internal",
            "hasResidentKey": True,
            "hasUserVerification": True,
            "hasPrf": True,
            "isUserVerified": True,
            "automaticPresenceSimulation": True,
        }
        made = self.send("WebAuthn.addVirtualAuthenticator", options=options)
        self._authenticator = str(made["authenticatorId"])

    def run(self, script: str) -> Any:
        """The value of a script in the tab, run as if its user had pressed something."""
        found = self.send(
            "Runtime.evaluate",
            expression=script,
            awaitPromise=True,
            userGesture=True,
            returnByValue=True,
        )
        assert "exceptionDetails" not in found, found
        return found["result"].get("value")

    def waits_for(self, condition: str) -> None:
        """Return once a condition holds in the tab, whatever page it is at by then."""

        def holds() -> bool:
            try:
                return bool(self.run(f"!!({condition})"))
            except Failed:  # it was just leaving a page
                return False

        until(holds)

    def open(self, url: str, selector: str) -> None:
        """Open an address, and return when an element is there."""
        self.run("window.left = true")
        self.send("Page.navigate", url=url)
        self.waits_for(f"!window.left && document.readyState == 'complete' && {found(selector)}")

    def press(self, url: str) -> bool:
        """Open a page that asks for a passkey, and press its button."""
        self.open(url, "#ask")
        self.run("document.querySelector('#ask').click()")
        return True

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        self._line.close()
        self._process.terminate()
        self._process.wait(30)


def found(selector: str) -> str:
    """The script that finds an element."""
    return f"document.querySelector({json.dumps(selector)})"
