"""Texts that programs compare keep their released values, although displays are reworded."""

from types import SimpleNamespace

import pytest

import grail
from grail.client.async_app import ActionCall
from grail.client.rosters import RosterChanged
from grail.errors import InvalidInput
from grail.views.roster_view import Standing


def test_the_frame_of_a_keepers_handlers_keeps_its_columns():
    keeper = grail.simulate().wallet("alice").keep()
    keeper.on_block(lambda: None)
    columns = list(keeper.handlers.to_frame())
    assert columns == ["handler", "runs on", "calls", "transactions", "errors"]


def test_a_members_standing_keeps_its_values():
    assert Standing("in step") is Standing.IN_STEP
    assert Standing("in step, asks to leave") is Standing.LEAVING


def test_a_roster_change_keeps_the_names_of_its_lines():
    reserves = SimpleNamespace(supply=1, vault=2, port_sats=3)
    changed = RosterChanged(1, None, (), (), (), reserves, reserves)
    amounts = {name: after for name, _, after in changed.lines}
    assert amounts == {"sats of zkBTC outside": 1, "sats in the vault": 2, "sats under apps": 3}


def test_the_error_for_arguments_after_a_call_keeps_its_message():
    call = ActionCall(SimpleNamespace(name="sell"), (), {})
    with pytest.raises(InvalidInput, match="further values is no option"):
        ActionCall.of(call, (5,), {})
