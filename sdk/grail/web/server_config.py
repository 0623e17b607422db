"""Settings for uvicorn that leave the logging of the user's program alone."""

from __future__ import annotations

import logging
from typing import Any

import uvicorn

_LOG = logging.getLogger("grail.web")
_LOG.setLevel(logging.ERROR)  # uvicorn warns of each malformed request


class EmbeddedConfig(uvicorn.Config):
    """For a server inside the user's process. Its connections log only errors, and no URL."""

    def configure_logging(self) -> None:
        """Do nothing. uvicorn would close all log handlers, and change its other servers' logs."""

    def load(self) -> None:
        """Silence the connections of this server alone."""
        super().load()
        create_protocol: Any = self.http_protocol_class

        def create_quiet_protocol(**arguments: Any) -> Any:
            protocol = create_protocol(**arguments)
            protocol.logger = _LOG
            protocol.access_log = False  # a URL can contain the page's secret
            return protocol

        self.http_protocol_class = create_quiet_protocol  # type: ignore[assignment]
