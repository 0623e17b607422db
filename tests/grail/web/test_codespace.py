"""The web UI in a GitHub codespace. Its variables, and the headers of its proxy, are imitated."""

import re

import httpx
import pytest

from grail.web.codespace import DOMAIN_ENV, NAME_ENV, Codespace
from grail.web.notebook_cell import render_web_ui_cell
from grail.web.server import Page

VARIABLES = {NAME_ENV: "blue-fish-x7", DOMAIN_ENV: "app.github.dev"}
ACCEPTED = 405
"""The status of a POST to a static file, which is reached only after all access checks."""


@pytest.fixture(scope="module")
def client():
    with httpx.Client(trust_env=False) as client:
        yield client


def open_page(variables):
    with pytest.MonkeyPatch.context() as patch:
        for name, value in variables.items():
            patch.setenv(name, value)
        return Page(lambda: None, views=[])


@pytest.fixture(scope="module")
def page():
    page = open_page(VARIABLES)
    yield page
    page.close()


def post(client, page, host, origin):
    headers = {"host": host.format(port=page.port), "origin": origin.format(port=page.port)}
    return client.post(f"{page.url}page.css", headers=headers).status_code


FORWARDED = "blue-fish-x7-{port}.app.github.dev"


def test_the_cell_has_the_forwarded_address_and_programs_keep_localhost(page):
    forwarded_url = f"https://{FORWARDED.format(port=page.port)}{httpx.URL(page.url).path}"
    assert re.findall(r'(?:src|href)="([^"]*)"', page._repr_html_()) == [forwarded_url] * 2
    assert forwarded_url in repr(page)
    assert page.url.startswith(f"http://localhost:{page.port}/")


def test_jupyterlab_in_a_codespace_still_forwards_through_its_own_port():
    cell = render_web_ui_cell(8000, "secret", "/grail/", Codespace.from_environment(VARIABLES))
    assert 'src="/grail/8000/secret/"' in cell


@pytest.mark.parametrize("host", [FORWARDED, "localhost:{port}"])
@pytest.mark.parametrize(
    "origin", [f"https://{FORWARDED}", "http://localhost:{port}", "https://localhost:{port}"]
)
def test_a_form_is_accepted_whichever_headers_the_proxy_rewrites(client, page, host, origin):
    assert post(client, page, host, origin) == ACCEPTED


@pytest.mark.parametrize(
    "other",
    ["red-fish-{port}.app.github.dev", "blue-fish-x7-1.app.github.dev", f"{FORWARDED}.example"],
)
def test_other_codespaces_and_ports_are_refused(client, page, other):
    assert post(client, page, other, f"https://{other}") == 421
    assert post(client, page, FORWARDED, f"https://{other}") == 403
    assert post(client, page, "localhost:{port}", f"https://{other}") == 403


def test_the_forwarded_address_needs_the_token(client, page):
    headers = {"host": FORWARDED.format(port=page.port)}
    answer = client.get(f"http://localhost:{page.port}/wrong/page.css", headers=headers)
    assert answer.status_code == 404


def test_this_codespaces_editor_may_frame_the_page(client, page):
    policy = client.get(f"{page.url}page.css").headers["content-security-policy"]
    assert [source for source in policy.split() if "github" in source] == [
        "https://blue-fish-x7.github.dev",
        "https://*.assets.github.dev",
    ]


@pytest.mark.parametrize("name", ["", "a; script-src *"])
def test_without_a_valid_name_nothing_more_is_accepted(client, name):
    page = open_page({**VARIABLES, NAME_ENV: name})
    try:
        assert post(client, page, FORWARDED, "http://localhost:{port}") == 421
        assert post(client, page, "localhost:{port}", "https://localhost:{port}") == 403
        assert "github" not in client.get(f"{page.url}page.css").headers["content-security-policy"]
    finally:
        page.close()
