"""What one member's notices can make another host do."""

import math

import anyio
from charter_world import card_of, charter_of, folder_of, key_of, notice_of

from grail.quorum import notices
from grail_operator import exchange
from grail_operator.board import Known


def test_R20_a_member_cannot_have_the_host_dial_one_address_after_another(tmp_path, monkeypatch):
    charter, enclave = charter_of(*map(card_of, ("ann", "bob", "cat"))), key_of("bob's enclave")
    folder = folder_of(tmp_path, "ann", charter)
    Known(0, (enclave.public,)).keep(folder)
    host = exchange.Exchange(folder)

    def kept_after(serial, place):
        notice = notice_of(charter, card_of("bob", url=f"https://{place}.invalid"), enclave, serial)
        anyio.run(host.answer, notices.packed([notice]))
        return [each.serial for each in host.board.known.others]

    monkeypatch.setattr(exchange, "MOVE_PAUSE", math.inf)
    assert kept_after(1, "a") == [1]
    assert kept_after(2, "b") == [2]  # a first move is followed at once
    assert kept_after(3, "c") == [2]
    assert kept_after(4, "b") == [4]  # other news is not delayed
    monkeypatch.setattr(exchange, "MOVE_PAUSE", 0)
    assert kept_after(5, "c") == [5]
