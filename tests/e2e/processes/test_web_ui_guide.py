"""The web UI's guide shows what its commands print, and what its form answers."""

import re

import pytest
from browsers.tabs import expect
from drivers import shell
from page_outputs import ROOT, read_console

import grail

GUIDE = "docs/how-to/web-ui.md"


@pytest.mark.nightly
@pytest.mark.usefixtures("state")
def test_the_walk_through_gives_the_results_of_the_guide(tab, tmp_path, monkeypatch, request):
    monkeypatch.chdir(tmp_path)
    request.addfinalizer(lambda: shell.grail("devnet", "down", "--name", "default"))
    for arguments, shown in read_console(GUIDE):
        result = shell.grail(*arguments)
        assert result.returncode == 0, result.stderr
        assert {*shown} <= {*result.stdout.splitlines()}

    text = (ROOT / GUIDE).read_text()
    preview = re.search(r"^\| Preview.*?\n\n", text, re.MULTILINE | re.DOTALL)[0]
    with grail.connect() as net:
        tab.goto(net.page().url)
        tab.get_by_role("link", name="Apps").click()
        tab.get_by_role("link", name="JAR").first.click()
        form = tab.locator("form#use-contribute")
        form.locator('[name="arguments.sats"]').fill("20,000")
        form.get_by_role("button", name="Preview").click()
        for cell in re.findall(r"\| (\w[^|]*) (?=\|)", preview):
            expect(form.locator("output")).to_contain_text(cell)
        form.get_by_role("button", name="Send as alice").click()
        expect(form.locator("output")).to_contain_text(re.search(r"\n> (.*)", text)[1])
        unconfirmed = tab.get_by_role("cell", name="Unconfirmed")
        expect(unconfirmed).to_be_visible()
        tab.get_by_role("button", name="Mine a block").click()
        expect(unconfirmed).to_have_count(0)
