"""A wallet fetches and uses a proving key, whatever its list of contributions holds."""

from __future__ import annotations

import pytest
from generators.phase2_keys import chain, changed, links, with_links

from grail.errors import CeremonyInvalid
from grail.payments.keys import files
from grail.zk import phase2
from grail.zk.snarkjs import Zkey


def test_a_key_with_a_malformed_list_has_no_contributors():
    zkey = changed(chain()[1], 10, lambda old: old[:-1])
    assert Zkey(zkey).vk == Zkey(chain()[1]).vk
    assert files.list_contributors(zkey) == ()


def test_the_longest_list_that_verifies_fits_a_wallet_s_download():
    more = b"\x01\xff" + bytes(255) + b"\x02\x00\x03\xff" + bytes(255)  # a name and a beacon
    link = links(chain()[1])[0][:384] + b"\x01\0\0\0" + len(more).to_bytes(4, "little") + more
    longest = with_links(chain()[0], [link] * 10_000)
    assert len(longest) - len(chain()[0]) <= files.MAX_CONTRIBUTIONS_BYTES
    with pytest.raises(CeremonyInvalid, check=lambda exc: exc.number is None):
        phase2.read_contributions(with_links(chain()[0], [link] * 10_001))
