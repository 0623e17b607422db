"""A phone at a plain-HTTP address, and behind a tunnel that holds event streams back."""

from contextlib import closing

import pytest
from browsers.tabs import expect
from harness.waiting import until
from scenarios.public_world import FAUCET_SATS

import grail

pytestmark = pytest.mark.ext

OLD_PHONE_ON_HTTP = """
delete Navigator.prototype.clipboard;
delete Element.prototype.checkVisibility;
document.addEventListener("copy", () => (window.copied = document.activeElement.value));
"""


def test_a_view_whose_stream_stays_silent_polls(new_tab):
    options = {"play_wallets": True, "share": True, "address": "127.0.0.1", "faucet": FAUCET_SATS}
    with grail.local(1, 1, proofs=False) as net, closing(net.public_page(**options)) as page:
        phone = new_tab(width=390, height=844)
        phone.add_init_script(OLD_PHONE_ON_HTTP)
        streams = []

        def hold_streams(route):
            is_stream = route.request.resource_type == "eventsource"
            streams.append(route) if is_stream else route.continue_()

        phone.route(f"{page.url}**", hold_streams)
        phone.goto(f"{page.url}wallets")
        expect(phone.get_by_role("button", name="Connect wallet")).to_have_count(0)
        phone.get_by_role("button", name="Use a play wallet").click()
        expect(phone.locator("#holds")).to_contain_text("1,000,000 sats")
        net.mine()
        expect(phone.locator("#tip")).to_have_attribute("data-height", str(net.height))
        # A proxy that buffers would deliver old events later.
        until(lambda: phone.evaluate("stream instanceof Polling"))

        phone.locator("#tab-faucet").click()
        phone.get_by_role("button", name="Copy address").click()
        assert phone.evaluate("window.copied").startswith("bcrt1")
        page.close()
        expect(phone.locator("#news")).to_contain_text("not up to date")
        assert phone.errors == []
        for route in streams:
            route.abort()
