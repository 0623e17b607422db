"""A shared web UI. It listens on loopback here, and its visitors have addresses of 127.0.0.0/8."""

import base64
import io
import json
import re
import socket
import sys
from contextlib import ExitStack, closing, nullcontext, redirect_stdout
from importlib.resources import files
from types import SimpleNamespace

import httpx
import pytest
import segno
from harness.waiting import until
from scenarios.public_world import FAUCET_SATS, VisitorClient
from typer.testing import CliRunner

import grail
from grail.bitcoin.network import SIGNET
from grail.cli import build
from grail.commands import join
from grail.errors import InvalidInput
from grail.page.public import limits
from grail.page.public.routes import PUBLIC_ROUTES
from grail.page.public.server import PublicPage
from grail.web import lan
from grail.web.qr_code import format_qr_code

OPTIONS = {"play_wallets": True, "share": True, "address": "127.0.0.1"}
STREAM = {"accept": "text/event-stream"}

needs_many_loopbacks = pytest.mark.skipif(sys.platform == "darwin", reason="it has only 127.0.0.1")


@pytest.fixture(scope="module")
def net():
    with grail.local(1, 1, proofs=False) as net:
        yield net


@pytest.fixture
def open_page(net):
    with ExitStack() as pages:
        yield lambda **options: pages.enter_context(
            closing(PublicPage(lambda: net, **OPTIONS | options))
        )


def visit(page, ip="127.0.0.1"):
    no_keep_alive = httpx.Limits(max_keepalive_connections=0)
    transport = httpx.HTTPTransport(verify=False, local_address=ip, limits=no_keep_alive)
    return VisitorClient(page, transport=transport)


def connect_socket(page, ip):
    return socket.create_connection(("127.0.0.1", page.port), 120, (ip, 0))


def test_a_visitor_gets_a_play_wallet_and_its_money(open_page):
    page = open_page(faucet=FAUCET_SATS)
    visitor = visit(page).play()
    visitor.post("faucet")
    assert visitor.read_holdings() == {"sats": FAUCET_SATS}
    for link in (page.url, page.url.rstrip("/"), page.url.upper(), f"{page.url}wallets"):
        view = visitor.http.get(link, follow_redirects=True)
        [base] = re.findall(r'<base href="(.*?)"', view.text)
        assert str(view.url.join(base)).lower() == page.url


def test_V10_nothing_is_served_without_the_join_code(open_page):
    page, other_page = open_page(), open_page()
    visitor = visit(page).play()  # a cookie does not replace the code
    code, other_code = (each.url.split("/")[-2] for each in (page, other_page))
    for prefix in ("", "/", f"/{other_code}", f"/{code[:-1]}", f"/{code}x", "/ü"):
        for path in ("", "apps", "page.js", "api/network", "api/openapi.json", "api/play"):
            url = f"{page.origin}{prefix}/{path}"
            for response in (visitor.http.get(url), visitor.http.post(url, json={})):
                assert response.status_code == 404
                assert "join code" in response.text
                assert code not in response.text


def test_V10_an_exception_has_no_join_code(net):
    with closing(net.public_page(**OPTIONS)) as page, pytest.raises(InvalidInput) as caught:
        net.public_page(faucet=FAUCET_SATS)
    assert page.origin in str(caught.value)
    assert page.url.split("/")[-2] not in str(caught.value)


def test_V10_only_play_wallets_are_offered(open_page):
    visitor = visit(open_page())
    visitor.post("challenge", 404, descriptor=visitor.key.descriptor)
    visitor.post("connect", 404)
    assert 'id="connect"' not in visitor.http.get("apps").text
    assert "play wallet" in visitor.post("faucet", 400)["hint"]


@pytest.mark.parametrize(
    "options",
    [{"play_wallets": False}, {"share": False}, {"share": "no"}, {"origin": "https://example.org"}],
    ids=str,
)
def test_V10_options_that_do_not_go_together_are_rejected(open_page, options):
    with pytest.raises(InvalidInput):
        open_page(**options)


def test_V10_sharing_needs_regtest():
    author = SimpleNamespace(session=SimpleNamespace(network=SimpleNamespace(chain=SIGNET)))
    with pytest.raises(InvalidInput, match="regtest"):
        PublicPage(lambda: author, **OPTIONS)


def test_V10_only_this_machines_addresses_are_hosts_and_origins(open_page, monkeypatch):
    monkeypatch.setattr(lan, "ALL_ADDRESSES", "127.0.0.1")
    monkeypatch.setattr(lan, "list_lan_addresses", lambda: ["192.168.1.5", "10.0.0.2"])
    page = open_page(address=None)
    first, second = f"192.168.1.5:{page.port}", f"10.0.0.2:{page.port}"
    assert [url.split("/")[2] for url in page.urls] == [first, second]
    assert page.urls[1] in str(page)
    http = visit(SimpleNamespace(url=page.url.replace("192.168.1.5", "127.0.0.1"))).http

    def post(host, origin):
        headers = {"host": host, "origin": f"http://{origin}"}
        return http.post("api/disconnect", json={}, headers=headers).status_code

    assert [post(first, first), post(second, second)] == [200, 200]
    assert [post("example.org", first), post(first, "192.168.1.5:1")] == [421, 403]


def test_the_link_and_its_qr_code_are_printed_and_shown(net, capsys):
    with closing(net.public_page(**OPTIONS)) as page:
        assert net.public_page() is page
    printed = capsys.readouterr().out
    assert printed.count(page.url) == 1
    code = segno.make_qr(page.url)
    rows = [line for line in printed.splitlines() if {"█", "▀"} & set(line)]
    upper_halves = [[character in " ▄" for character in row] for row in rows]
    assert upper_halves == [list(map(bool, row)) for row in code.matrix_iter()][::2]
    card = page._repr_html_()
    [image] = re.findall(r'src="data:image/png;base64,(.+?)"', card)
    assert base64.b64decode(image).startswith(b"\x89PNG")
    assert page.url in card
    assert format_qr_code(page.url, io.TextIOWrapper(io.BytesIO(), "cp1252")) == ""
    assert "\x1b" not in printed


def test_a_terminal_gets_the_qr_code_dark_on_light_in_any_theme(net, monkeypatch):
    terminal = io.StringIO()
    terminal.isatty = lambda: True
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setattr(join, "open_network", lambda _: nullcontext(net))
    monkeypatch.setattr(join, "wait_for_interrupt", lambda: None)
    words = ["page", "--play-wallets", "--share", "--address", "127.0.0.1", "--public"]
    with redirect_stdout(terminal):
        build()(words, standalone_mode=False)
        net.public_page(**OPTIONS).close()
    printed = terminal.getvalue()
    rows = re.findall(r"(?m)^\x1b\[38;5;231;48;5;16m([ ▀▄█]+)\x1b\[0m$", printed)
    links = re.findall(r"http://127.0.0.1:\d+/\w{10}/", printed)
    assert len(links) == 2
    expected = [row for link in links for row in list(segno.make_qr(link).matrix_iter())[::2]]
    assert [tuple(character in " ▄" for character in row) for row in rows] == expected
    monkeypatch.setenv("NO_COLOR", "1")
    assert "\x1b" not in format_qr_code(links[0], terminal)


def test_the_command_prints_the_link(net, monkeypatch):
    monkeypatch.setattr(join, "open_network", lambda _: nullcontext(net))
    monkeypatch.setattr(join, "wait_for_interrupt", lambda: None)
    words = ["page", "--play-wallets", "--share", "--address", "127.0.0.1", "--public"]
    assert "█" in CliRunner().invoke(build(), words).stdout
    result = json.loads(CliRunner().invoke(build(), [*words, "--json"]).stdout)
    assert re.fullmatch(rf"http://127.0.0.1:{result['port']}/\w{{10}}/", result["url"])
    assert isinstance(CliRunner().invoke(build(), ["page", "--share"]).exception, InvalidInput)


# ---- limits for each IP address


def test_V11_one_address_fits_thirty_visitors_but_cannot_fill_the_server():
    assert 30 * 2 <= limits.IP_VISITORS < limits.MAX_VISITORS
    assert 30 * 2 <= limits.IP_LIVE_VIEWS.per_visitor < limits.LIVE_VIEWS.anonymous
    assert 30 * 3 <= limits.IP_REQUESTS.per_visitor < limits.PLAY_CALLS.total
    assert limits.IP_REQUESTS.per_visitor < limits.REQUESTS.anonymous
    assert 30 * 6 <= limits.IP_CONNECTIONS < limits.ROOM_CONNECTIONS
    assert 30 * 2 <= limits.IP_SIGN_IN_RATE[1] < limits.SIGN_IN_RATE[1]
    assert limits.IP_SIGN_IN_RATE[0] < limits.SIGN_IN_RATE[0]


@needs_many_loopbacks
def test_V11_an_address_has_a_limited_number_of_seats(open_page, monkeypatch):
    monkeypatch.setattr(limits, "IP_VISITORS", 2)
    page = open_page()
    first = visit(page).play()
    visit(page).play()
    posing = visit(page)
    posing.http.headers["x-forwarded-for"] = "127.0.0.9"
    assert "IP address" in posing.post("play", 503)["message"]
    visit(page).play(first.secret)
    neighbor = visit(page, "127.0.0.2").play()
    monkeypatch.setattr(limits, "IDLE_SECONDS", 0)
    for _ in range(3):  # each replaces an idle visitor of its own address
        visit(page).play()
    neighbor.get("waiting")
    first.get("waiting", 400)


@needs_many_loopbacks
def test_V11_an_address_has_a_limited_number_of_live_views(open_page, monkeypatch):
    monkeypatch.setattr(limits, "IP_LIVE_VIEWS", limits.IP_LIVE_VIEWS._replace(per_visitor=2))
    page = open_page()
    with ExitStack() as streams:
        statuses = [
            streams.enter_context(visit(page, ip).http.stream("GET", "apps", headers=STREAM))
            for ip in ("127.0.0.1", "127.0.0.1", "127.0.0.1", "127.0.0.2")
        ]
        assert [response.status_code for response in statuses] == [200, 200, 503, 200]


@needs_many_loopbacks
@pytest.mark.parametrize("accept", ["*/*", "text/event-stream"], ids=["honest", "posing"])
def test_V11_unfinished_requests_block_only_their_own_address(open_page, monkeypatch, accept):
    monkeypatch.setattr(limits, "IP_REQUESTS", limits.IP_REQUESTS._replace(per_visitor=1))
    page = open_page()
    with connect_socket(page, "127.0.0.1") as slow:
        slow.sendall(
            f"POST {httpx.URL(page.url).path}api/play HTTP/1.1\r\nHost: 127.0.0.1:{page.port}\r\n"
            f"Accept: {accept}\r\n"
            "Content-Type: application/json\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n".encode()
        )
        assert b" 100 " in slow.recv(100)
        visit(page).get("network", 503)
        visit(page, "127.0.0.2").get("network")
    until(lambda: visit(page).http.get("api/network").is_success)


@needs_many_loopbacks
@pytest.mark.parametrize("limit", ["IP_REQUEST_RATE", "IP_SIGN_IN_RATE"])
def test_V11_an_address_cannot_use_up_the_others_requests(open_page, monkeypatch, limit):
    monkeypatch.setattr(limits, limit, (0, 1))
    monkeypatch.setattr(limits, "SIGN_IN_RATE", (0, 2))
    page = open_page()
    visit(page).play()
    for _ in range(3):
        assert "IP address" in visit(page).post("play", 503)["message"]
    visit(page, "127.0.0.2").play()


@needs_many_loopbacks
def test_V11_silent_connections_displace_only_their_own(open_page, monkeypatch):
    monkeypatch.setattr(limits, "IP_CONNECTIONS", 2)
    monkeypatch.setattr("grail_host.serving.request_timeout.HEAD_SECONDS", 3_600)
    page = open_page()
    with ExitStack() as stack:
        ips = "127.0.0.2", "127.0.0.1", "127.0.0.1", "127.0.0.1"
        neighbor, oldest, *_ = [stack.enter_context(connect_socket(page, ip)) for ip in ips]
        assert oldest.recv(1) == b""
        neighbor.sendall(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
        assert neighbor.recv(100).startswith(b"HTTP/1.1 421")


# ---- the OpenAPI file


@pytest.mark.parametrize("kind", ["own wallets", "both", "shared"])
def test_the_openapi_file_has_exactly_the_routes_that_are_served(open_page, kind):
    options = {"share": False, "address": None, "play_wallets": kind == "both"}
    http = visit(open_page(**({} if kind == "shared" else options))).http
    document = http.get("api/openapi.json").json()
    described = {(method, path) for path, item in document["paths"].items() for method in item}
    scripts = [file for file in files("grail.web").iterdir() if file.name.endswith(".js")]
    calls = re.findall(
        r'call(?:Once)?\("([\w/-]+)"', "".join(f.read_text("utf-8") for f in scripts)
    )
    assert {"play", "challenge", "connect", "disconnect"} <= set(calls)
    candidates = described | {("post", f"/{path}") for path in calls}
    candidates |= {(route.method.lower(), f"/{route.path}") for route in PUBLIC_ROUTES}

    def is_served(method, path):
        response = http.request(method, f"api{path}", json={"unknown": 1})
        return response.status_code != 405 and "no such route" not in response.text

    assert {route for route in candidates if is_served(*route)} == described
    ids = [each["operationId"] for item in document["paths"].values() for each in item.values()]
    assert len(ids) == len(set(ids))
