"""A page that asks the browser for a passkey, for a call such as a wallet's backup or restore.

The page is always at the same port, because operators accept a passkey's answer for one origin
only. If Grail runs on a remote machine, forward that port (`ssh -L 47245:localhost:47245`), and
open the page on your own machine.
"""

from __future__ import annotations

import json
import secrets
import threading
import time
from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any, Final

from grail.calls.sync_calls import Portal
from grail.display import notebook, tag
from grail.errors import InvalidInput, PasskeyInvalid, Unavailable
from grail.protocol.keystore.authenticator import ORIGIN, PORT, PRF_INPUT, Answered, Created
from grail.protocol.keystore.passkey import (
    ALGORITHMS,
    Answer,
    Passkey,
    check_authenticator,
    check_client,
)
from grail.types import XOnlyKey
from grail.web.server import Page
from grail.web.site import PageAction, PageRequest, PageResponse, PageView, render_section

TIMEOUT_SECONDS: Final = 300.0
"""Number of seconds that a call waits for a passkey."""

CLOSING_SECONDS: Final = 3.0
"""Number of seconds to wait until the page of an earlier call has closed."""

RP_ID: Final = "localhost"


class PasskeyPage:
    """Creates passkeys and has them sign challenges, on a page in this machine's browser.

    `on_url` is called with the address of the page. If `on_url` is None and no browser can be
    opened, the address is printed.
    """

    def __init__(
        self, on_url: Callable[[str], object] | None = None, *, seconds: float = TIMEOUT_SECONDS
    ) -> None:
        self._on_url = on_url
        self._seconds = seconds
        self._ended = threading.Event()
        self._cancelled = False

    def stop(self) -> None:
        """End the call that waits for a passkey."""
        self._ended.set()

    def cancel(self) -> None:
        """End the call that waits for a passkey, and reject all later ones."""
        self._cancelled = True
        self.stop()

    def create(self, owner: XOnlyKey, name: str) -> Created:
        """Create a passkey. Raises `Unavailable` if the user does not create it in time."""
        challenge = secrets.token_bytes(32)

        def parse_attestation(payload: Mapping[str, Any]) -> Created:
            check_client(_read_hex_field(payload, "client"), "webauthn.create", challenge, ORIGIN)
            check_authenticator(_read_hex_field(payload, "authenticator"), RP_ID)
            passkey = Passkey(
                _read_hex_field(payload, "credential"), _read_hex_field(payload, "key"), ORIGIN
            )
            return Created(passkey, _read_hex_field(payload, "prf") or None)

        options = {"owner": bytes(owner).hex(), "name": name, "algorithms": list(ALGORITHMS)}
        return self._prompt_for_passkey(
            f"Create a passkey for {name}", challenge, options, parse_attestation
        )

    def answer(self, challenge: bytes, name: str) -> Answered:
        """Have a passkey sign the challenge. Raises `Unavailable` after the timeout."""

        def parse_assertion(payload: Mapping[str, Any]) -> Answered:
            names = "credential", "authenticator", "client", "signature"
            answer = Answer(*(_read_hex_field(payload, field) for field in names))
            owner = _read_hex_field(payload, "owner")
            if len(owner) != XOnlyKey.SIZE:
                raise InvalidInput(
                    "this passkey was not created for Grail", hint="choose another passkey"
                )
            return Answered(answer, XOnlyKey(owner), _read_hex_field(payload, "prf") or None)

        return self._prompt_for_passkey(
            f"Use the passkey for {name}", challenge, {}, parse_assertion
        )

    def _prompt_for_passkey[T: (Created, Answered)](
        self,
        title: str,
        challenge: bytes,
        options: Mapping[str, Any],
        parse: Callable[[Mapping[str, Any]], T],
    ) -> T:
        """Show the page until a passkey has answered.

        If an answer is invalid, the page shows the error and goes on waiting.
        """
        webauthn_options = {
            "challenge": challenge.hex(),
            "rp_id": RP_ID,
            "prf": PRF_INPUT.hex(),
            **options,
        }
        responses = list[T]()
        self._ended = threading.Event()
        self._raise_if_cancelled()

        async def render_prompt_page(_request: PageRequest) -> PageResponse:
            return PageResponse(title, [_render_prompt(webauthn_options)])

        async def accept_response(request: PageRequest) -> Mapping[str, Any]:
            responses.append(parse(request.fields))
            self._ended.set()
            return {"said": "Done. You can close this page."}

        with Portal() as portal:
            page = self._open_page(
                portal, PageView("/", render_prompt_page), PageAction("/passkey", accept_response)
            )
            try:
                if not self._ended.wait(self._seconds) or not responses:
                    self._raise_if_cancelled()
                    raise Unavailable(
                        f"no passkey answered in {self._seconds / 60:g} minutes", hint="try again"
                    )
            finally:
                page.close()
        return responses[0]

    def _raise_if_cancelled(self) -> None:
        if self._cancelled:
            raise Unavailable("this call was cancelled", hint="start it again if you still want it")

    def _open_page(self, portal: Portal, view: PageView, action: PageAction) -> Page:
        # This view and this action use no session, so a stand-in for the network is enough.
        stub_network: Any = SimpleNamespace(name="Grail", portal=portal, session=None)
        deadline = time.monotonic() + CLOSING_SECONDS
        while True:
            try:
                page = Page(lambda: stub_network, port=PORT, views=[view], actions=[action])
                break
            except Unavailable as exc:
                if time.monotonic() > deadline:
                    raise Unavailable(
                        f"port {PORT} of this machine is taken, and passkeys need this port",
                        hint="if another call is waiting for a passkey, finish or cancel that call",
                    ) from exc
            time.sleep(0.1)
        is_browser_open = page.browse()
        if self._on_url is not None:
            self._on_url(page.url)
        elif not is_browser_open:
            notebook.show_note(f"open this address in a browser on this machine: {page.url}")
        return page


def _render_prompt(options: Mapping[str, Any]) -> Any:
    """A button that starts the request, because browsers ask for a passkey only after a click."""
    return render_section(
        "passkey",
        tag("p", tag("button", "Continue", id="ask", type="button")),
        tag("p", id="said", role="status"),
        tag("p", "This passkey is for play money. Use it for nothing else."),
        tag("div", id="asked", data_options=json.dumps(options)),
        tag("script", src="passkeys.js"),
    )


def _read_hex_field(payload: Mapping[str, Any], name: str) -> bytes:
    """Bytes that the page's script sent. Raises `PasskeyInvalid`."""
    try:
        return bytes.fromhex(payload[name])
    except (KeyError, TypeError, ValueError) as exc:
        raise PasskeyInvalid("AnswerForm", f"the page sent no {name}") from exc
