"""`assert net.spell(txid)` fails for a spell that was found to be wrong."""

import pytest

from grail.views.charms_view import CharmsView
from grail.views.views import SpellView

TXID = "00" * 32


@pytest.mark.parametrize("proof", ["valid", "unchecked", "absent"])
def test_a_view_is_true_unless_a_check_has_failed(proof):
    assert SpellView(TXID, None, "", {}, proof)
    assert CharmsView(TXID, None, proof)


def test_the_view_of_a_wrong_spell_is_false():
    assert not SpellView(TXID, None, "", {}, "invalid")
    assert not CharmsView(TXID, None, "invalid")
    assert not CharmsView(TXID, None, "refused")
