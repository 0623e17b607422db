"""The page in a real Chromium, where one is installed."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from grail.connection.connection import Connection
from grail.display import Html
from grail.web.server import Page
from grail.web.site import PageRequest, PageResponse, PageView, render_section

pytestmark = pytest.mark.ext

QUIET = ("--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync")
OFFLINE = ("--disable-background-networking", "--disable-component-update")


def dom(url: str, profile: Path) -> str:
    """The document after its scripts ran, as Chromium has it."""
    found = shutil.which("chromium") or shutil.which("google-chrome")
    if found is None:
        pytest.skip("no Chromium on PATH")
    root = ["--no-sandbox"] if os.geteuid() == 0 else []
    command = [found, *QUIET, *OFFLINE, *root, f"--user-data-dir={profile}", "--dump-dom", url]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=True)
    return done.stdout


async def injected(_visit: PageRequest) -> PageResponse:
    """What a view would be that forgot to escape."""
    mark = "document.body.append('it ' + 'ran')"
    markup = (
        f'<script>{mark}</script><img src=x onerror="{mark}"><svg onload="{mark}"></svg>'
        f'<script src="data:text/javascript,{mark}"></script><p style="color:red">there</p>'
    )
    return PageResponse("Injected", [render_section("injected", Html(markup))])


def test_W11_injected_markup_runs_no_script(net: Connection, tmp_path: Path) -> None:
    page = Page(lambda: net, views=[PageView("/", injected)])
    try:
        shown = dom(page.url, tmp_path)
        assert "there" in shown
        assert "it ran" not in shown
    finally:
        page.close()
