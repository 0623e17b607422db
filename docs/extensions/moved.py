"""Links to pages and sections that have moved go on working.

An old page becomes a page that leads to the new one, and keeps the link's section. A page that
lost a section gets a script that sends a link to this section on.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from sphinx.application import Sphinx

PAGES = {
    "compare": "exchanges.html#compare-exchanges",
    "links": "attestation.html#links-between-enclaves",
    "time": "attestation.html#how-an-enclave-knows-the-date",
}
"""Where each page of `docs` that is gone went. Its sections are there, under their old names."""

SECTIONS = {
    "containers": {"without-a-container-on-macos": "containers.html#which-systems-were-tried"},
    "apps": {
        "write-an-app-the-language": "apps.html#write-an-app-the-class",
        "fields-and-parameters": "types.html#fields-and-parameters",
        "arithmetic": "types.html#arithmetic",
        "wide-and-signed-numbers": "types.html#wide-and-signed-numbers",
        "powers-exponentials-and-logarithms": "types.html#powers-exponentials-and-logarithms",
        "lists-as-parameters": "types.html#lists-as-parameters",
        "limits": "limits.html",
    },
    "attestation": {"what-is-not-there-yet": "attestation.html#the-checks"},
    "links": {"limits": "attestation.html#limits-of-links"},
    "networks": {"a-simulation": "simulation.html"},
    "simulation": {"a-known-fault": "simulation.html#the-differences"},
    "upgrade": {"what-is-now-refused": "upgrade.html#refused-inputs"},
}
"""For a page of `docs`, where each section went that the rule above does not find."""


def script(page: str) -> str:
    """The JavaScript that sends a reader of `page` on."""
    code = f"let to = new Map({json.dumps([*SECTIONS.get(page, {}).items()])})"
    code += ".get(location.hash.slice(1));"
    if page in PAGES:
        file = PAGES[page].partition("#")[0]
        code += f' to ??= location.hash ? "{file}" + location.hash : "{PAGES[page]}";'
    return f"{{ {code} if (to) location.replace(to); }}"


def old_pages(_app: Sphinx) -> Iterator[tuple[str, dict[str, str], str]]:
    """A page in the place of each that is gone."""
    for page, to in PAGES.items():
        yield f"docs/{page}", {"to": to, "script": script(page)}, "moved.html"


def add_script(app: Sphinx, page: str, *_: Any) -> None:
    """Give its script to a page that lost sections."""
    folder, _slash, name = page.rpartition("/")
    if folder == "docs" and name in SECTIONS:
        app.add_js_file(None, body=script(name))


def setup(app: Sphinx) -> dict[str, bool]:
    """What Sphinx calls."""
    app.connect("html-collect-pages", old_pages)
    app.connect("html-page-context", add_script)
    return {"parallel_read_safe": True, "parallel_write_safe": True}
