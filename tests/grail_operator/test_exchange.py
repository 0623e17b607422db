"""What one member's notices can make another host do."""

import asyncio
import math
from types import SimpleNamespace

import anyio
import pytest
from scenarios.charter_world import card_of, charter_of, folder_of, key_of, notice_of

from grail.errors import Unavailable
from grail.quorum import notices
from grail.quorum.transport import Host
from grail_operator import exchange
from grail_operator.board import Known


def test_R20_a_member_cannot_have_the_host_dial_one_address_after_another(tmp_path, monkeypatch):
    charter, enclave = charter_of(*map(card_of, ("ann", "bob", "cat"))), key_of("bob's enclave")
    folder = folder_of(tmp_path, "ann", charter)
    Known(0, (enclave.public,)).save(folder)
    host = exchange.NoticeExchange(folder)

    def kept_after(serial, place):
        notice = notice_of(charter, card_of("bob", url=f"https://{place}.invalid"), enclave, serial)
        anyio.run(host.handle_notices_request, notices.encode_notices([notice]))
        return [each.serial for each in host.board.state.others]

    monkeypatch.setattr(exchange, "MOVE_PAUSE", math.inf)
    assert kept_after(1, "a") == [1]
    assert kept_after(2, "b") == [2]  # a first move is followed at once
    assert kept_after(3, "c") == [2]
    assert kept_after(4, "b") == [4]  # other news is not delayed
    monkeypatch.setattr(exchange, "MOVE_PAUSE", 0)
    assert kept_after(5, "c") == [5]


def test_a_peer_who_has_moved_is_found_by_his_new_card(tmp_path, monkeypatch):
    charter, enclave = charter_of(*map(card_of, ("ann", "bob"))), key_of("bob's enclave")
    old, new = card_of("bob"), card_of("bob", url="https://moved.invalid")
    folder = folder_of(tmp_path, "ann", charter)
    Known(0, (enclave.public,), others=(notice_of(charter, old, enclave),)).save(folder)

    async def ask(transport, *_):
        if transport.hosts[0].url != new.url:
            raise Unavailable("nobody listens")
        return [notice_of(charter, new, enclave, 2)]

    async def contacts_with(*cards):
        async def stop(*_):
            raise TimeoutError

        monkeypatch.setattr(exchange, "_wait_for_event", stop)
        host = exchange.NoticeExchange(folder, cards)
        with pytest.raises(TimeoutError):
            await host._poll_contact(old, asyncio.Event())
        return host.board.list_contacts()

    monkeypatch.setattr(notices, "fetch_notices", ask)
    monkeypatch.setattr(exchange.NoticeExchange, "_card_to_host", lambda _, card: Host(card.url))
    assert anyio.run(contacts_with) == [old]
    assert anyio.run(contacts_with, card_of("bob", key="thief", url=new.url)) == [old]
    assert anyio.run(contacts_with, new) == [new]


def test_a_call_at_an_old_url_does_not_show_that_the_new_one_works(tmp_path, monkeypatch):
    """Bob's new card has a typo. Ann still has his old card, and wallets have the old invite."""
    old, new = card_of("bob"), card_of("bob", url="https://typo.invalid")
    charter = charter_of(card_of("ann"), old)
    own = notice_of(charter, card_of("ann"), key_of("ann's enclave"))
    folder = folder_of(tmp_path / "ann", "ann", charter)
    Known(0, (own.enclave,), own=own).save(folder)
    ann = exchange.NoticeExchange(folder, [old])
    bob = exchange.NoticeExchange(folder_of(tmp_path / "bob", "bob", charter))

    async def post(_transport, _place, _path, body):
        return await bob.handle_notices_request(body)

    async def status():
        raise Unavailable("the enclave does not matter here")

    def is_called():
        anyio.run(bob.sync_board, SimpleNamespace(fetch_status=status), None)
        return bob._folder.read_report().is_called

    monkeypatch.setattr(exchange.HttpTransport, "post", post)
    monkeypatch.setattr(exchange.NoticeExchange, "_card_to_host", lambda _, card: Host(card.url))
    anyio.run(ann._try_alternate_card, new)
    anyio.run(bob.handle_notices_request, notices.encode_notices([]))
    assert not is_called()
    anyio.run(bob.handle_notices_request, notices.encode_notices([own]))
    assert is_called()
