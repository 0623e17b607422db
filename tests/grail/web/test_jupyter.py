"""Jupyter forwards requests to a page, and weakens none of the page's checks."""

from __future__ import annotations

import os
import re
import socket
from contextlib import ExitStack, closing
from http.cookiejar import CookieJar, DefaultCookiePolicy
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import httpx
import pytest
from browsers import jupyter_lab

from grail.calls.sync_calls import Portal
from grail.web import jupyter
from grail.web.jupyter_extension import MAX_STREAMS
from grail.web.server import Page
from grail.web.site import PageAction, PageResponse, PageView

LOGIN = {"Authorization": f"token {jupyter_lab.TOKEN}"}


@pytest.fixture(scope="module")
def hub():
    """A Jupyter server with a hub's base URL, and a page that one of its kernels could have."""
    with ExitStack() as stack:
        home = Path(stack.enter_context(TemporaryDirectory()))  # a socket's path must be short
        patch = stack.enter_context(pytest.MonkeyPatch.context())
        patch.setenv("TMPDIR", str(home))
        lab = stack.enter_context(jupyter_lab.running(home, hub=True, program="jupyter_server"))
        url = httpx.URL(lab.url).copy_with(host="127.0.0.1")
        patch.setenv(jupyter.SOCKET_FOLDER_ENV, str(next(home.glob("grail-*"))))
        patch.setenv(jupyter.URL_PREFIX_ENV, f"{url.raw_path.decode()}grail/")
        net = SimpleNamespace(session=None, portal=Portal(), name="test")
        stack.callback(net.portal.close)
        paid = []

        async def front(_):
            return PageResponse("Front", [])

        async def pay(visit):
            paid.append(visit.fields)
            return {}

        def opened():
            page = Page(lambda: net, [PageView("/", front)], [PageAction("/pay", pay)])
            stack.callback(page.close)
            return page, re.search(r'<iframe src="([^"]*)', page._repr_html_())[1]

        origin = f"http://127.0.0.1:{url.port}"
        no_login = CookieJar(DefaultCookiePolicy(allowed_domains=[]))
        http = httpx.Client(base_url=origin, cookies=no_login, trust_env=False, timeout=60)
        stack.enter_context(http)
        yield SimpleNamespace(http=http, origin=origin, paid=paid, opened=opened, path=opened()[1])


def test_a_cell_shows_the_page_below_jupyters_base_url(hub):
    assert hub.path.startswith("/user/ann%40school/grail/")
    answer = hub.http.get(hub.path, headers=LOGIN)
    assert "Front" in answer.text
    assert answer.headers["content-security-policy"].endswith("frame-ancestors 'self'")
    own = {**LOGIN, "Origin": hub.origin}
    assert hub.http.post(f"{hub.path}pay", json={"sats": "5"}, headers=own).is_success
    assert hub.paid.pop() == {"sats": "5"}


def test_D2_acting_takes_jupyters_login_and_origin_and_the_pages_token(hub):
    pay, own = f"{hub.path}pay", {"Origin": hub.origin}
    port = hub.path.split("/")[-3]
    for status, path, headers in (
        (403, pay, own),
        (403, pay, LOGIN),
        (403, pay, {**LOGIN, "Origin": "http://elsewhere.example"}),
        (403, pay, {**LOGIN, "Origin": "null"}),
        (403, pay, {**LOGIN, "Origin": f"http://localhost:{port}"}),
        (404, f"{hub.path[:-2]}/pay", {**LOGIN, **own}),
    ):
        assert hub.http.post(path, json={}, headers=headers).status_code == status, headers
    assert hub.paid == []


def test_D3_no_other_site_may_read_the_page_although_it_may_read_jupyter(hub):
    other = {**LOGIN, "Origin": "http://elsewhere.example"}
    assert hub.http.get(hub.path, headers=other).status_code == 403
    assert "Front" not in hub.http.get(hub.path).text
    assert "access-control-allow-origin" not in hub.http.get(hub.path, headers=LOGIN).headers


def test_D8_a_program_at_the_port_of_a_closed_page_gets_no_request(hub):
    page, path = hub.opened()
    page.close()
    with socket.create_server(("127.0.0.1", page.port)) as other:
        other.setblocking(False)
        assert hub.http.get(path, headers=LOGIN).status_code == 404
        with pytest.raises(BlockingIOError):
            other.accept()


def test_pages_leave_jupyter_some_of_the_browsers_connections(hub):
    headers = {**LOGIN, "Accept": "text/event-stream"}
    with ExitStack() as stack:
        oldest, *_ = (
            stack.enter_context(hub.http.stream("GET", hub.path, headers=headers))
            for _ in range(MAX_STREAMS + 1)
        )
        assert b"Front" in oldest.read()  # it has ended


def test_a_kernel_that_hangs_leaves_jupyter_some_of_the_browsers_connections(hub):
    asked = (
        f"GET {os.environ[jupyter.URL_PREFIX_ENV]}1/token/ HTTP/1.1\r\nHost: 127.0.0.1\r\n"
        f"Authorization: {LOGIN['Authorization']}\r\nAccept: text/event-stream\r\n\r\n"
    )
    with ExitStack() as stack:
        kernel = stack.enter_context(closing(jupyter.JupyterSocket(1))).sockets[0]
        kernel.settimeout(60)
        tabs = []
        for _ in range(MAX_STREAMS + 1):
            tab = socket.create_connection(("127.0.0.1", hub.http.base_url.port), timeout=60)
            tabs.append(stack.enter_context(tab))
            tab.sendall(asked.encode())
            stack.enter_context(kernel.accept()[0])  # it never answers
        assert tabs[0].recv(9) == b"HTTP/1.1 "


def test_without_jupyters_help_the_cell_says_what_to_do(monkeypatch, tmp_path):
    monkeypatch.setenv(jupyter.URL_PREFIX_ENV, "/grail/")
    monkeypatch.setenv(jupyter.SOCKET_FOLDER_ENV, str(tmp_path / "gone"))
    cell = jupyter.JupyterSocket(8000).render_cell("token")
    assert 'src="http://localhost:8000/token/"' in cell
    assert "restart the server" in cell
