"""Turns the origin of this installation into a new project's requirements.txt.

Installers record the origin in `direct_url.json` (PEP 610), unless they found the package by name.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from ipaddress import ip_address
from textwrap import wrap
from typing import Any
from urllib.parse import urlsplit

PACKAGE = "grail-pro[test,verify]"

REPLACE_HINT = (
    "Before you push, replace the requirement in requirements.txt with "
    f"`{PACKAGE} @ git+https://HOST/REPOSITORY@FULL_COMMIT`, or put the URL of a wheel for "
    "x86-64 Linux after the first @."
)

_INDEX_WARNING = (
    "Grail Pro was installed by name, from an index or with --find-links, and installers do not "
    "record which. CI would ask PyPI, where Grail Pro is not published and anybody could take its "
    f"name. {REPLACE_HINT} If you have an index of your own, add its --index-url instead."
)

_PRIVATE_DOMAINS = (".localhost", ".localdomain", ".local", ".internal", ".lan", ".home.arpa")


@dataclass(frozen=True)
class InstallSource:
    """A requirement for pip, and a warning if CI probably cannot install it."""

    requirement: str | None
    warning: str | None = None

    def format_requirements(self) -> str:
        """Return the contents of requirements.txt."""
        lines = ["# The version of Grail Pro for this project: pip install -r requirements.txt"]
        if self.warning:
            lines += [f"# {line}" for line in wrap(self.warning, 98, break_on_hyphens=False)]
        if self.requirement:
            lines.append(self.requirement)
        return "\n".join(lines) + "\n"


def read_install_source() -> InstallSource:
    """Return where the running Grail Pro was installed from."""
    import json  # here, so that `grail --help` does not wait for it
    from importlib import metadata

    for distribution in metadata.distributions(name="grail-pro"):
        if distribution.read_text("METADATA") is None:
            continue  # the .egg-info that a build leaves in a clone is not an installation
        direct_url = distribution.read_text("direct_url.json")
        if direct_url is None:
            return InstallSource(f"{PACKAGE}=={distribution.version}", _INDEX_WARNING)
        try:
            return _parse_direct_url(json.loads(direct_url))
        except (ValueError, KeyError, TypeError, AttributeError):
            break  # the error is not shown, because it could quote credentials
    # A bare name would install whatever package has that name on the index.
    return InstallSource(None, f"The source of this Grail Pro is unknown. {REPLACE_HINT}")


def _parse_direct_url(origin: Mapping[str, Any]) -> InstallSource:
    url = _remove_credentials(origin["url"])
    if vcs := origin.get("vcs_info"):
        url = url.replace("file:///", "file://localhost/")  # pip 23 rejects a git URL without host
        # pip caches the compiled wheel only for a full commit hash.
        url = f"{vcs['vcs']}+{url}@{vcs['commit_id']}"
    fragments = []
    hashes = origin.get("archive_info", {}).get("hashes", {})
    if "sha256" in hashes:
        fragments.append(f"sha256={hashes['sha256']}")
    if "subdirectory" in origin:
        fragments.append(f"subdirectory={origin['subdirectory']}")
    if fragments:
        url += "#" + "&".join(fragments)
    warning = _explain_unusable_url(origin["url"])
    if warning is None and not vcs and _is_moving_archive(origin["url"]):
        warning = (
            "Grail Pro was installed from an archive whose URL names no fixed commit or version. "
            "When the archive changes, CI fails on its hash or installs other code. "
            f"{REPLACE_HINT}"
        )
    return InstallSource(f"{PACKAGE} @ {url}", warning)


def _is_moving_archive(url: str) -> bool:
    """Return whether the file at this URL probably changes, as a branch's main.zip does."""
    path = urlsplit(url).path
    if "/refs/heads/" in path or "/latest/" in path:
        return True
    file_name = path.rpartition("/")[2]
    has_commit_or_version = re.search(r"\b[0-9a-f]{7,}\b|\d+\.\d+", file_name)
    return not (has_commit_or_version or "/refs/tags/" in path)


def _remove_credentials(url: str) -> str:
    """Drop the user, the password and the query, each of which can be a token."""
    parts = urlsplit(url)
    if not parts.scheme:
        raise ValueError("expected a URL with a scheme")
    host = parts.netloc.rpartition("@")[2]
    if parts.scheme == "ssh" and parts.username == "git":
        host = f"git@{host}"  # the account that all users of a git host share
    return f"{parts.scheme}://{host}{parts.path}"


def _explain_unusable_url(url: str) -> str | None:
    """Return why the project's CI cannot install from this URL, and what to do."""
    parts = urlsplit(url)
    if parts.scheme == "file" or parts.hostname in ("localhost", "127.0.0.1", "::1"):
        source = "a local path, which CI and other machines cannot reach"
    elif parts.scheme == "ssh":
        source = "an SSH URL, for which CI has no key"
    elif "@" in parts.netloc or parts.query:
        source = "a URL with credentials or a query, which were removed and which CI may need"
    elif parts.path.endswith(".whl") and not re.search(r"manylinux\w*_x86_64", parts.path):
        source = "a wheel for a platform that CI does not use"
    elif _is_private_host(parts.hostname or ""):
        source = "a server on a private network, which GitHub's runners cannot reach"
    else:
        return None
    return f"Grail Pro was installed from {source}. {REPLACE_HINT}"


def _is_private_host(host: str) -> bool:
    """Return whether this address or name is valid only inside a network. Resolves no name."""
    try:
        return not ip_address(host).is_global
    except ValueError:
        name = host.removesuffix(".")
        return "." not in name or name.endswith(_PRIVATE_DOMAINS)
