"""The page's server: who may call it, and what it says when there is nothing to show."""

from __future__ import annotations

import errno
import json
import socket
import threading
from collections.abc import Iterator, Mapping
from typing import Any

import httpx
import pytest

from grail.connection.connection import Connection
from grail.display import tag
from grail.errors import InvalidInput, Unavailable
from grail.page.views import VIEWS
from grail.web.listener import _reserve_ipv6_port, bind_sockets
from grail.web.server import Page
from grail.web.site import PageAction, PageRequest, PageResponse, PageView, render_section

SENT: list[Mapping[str, Any]] = []


async def hello(visit: PageRequest) -> PageResponse:
    return PageResponse(
        "Hello", [render_section("hello", tag("p", f"{visit.session.file.name} {SENT}"))]
    )


async def save(visit: PageRequest) -> str | Mapping[str, Any]:
    if "wrong" in visit.fields:
        raise InvalidInput("got <b>wrong</b>", hint="say it right")
    SENT.append(dict(visit.fields))
    return {"saved": visit.named["name"]} if "script" in visit.fields else "hello"


@pytest.fixture
def page(net: Connection) -> Iterator[Page]:
    SENT.clear()
    views = [PageView("/hello", hello, menu="Hello", seconds=0.1)]
    page = Page(lambda: net, views=views, actions=[PageAction("/save/{name}", save)])
    yield page
    page.close()


def own(page: Page) -> dict[str, str]:
    """What a browser says of a form on the page itself."""
    return {"origin": f"http://localhost:{page.port}"}


def test_D1_the_page_answers_to_its_own_names_only(page: Page) -> None:
    url = f"http://127.0.0.1:{page.port}{httpx.URL(page.url).path}hello"
    assert httpx.get(url).status_code == 200
    for host in ("evil.example", f"evil.example:{page.port}", "localhost", "localhost:1.a.b", ""):
        answer = httpx.get(url, headers={"host": host})
        assert answer.status_code in (400, 421)
        assert "local" not in answer.text.replace("localhost", "")


def test_D2_no_other_site_changes_anything(page: Page) -> None:
    form = {"a": "1"}
    url = page.url + "save/x"
    for headers in ({}, {"origin": "null"}, {"origin": "http://localhost:1"}):
        assert httpx.post(url, data=form, headers=headers).status_code == 403
    assert httpx.get(page.url + "hello", headers={"origin": "http://a.b"}).status_code == 403
    assert SENT == []
    done = httpx.post(url, data=form, headers=own(page))
    assert (done.status_code, done.next_request.url) == (303, page.url + "hello")
    assert [form] == SENT


def test_nothing_is_shown_without_the_token(page: Page) -> None:
    root = f"http://localhost:{page.port}/"
    token = httpx.URL(page.url).path.strip("/")
    for path in ("", "hello", f"{token[:-1]}/hello", f"x/{token}/hello", "page.js", "%ff/hello"):
        answer = httpx.get(root + path, headers=own(page))
        assert answer.status_code == 404
        assert "grail page" in answer.text
        assert httpx.post(root + path, data={"a": "1"}, headers=own(page)).status_code == 404
    assert SENT == []


def test_a_ticket_opens_the_page_once(page: Page, monkeypatch: pytest.MonkeyPatch) -> None:
    opened: list[str] = []
    monkeypatch.setenv("DISPLAY", ":0")
    monkeypatch.setattr("webbrowser.open", lambda url: opened.append(url) or True)
    assert page.browse()
    assert page.url not in opened[0]
    assert httpx.get(opened[0]).next_request.url == page.url
    assert httpx.get(opened[0]).status_code == 404


def test_a_script_gets_json_and_a_reader_a_page(page: Page) -> None:
    url = page.url + "save/x"
    script = httpx.post(url, json={"script": 1}, headers=own(page))
    assert script.json() == {"saved": "x"}
    wrong = httpx.post(url, json={"wrong": 1}, headers=own(page))
    assert (wrong.status_code, wrong.json()["hint"]) == (400, "say it right")
    shown = httpx.post(url, data={"wrong": "1"}, headers=own(page))
    assert shown.status_code == 400
    assert "got &lt;b&gt;wrong&lt;/b&gt;" in shown.text
    for body in (b"[1]", b"{", b"\xff", b"[" * 90_000, b"x" * 200_000):
        headers = {**own(page), "content-type": "application/json"}
        assert httpx.post(url, content=body, headers=headers).status_code == 400


def test_changes_are_sent_until_the_page_is_closed(page: Page) -> None:
    got: list[str] = []
    accept = {"accept": "text/event-stream"}
    with httpx.stream("GET", page.url + "hello", headers=accept) as stream:
        for line in filter(None, stream.iter_lines()):
            got.append(line)
            if len(got) == 1:
                httpx.post(page.url + "save/x", data={"a": "1"}, headers=own(page))
            if len(got) == 2:
                threading.Thread(target=page.close).start()
    first, second = got
    assert "[]" in json.loads(first.removeprefix("data: "))
    assert "{&#x27;a&#x27;: &#x27;1&#x27;}" in json.loads(second.removeprefix("data: "))


def test_the_page_says_what_to_do_while_no_network_runs() -> None:
    def none() -> Connection:
        raise Unavailable("no devnet is running", hint="start one: grail devnet up")

    page = Page(none, VIEWS)
    try:
        answer = httpx.get(page.url)
        assert answer.status_code == 503
        assert "start one: grail devnet up" in answer.text
    finally:
        page.close()


def test_a_kernel_without_ipv6_has_no_port_to_reserve(monkeypatch):
    def reject_family(*_arguments):
        raise OSError(errno.EAFNOSUPPORT, "Address family not supported by protocol")

    with monkeypatch.context() as patch:
        patch.setattr(socket, "socket", reject_family)
        assert _reserve_ipv6_port(0) == []


def test_nobody_else_gets_the_port_by_ipv6(page: Page) -> None:
    """Browsers try ::1 first for localhost."""
    with socket.socket(socket.AF_INET6) as other:
        try:
            other.bind(("::1", 0))
        except OSError:
            pytest.skip("this machine has no IPv6")
    url = page.url.replace("localhost", "[::1]") + "hello"
    answer = httpx.get(url, headers={"host": f"localhost:{page.port}"}, trust_env=False)
    assert answer.status_code == 200
    is_in_use = pytest.raises(OSError, check=lambda error: error.errno == errno.EADDRINUSE)
    with socket.socket(socket.AF_INET6) as other, is_in_use:
        other.bind(("::1", page.port))
    with pytest.raises(Unavailable, match="taken"):
        Page(lambda: pytest.fail("nobody asked"), VIEWS, port=page.port)


def test_listeners_name_tcp_so_that_asyncio_sends_without_delay() -> None:
    for listener in bind_sockets(0):
        with listener:
            assert listener.proto == socket.IPPROTO_TCP


def test_the_page_opens_through_a_tunnel_with_another_port(page: Page) -> None:
    tunnel, url = {"host": "localhost:9000"}, page.url + "save/x"
    assert httpx.get(page.url + "hello", headers=tunnel).status_code == 200
    for origin, status in (("http://localhost:9001", 403), ("http://localhost:9000", 303)):
        sent = httpx.post(url, data={"a": "1"}, headers={**tunnel, "origin": origin})
        assert sent.status_code == status
    assert len(SENT) == 1


def test_no_answer_names_the_root_by_an_absolute_path(page: Page) -> None:
    """A proxy can then serve the page below any path."""
    for path, root in (("hello", "./"), ("a/b%2Fc/d", "../../")):
        shown = httpx.get(page.url + path).text
        assert f'<base href="{root}">' in shown
        assert httpx.URL(page.url).path.strip("/") not in shown
    assert httpx.get(page.url.removesuffix("/")).next_request.url == page.url


def test_the_address_that_page_returns_answers_at_once(
    net: Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Page, "browse", lambda _: True)
    for _ in range(2):
        page = net.page()
        socket.create_connection(("127.0.0.1", page.port)).close()
        assert httpx.get(page.url + "page.css", timeout=60).status_code == 200
        with pytest.raises(InvalidInput):
            net.page(port=page.port - 1)
        page.close()


@pytest.mark.parametrize("port", [70_000, -1, "8080", True])
def test_an_impossible_port_is_refused(port: Any) -> None:
    with pytest.raises(InvalidInput):
        Page(lambda: pytest.fail("nobody asked"), VIEWS, port=port)
