"""Fixtures for tests in the system's Chromium, driven by Playwright.

Mark such a test `ext`, or `nightly` if it is long. Playwright is imported only when a test runs,
because other tiers read the test's file without it.
"""

from __future__ import annotations

import os
import shutil

import pytest
from harness.skips import lacks

FLAGS = (
    *("--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync"),
    *("--disable-background-networking", "--disable-component-update"),
)

PATIENCE = 120_000
"""Milliseconds until a step fails. Only a failing test waits that long."""


def expect(actual):
    """Playwright's `expect`, which retries an assertion until it holds."""
    from playwright.sync_api import expect as retrying

    retrying.set_options(timeout=PATIENCE)
    return retrying(actual)


def open_form(tab, name):
    """Select the tab that has a form, unfold the form, and return it."""
    form = tab.locator(f"form#{name}")
    form.evaluate(
        """form => {
          form.closest(".panel")?.previousElementSibling.click();
          form.closest("details")?.setAttribute("open", "");
        }"""
    )
    return form


def quote_swap(tab, amount, token):
    """Type an amount into the swap card, and return the card when it has a quote."""
    form = open_form(tab, "swap")
    form.get_by_label("Token to pay").select_option(token)
    form.get_by_label("You pay").fill(amount)
    expect(find_row(form, "rate")).not_to_be_empty()
    return form


def find_row(inside, label):
    """Return the text beside a label of a card or a receipt."""
    return inside.locator(f'dt:text-is("{label}") + dd').first


@pytest.fixture(scope="module")
def chromium():
    """A running browser. The environment variable CHROMIUM can name its program.

    Playwright keeps an event loop running in the main thread, so the browser ends with the module.
    """
    names = (os.environ.get("CHROMIUM"), "chromium", "chromium-browser", "google-chrome")
    program = next(filter(None, (shutil.which(name) for name in names if name)), None)
    try:
        from playwright.sync_api import sync_playwright
    except ImportError:
        program = None
    if program is None:
        lacks("chromium", "no Chromium or Playwright: .ci/setup browser")
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=FLAGS)
        yield browser
        browser.close()


@pytest.fixture
def new_tab(chromium):
    """Opens a tab in a new profile: `new_tab(width=400, dark=True)`.

    The tab's list `errors` collects the exceptions that its scripts did not catch.
    """
    profiles = []

    def opened(*, width=1280, height=800, dark=False, **options):
        profile = chromium.new_context(
            viewport={"width": width, "height": height},
            color_scheme="dark" if dark else "light",
            **options,
        )
        profiles.append(profile)
        profile.set_default_timeout(PATIENCE)
        page = profile.new_page()
        page.errors = []
        page.on("pageerror", lambda error: page.errors.append(error))
        return page

    yield opened
    for profile in profiles:
        profile.close()


@pytest.fixture
def tab(new_tab):
    """A light tab of 1280 px. The test fails if one of its scripts raises."""
    page = new_tab()
    yield page
    assert page.errors == []
