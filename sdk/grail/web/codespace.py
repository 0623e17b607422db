"""The addresses at which a browser reaches a GitHub codespace, whose `localhost` it cannot reach.

GitHub forwards a port at a host name of its own. By default, only the codespace's owner can open
that address, after signing in.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass

NAME_ENV = "CODESPACE_NAME"
DOMAIN_ENV = "GITHUB_CODESPACES_PORT_FORWARDING_DOMAIN"

HOST_NAME = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)*")


@dataclass(frozen=True, slots=True)
class Codespace:
    """A codespace's name, and the domain of its forwarded ports, such as `app.github.dev`."""

    name: str
    domain: str

    @classmethod
    def from_environment(cls, environment: Mapping[str, str]) -> Codespace | None:
        """Return the codespace that these variables describe, or None."""
        name = environment.get(NAME_ENV, "").lower()
        domain = environment.get(DOMAIN_ENV, "").lower()
        is_valid = HOST_NAME.fullmatch(name) and HOST_NAME.fullmatch(domain)
        return cls(name, domain) if is_valid else None

    def format_host(self, port: int) -> str:
        """The host name at which GitHub forwards this port."""
        return f"{self.name}-{port}.{self.domain}"

    def format_origin(self, port: int) -> str:
        """The origin at which GitHub forwards this port."""
        return f"https://{self.format_host(port)}"

    @property
    def editor_origins(self) -> tuple[str, str]:
        """The sites around a notebook's output: the editor's window, and its webviews."""
        editor_domain = self.domain.removeprefix("app.")
        return f"https://{self.name}.{editor_domain}", f"https://*.assets.{editor_domain}"
