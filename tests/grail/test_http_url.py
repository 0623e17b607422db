"""URLs are split as httpx splits them."""

from __future__ import annotations

import httpx
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from grail.http_url import PLAIN, parse


@given(st.from_regex(PLAIN, fullmatch=True), st.just("") | st.text("/.?#@:% a0\né", max_size=5))
@example("http://127.0.0.1:80", "/v1")
@example("https://name:password@bücher.example", "/a/../b?c=d")
def test_the_parts_are_those_of_httpx(plain: str, more: str) -> None:
    try:
        url = httpx.URL(plain + more)
    except httpx.InvalidURL:
        with pytest.raises(ValueError, match=r"\w"):
            parse(plain + more)
    else:
        parts = url.scheme, url.raw_host.decode(), url.port, url.netloc, url.raw_path
        assert parse(plain + more) == parts
