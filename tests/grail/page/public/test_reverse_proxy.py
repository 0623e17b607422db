"""The guide's configuration of nginx, with TLS on loopback."""

import contextlib
import datetime as dt
import re
import shutil
import socket
import ssl
import subprocess
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from harness.skips import lacks
from harness.waiting import until
from scenarios.public_world import FAUCET_SATS, VisitorClient

import grail
from grail.page.public import limits
from grail.page.public.server import PublicPage
from grail.payments.prepared_store import MAX_PREPARED
from grail.web.api import MOST_SENT

GUIDE = (Path(__file__).parents[4] / "docs/how-to/public-web-ui.md").read_text()


def write_certificate(folder):
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=localhost")
    now = dt.datetime.now(dt.UTC)
    day = dt.timedelta(days=1)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("localhost")]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    (folder / "fullchain.pem").write_bytes(certificate.public_bytes(pem))
    (folder / "privkey.pem").write_bytes(
        key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextlib.contextmanager
def run_nginx(folder, port, server_port):
    """Run the guide's file. Only its name, ports and folder differ."""
    program = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
    if program is None:
        lacks("setup", "no nginx: make setup-servers")
    [recipe] = re.findall(r"```text\n(limit_req_zone.*?)```", GUIDE, re.DOTALL)
    replacements = {
        "listen 443": f"listen 127.0.0.1:{port}",
        "app.example.org": "localhost",
        "/etc/ssl/grail": str(folder),
        ":8080": f":{server_port}",
    }
    for old, new in replacements.items():
        assert old in recipe
        recipe = recipe.replace(old, new)
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    temporary_paths = "".join(f"{kind}_temp_path {kind};" for kind in kinds)
    (folder / "nginx.conf").write_text(
        "daemon off; master_process off; pid nginx.pid; events {}\n"
        f"http {{ access_log off; {temporary_paths}\n{recipe}}}"
    )
    with subprocess.Popen([program, "-p", folder, "-c", "nginx.conf", "-e", "stderr"]) as nginx:
        try:
            until(lambda: nginx.poll() is not None or is_listening(port))
            assert nginx.poll() is None
            yield
        finally:
            nginx.terminate()


@pytest.mark.ext
def test_V4_a_visitor_pays_through_the_guides_reverse_proxy(tmp_path):
    write_certificate(tmp_path)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    origin = f"https://localhost:{port}"
    with (
        grail.local(1, 1, proofs=False, automine=True) as net,
        contextlib.closing(
            PublicPage(lambda: net, origin=origin, faucet=FAUCET_SATS, play_wallets=True)
        ) as page,
        run_nginx(tmp_path, port, page.port),
    ):
        tls = ssl.create_default_context(cafile=tmp_path / "fullchain.pem")
        visitor = VisitorClient(page, verify=tls, headers={"Origin": origin})
        response = visitor.http.post("api/connect", json=visitor.answer_challenge())
        cookie = response.headers["set-cookie"]
        assert cookie.startswith("__Host-")
        assert {"HttpOnly", "Secure", "SameSite=lax"} <= set(cookie.split("; "))
        visitor.post("faucet")
        receipt = visitor.submit(visitor.prepare("pay", to=visitor.key.address, amount="5000"))
        assert visitor.read_holdings()["sats"] == FAUCET_SATS - 5_000 - int(receipt["fee"])

        assert visitor.http.get("", follow_redirects=True).url == f"{origin}/apps"
        with visitor.http.stream("GET", "apps", headers={"Accept": "text/event-stream"}) as live:
            assert next(live.iter_lines()).startswith("data: ")
        for headers, status in (
            ({"Origin": "https://other.test"}, 403),
            ({"Host": "other.test"}, 421),
        ):
            assert visitor.http.get("api/network", headers=headers).status_code == status

        # A class behind one address opens the page, and takes play wallets.
        for _ in range(30):
            student = VisitorClient(page, visitor.key, verify=tls)
            files = re.findall(r'"(\w+\.(?:js|css))"', student.http.get("apps").text)
            assert [student.http.get(name).status_code for name in files] == [200, 200]
            student.play()

        # V5: the proxy stops one machine before it has used up everybody's sign-ins.
        answers = [visitor.http.post("api/play", json={"secret": ""}) for _ in range(150)]
        assert not any("its limit" in each.text for each in answers)
        assert any(each.status_code == 503 and "nginx" in each.text for each in answers)
        visitor.post("disconnect")


def test_the_guide_states_the_limits():
    table = GUIDE.partition("## Limits")[2]
    numbers = [int(text.replace(",", "")) for text in re.findall(r"\d[\d,]*", table)]
    assert numbers == [
        *(
            limits.MAX_VISITORS,
            limits.IDLE_SECONDS // 60,
            *limits.SIGN_IN_RATE,
            limits.MAX_BROWSERS,
        ),
        *(limits.PROOFS.total, limits.PROOFS.per_visitor),
        *(limits.PLAY_CALLS.total, limits.PLAY_CALLS.per_visitor, limits.PLAY_PROOFS),
        limits.WAIT_SECONDS // 60,
        *limits.SEARCH_RATE,
        *(1, 1 / limits.VISITOR_SEARCH_RATE[0], limits.VISITOR_SEARCH_RATE[1]),
        MAX_PREPARED,
        *(limits.REQUESTS.total, limits.REQUESTS.per_visitor),
        *(limits.LIVE_VIEWS.total, limits.LIVE_VIEWS.per_visitor),
        *(MOST_SENT, limits.MAX_FAUCET_PAYMENTS),
        *(limits.IP_VISITORS, limits.IP_LIVE_VIEWS.per_visitor, limits.IP_REQUESTS.per_visitor),
        *(limits.IP_REQUEST_RATE[0], *limits.IP_SIGN_IN_RATE),
        *(limits.ROOM_CONNECTIONS, limits.IP_CONNECTIONS),
    ]
