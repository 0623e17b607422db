"""A shared web UI keeps its link on a network with files. It listens on loopback here."""

import socket
import sys
from contextlib import closing, nullcontext

import httpx
import pytest
from scenarios.public_world import FAUCET_SATS, VisitorClient
from typer.testing import CliRunner

import grail
from grail.cli import build
from grail.commands import join
from grail.errors import DecodeError, InvalidInput, Unavailable
from grail.page.public.shared_link import choose_link
from grail.storage.store import SHARED_LINK, DiskStore

OPTIONS = {"play_wallets": True, "share": True, "address": "127.0.0.1"}


@pytest.fixture(scope="module")
def local_net():
    with grail.local(1, 1, proofs=False) as net:
        yield net


@pytest.fixture
def net(local_net, tmp_path, monkeypatch):
    """The network, with its files on the disk, as a devnet has them."""
    store = DiskStore.open(tmp_path)
    local_net.session.store.write_to(store)
    monkeypatch.setattr(local_net.session, "store", store)
    yield local_net
    if local_net._public_page is not None:
        local_net._public_page.close()


def share_once(net, **options):
    with closing(net.public_page(**OPTIONS | options)) as page:
        return page


def test_a_restart_keeps_the_link_and_a_new_link_keeps_the_port(net, monkeypatch):
    first = share_once(net)
    assert share_once(net).url == first.url
    monkeypatch.setattr(join, "open_network", lambda _: nullcontext(net))
    monkeypatch.setattr(join, "wait_for_interrupt", lambda: None)
    words = ["page", "--public", "--play-wallets", "--share", "--address", "127.0.0.1"]
    assert first.url in CliRunner().invoke(build(), words).stdout
    printed = CliRunner().invoke(build(), [*words, "--new-link"]).stdout
    last = share_once(net)
    assert last.url in printed
    assert (last.origin, last.url == first.url) == (first.origin, False)


def test_V10_a_new_link_ends_the_old_one_of_an_open_page(net):
    old = net.public_page(**OPTIONS, faucet=FAUCET_SATS)
    new = net.public_page(new_link=True)
    assert (new.port, new.faucet) == (old.port, FAUCET_SATS)
    assert VisitorClient(new).get("network")
    rejection = httpx.get(old.url)
    assert rejection.status_code == 404
    assert '<meta name="viewport"' in rejection.text
    with pytest.raises(InvalidInput):
        net.public_page(new_link="no")
    assert net.public_page() is new


def test_a_taken_port_is_an_error_and_changes_nothing(net):
    first = share_once(net)
    other_program = socket.create_server(("127.0.0.1", first.port))
    with other_program, pytest.raises(Unavailable, match=str(first.port)):
        share_once(net, new_link=True)
    assert share_once(net).url == first.url


@pytest.mark.skipif(sys.platform == "win32", reason="it has no modes")
def test_V10_the_join_code_is_stored_as_a_secret(net, tmp_path):
    first = share_once(net)
    file = tmp_path / SHARED_LINK
    assert file.stat().st_mode & 0o077 == 0
    link = choose_link(net.session.store, new_code=False)
    assert link.code in first.url
    assert link.code not in repr(link)
    file.chmod(0o644)
    with pytest.raises(InvalidInput):
        share_once(net)
    assert share_once(net, new_link=True).port == first.port
    assert file.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize("content", [b"", b'{"port":0,"code":""}', b'{"port":0,"code":"\xff"}'])
def test_V10_a_corrupt_file_gives_no_link(net, content):
    net.session.store.write(SHARED_LINK, content)
    with pytest.raises(DecodeError):
        share_once(net)
    assert share_once(net, new_link=True).url == share_once(net).url


def test_the_wallet_that_pays_the_faucets_tokens_has_a_label(local_net):
    local_net.wallet("alice").issue(1_000, "TOK")
    offer = {"faucet": FAUCET_SATS, "faucet_tokens": "5 TOK", "faucet_wallet": "alice"}
    local_net.mine()
    with closing(local_net.public_page(**OPTIONS, **offer)) as page:
        visitor = VisitorClient(page).play()
        visitor.post("faucet")
        assert "token faucet paid" in visitor.http.get("chain").text
