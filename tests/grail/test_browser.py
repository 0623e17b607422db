"""The browser's special cases, as far as they show without one. tests/lite has the real thing."""

import hashlib
import subprocess
import sys
from runpy import run_path
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

import grail
import grail_devnet
from grail import browser
from grail.connection.connection import Connection
from grail.display.frames import import_optional
from grail.errors import Unavailable
from grail.runtime import code_origin


@pytest.fixture
def _in_browser(monkeypatch):
    monkeypatch.setattr(browser, "IN_BROWSER", True)


@pytest.mark.usefixtures("_in_browser")
@pytest.mark.parametrize(
    "call",
    [
        lambda: grail.connect("none-such"),
        lambda: grail.join("no invite"),
        lambda: grail_devnet.Devnet,
        lambda: Connection.page(None),
    ],
    ids=["connect", "join", "devnet", "page"],
)
def test_what_needs_a_socket_says_that_a_browser_has_none(call):
    with pytest.raises(Unavailable, match="browser") as refusal:
        call()
    assert refusal.value.hint


@given(st.binary(max_size=200), st.binary(max_size=200), st.integers(1, 9))
def test_pbkdf2_equals_that_of_openssl(password, salt, rounds):
    given = "sha512", password, salt, rounds
    assert browser.pbkdf2_hmac(*given) == hashlib.pbkdf2_hmac(*given)


@pytest.mark.usefixtures("_in_browser")
@pytest.mark.parametrize(
    ("listed", "can_wait", "hint"), [([], True, "install"), (["plots"], False, "import plots")]
)
def test_a_package_that_cannot_be_fetched_says_what_to_do(monkeypatch, listed, can_wait, hint):
    packages = SimpleNamespace(to_py=lambda: {"py-plots": {"imports": listed}})
    pyodide = SimpleNamespace(lockfile=SimpleNamespace(packages=packages))
    monkeypatch.setitem(sys.modules, "pyodide_js", pyodide)
    monkeypatch.setitem(sys.modules, "pyodide.ffi", SimpleNamespace(can_run_sync=lambda: can_wait))
    with pytest.raises(Unavailable) as refusal:
        import_optional("plots", "a plot")
    assert hint in refusal.value.hint


def test_a_zipped_standard_library_is_not_taken_for_the_authors_code(monkeypatch):
    monkeypatch.setattr("ast.__file__", "/lib/python314.zip/ast.pyc")
    find_origin = run_path(code_origin.__file__)["find_origin"]
    assert (
        find_origin("dataclasses", "/lib/python314.zip/dataclasses.py").name == "STANDARD_LIBRARY"
    )
    assert find_origin("shop", "/drive/shop.py").name == "AUTHOR"


LIKE_PYODIDE = """
import hashlib, os, sys, threading, types
from importlib.machinery import PathFinder

found = PathFinder.find_spec
PathFinder.find_spec = lambda name, *more: None if name == "cryptography" else found(name, *more)
sys.modules["fcntl"] = types.ModuleType("fcntl")
del hashlib.pbkdf2_hmac, os.geteuid, os.link, threading.Thread.start

import grail.browser

grail.browser.IN_BROWSER = True
grail.browser.adapt()

from pathlib import Path
from mnemonic import Mnemonic
from grail.crypto.essr import ReceivingKey
from grail.storage.private_files import create_private

with grail.local(1, 1, proofs=False) as net:
    net.wallet("alice").pay(1_000, net.wallet("bob"))
print(Mnemonic.to_seed("abandon " * 11 + "about", "TREZOR").hex()[:16])
for call in (
    lambda: grail.local(1, 1, attested=True),
    lambda: ReceivingKey(bytes(32)),
    lambda: create_private(Path("key"), b"secret"),
):
    try:
        call()
    except grail.errors.Unavailable as refusal:
        print("browser" in str(refusal))
"""


def test_without_threads_users_and_openssl_a_network_runs_and_the_rest_is_refused(tmp_path):
    command = [sys.executable, "-c", LIKE_PYODIDE]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["c55257c360c07c72", "True", "True", "True"], done.stderr
    assert list(tmp_path.iterdir()) == []
