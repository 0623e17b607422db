"""`grail wallet`: words from one machine bring the wallet back on another."""

from __future__ import annotations

import io
import os
import sys
import threading
from contextlib import nullcontext

import pytest
from drivers.shell import grail as shell
from drivers.shell import told

import grail
from grail.bitcoin.network import REGTEST
from grail.commands import wallet_backup
from grail.storage.store import WALLETS
from grail.wallet.account import Account
from grail.wallet.seed_words import generate_mnemonic
from grail_devnet.local.connection import LocalConnection


@pytest.fixture(autouse=True)
def here(net: LocalConnection, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grail, "connect", lambda _name: nullcontext(net))


def piped(text: str, encoding: str = "utf-8") -> io.TextIOWrapper:
    return io.TextIOWrapper(io.BytesIO(text.encode(encoding)))


def restore(monkeypatch: pytest.MonkeyPatch, text: str, name: str = "alice", encoding="utf-8"):
    monkeypatch.setattr(sys, "stdin", piped(text, encoding))
    return shell("wallet", "restore", "--wallet", name)


def test_words_bring_a_wallet_back(net: LocalConnection, monkeypatch: pytest.MonkeyPatch) -> None:
    address = net.wallet("alice").address
    done = shell("wallet", "mnemonic", "--wallet", "alice")
    assert len(done.stdout.split()) == 12
    assert "anyone with these words can spend the coins" in done.stderr
    net.session.store.remove(f"{WALLETS}/alice.json")
    net._wallets.clear()
    back = restore(monkeypatch, done.stdout)
    assert (back.returncode, back.stderr) == (0, "")
    assert "100,000,000" in back.stdout
    assert told("address", "--wallet", "alice")["address"] == address


def test_wrong_words_make_no_wallet(net: LocalConnection, monkeypatch: pytest.MonkeyPatch) -> None:
    for text, said in (("", "got 0 words"), ("zoo " * 12, "checksum is wrong")):
        done = restore(monkeypatch, text)
        assert done.returncode == 2
        assert said in done.stderr
    assert net.wallets() == []


def test_words_of_no_wallet_make_none(net: LocalConnection) -> None:
    assert "no wallet is called 'bob'" in shell("wallet", "mnemonic", "--wallet", "bob").stderr
    assert net.wallets() == []


def test_a_new_wallet_is_told_of_its_words_once() -> None:
    told_of = "grail wallet mnemonic --wallet carol"
    assert told_of in shell("address", "--wallet", "carol").stderr
    assert shell("address", "--wallet", "carol").stderr == ""


@pytest.mark.parametrize("terminal", [False, True])
def test_a_card_of_several_lines_and_its_passphrase_are_read(
    net: LocalConnection, monkeypatch: pytest.MonkeyPatch, terminal: bool
) -> None:
    words = generate_mnemonic()
    text = "\n".join(words.split()) + "\n\n my cat \n"
    keyboard, screen = os.openpty()
    with os.fdopen(keyboard, "wb", 0) as typing, os.fdopen(screen) as tty:
        typing.write(text.encode())
        monkeypatch.setattr(sys, "stdin", tty if terminal else piped(text))
        assert shell("wallet", "restore", "--wallet", "cat", "--passphrase").returncode == 0
    expected = Account.from_words("cat", REGTEST, words, " my cat ")
    assert net.wallet("cat").address == expected.address


def test_words_typed_as_two_lines_of_twelve_are_all_read(monkeypatch: pytest.MonkeyPatch) -> None:
    """The second line comes later, as a person types it."""
    line = " ".join(["zoo"] * 12) + "\n"
    keyboard, screen = os.openpty()
    with os.fdopen(keyboard, "wb", 0) as typing, os.fdopen(screen) as tty:
        monkeypatch.setattr(sys, "stdin", tty)
        typing.write(line.encode())
        later = threading.Timer(0.3, typing.write, [f"{line}\n".encode()])
        later.start()
        text, _ = wallet_backup._prompt_for_mnemonic(with_passphrase=False)
        later.join()
    assert text == 2 * line


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-be"])
def test_words_as_windows_saves_them(net, monkeypatch, encoding):
    words = generate_mnemonic()
    assert restore(monkeypatch, f"{words}\r\n", "saved", encoding).returncode == 0
    assert net.wallet("saved").address == Account.from_words("saved", REGTEST, words).address
