"""Splits a URL into the parts that an HTTP request needs.

httpx does the work, except for plain URLs of this machine, such as those of a devnet. Loading httpx
takes 50 ms, which is a tenth of a command's time.
"""

from __future__ import annotations

import functools
import re
from typing import NamedTuple

PLAIN = re.compile(r"http://127\.0\.0\.1:([1-9][0-9]{3,4})((?:/[a-z0-9_-]{0,99}){0,9})")
"""URLs of this machine in which httpx would change nothing. They have no name and no password."""


class Url(NamedTuple):
    """The parts of a URL. `port` is None for the scheme's default port."""

    scheme: str
    host: str
    port: int | None
    netloc: bytes
    """The value of the `Host` header."""
    target: bytes
    """The path and the query, with percent-encoding."""


@functools.lru_cache  # parsing a URL takes as long as the rest of a request
def parse(url: str) -> Url:
    """Split a URL. Raises `ValueError`."""
    if plain := PLAIN.fullmatch(url):
        port, path = int(plain[1]), plain[2] or "/"
        return Url("http", "127.0.0.1", port, b"127.0.0.1:%d" % port, path.encode())
    from grail.http_library import httpx

    try:
        read = httpx.URL(url)
    except httpx.InvalidURL as exc:
        raise ValueError(str(exc)) from exc
    return Url(read.scheme, read.raw_host.decode("ascii"), read.port, read.netloc, read.raw_path)
