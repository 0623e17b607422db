"""Backup and restore by the page that asks for passkeys, in a real Chromium."""

from __future__ import annotations

from collections.abc import Iterator

import anyio
import anyio.from_thread
import httpx
import pytest
from browsers.browser import Chromium
from harness.waiting import until

import grail
from grail.errors import QuorumNotReached, Unavailable
from grail.page.views import ACTIONS, VIEWS
from grail.protocol.keystore.authenticator import PORT, Answered
from grail.web import passkeys
from grail.web.passkeys import PasskeyPage
from grail.web.server import Page
from grail_devnet.local.connection import LocalConnection

pytestmark = pytest.mark.ext


@pytest.fixture(scope="module")
def opened(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Chromium]:
    with Chromium(tmp_path_factory.mktemp("chromium")) as browser:
        yield browser


@pytest.fixture
def chromium(opened: Chromium) -> Chromium:
    """With an authenticator that has no passkey yet."""
    opened.take_authenticator()
    return opened


@pytest.fixture(scope="module")
def net() -> Iterator[LocalConnection]:
    with grail.local(proofs=False) as opened:
        yield opened


def test_a_wallet_goes_and_comes_back(net: LocalConnection, chromium: Chromium) -> None:
    alice = net.wallet("alice")
    kept = alice.backup(PasskeyPage(chromium.press))
    assert kept.hardened  # Chromium's authenticator knows PRF
    assert chromium.run("document.getElementById('said').textContent").startswith("Done")
    net.session.store.remove("wallets/alice.json")
    net.read_again()
    again = net.restore("alice", passkey=PasskeyPage(chromium.press))
    assert again.address == alice.address
    assert again.pay(50_000, net.wallet("bob")).txid


def test_W4_W10_a_page_at_another_port(
    net: LocalConnection, chromium: Chromium, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The browser lets it ask for the passkey; the operators do not take the answer."""
    net.wallet("carol").backup(PasskeyPage(chromium.press))
    monkeypatch.setattr(passkeys, "PORT", PORT + 1)
    with pytest.raises(QuorumNotReached, match="OriginWrong"):
        net.restore("stolen", passkey=PasskeyPage(chromium.press))


class Replaying(PasskeyPage):
    """Gives an earlier answer again."""

    earlier: Answered | None = None

    def answer(self, challenge: bytes, name: str) -> Answered:
        self.earlier = self.earlier or super().answer(challenge, name)
        return self.earlier


def test_W3_an_answer_that_was_given_before(net: LocalConnection, chromium: Chromium) -> None:
    net.wallet("dave").backup(PasskeyPage(chromium.press))
    page = Replaying(chromium.press)
    net.restore("dave-again", passkey=page)
    with pytest.raises(QuorumNotReached, match="ChallengeWrong"):
        net.restore("dave-replayed", passkey=page)


def test_backup_and_restore_by_the_networks_page(net: LocalConnection, chromium: Chromium) -> None:
    """Its forms lead to the page that asks, and then say what came of it."""
    erin, _ = net.wallet("erin"), net.wallet("bob")
    page = Page(lambda: net, VIEWS, ACTIONS)

    def done(form: str, ready: str, name: str = "") -> str:
        chromium.open(f"{page.url}wallets{name}", "form")
        chromium.run(ready)
        chromium.run(f"document.querySelector('form[action={form}] button').click()")
        chromium.waits_for("document.querySelector('a[target=_blank]')")
        here, there = chromium.run("[location.href, document.querySelector('a[target]').href]")
        chromium.press(there)
        until(lambda: "target=" not in httpx.get(here).text)
        return httpx.get(here).text

    try:
        assert "stored by 4 operators" in done("backup", "0", "/erin")
        net.session.store.remove("wallets/erin.json")
        net.read_again()
        assert "no wallet is called" in httpx.get(f"{page.url}wallets/erin").text
        named = "document.querySelector('form[action=restore] input').value = 'found'"
        assert "100,000,000" in done("restore", named)
        assert net.wallet("found").address == erin.address
        taken = done("restore", named.replace("found", "bob"))
        assert "another wallet is called" in taken
    finally:
        page.close()


def test_a_call_that_is_stopped_closes_its_page(net: LocalConnection) -> None:
    """By Ctrl-C, say: the next call has the port again."""
    asked, alice = list[str](), net.wallet("alice").inner

    async def stopped() -> None:
        with anyio.move_on_after(30) as scope:

            def shown(url: str) -> None:
                asked.append(url)
                anyio.from_thread.run_sync(scope.cancel)

            await alice.backup(PasskeyPage(shown))

    for _ in range(2):
        net.portal.call(stopped)
    assert len(asked) == 2


def test_what_the_page_is_told_and_who_may_call_it() -> None:
    """Nobody without the address; and what is no passkey's is said on the page, not taken."""
    asked = list[str]()

    def strangers(url: str) -> None:
        origin = url[: url.index("/", 8)]
        asked.append(httpx.post(f"{origin}/passkey", json={}, headers={"origin": origin}).text)
        said = httpx.post(f"{url}passkey", json={"client": "zz"}, headers={"origin": origin})
        asked.append(said.json()["error"])

    with pytest.raises(Unavailable, match="no passkey answered"):
        PasskeyPage(strangers, seconds=0.2).answer(bytes(32), "wallet alice")
    assert "incomplete" in asked[0]
    assert asked[1] == "AnswerForm: the page sent no credential"

    def second(_url: str) -> None:
        with pytest.raises(Unavailable, match=f"port {PORT} of this machine is taken"):
            PasskeyPage(seconds=0.1).answer(bytes(32), "wallet alice")

    with pytest.raises(Unavailable, match="no passkey answered"):
        PasskeyPage(second, seconds=0.1).answer(bytes(32), "wallet alice")


def test_a_second_click_replaces_a_waiting_backup_and_a_button_cancels_it(
    net: LocalConnection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Page, "browse", lambda _: True)
    net.wallet("erin")
    page = Page(lambda: net, VIEWS, ACTIONS)
    own = {"origin": f"http://localhost:{page.port}"}

    def waiting_backup(http: httpx.Client) -> str:
        view = str(http.post(page.url + "backup", data={"wallet": "erin"}).url)
        until(lambda: "One moment" not in http.get(view).text)
        assert "asks for your passkey" in http.get(view).text
        return view

    with httpx.Client(headers=own, follow_redirects=True, timeout=60) as http:
        first, second = waiting_backup(http), waiting_backup(http)
        assert "cancelled" in http.get(first).text
        assert "cancelled" in http.post(f"{second}/cancel").text
    page.close()
