"""Follows the hint of a call that is rejected for a leak, or for a risk to funds."""

from contextlib import contextmanager
from unittest import mock

import pytest

from grail.client.guards.call_risks import AcceptedRisks
from grail.errors import InvalidInput


@contextmanager
def rejected(code="privacy_leak", match=None):
    with pytest.raises(InvalidInput, match=match) as caught:
        yield
    assert caught.value.error_code == code


def send_despite_risk(wallet, app, call, code="privacy_leak", match=None):
    """Check that the call is rejected and changes nothing. Then send its preview."""
    count = len(app.history())
    with rejected(code, match):
        wallet.use(call)
    assert len(app.history()) == count
    with pytest.warns(UserWarning, match=match):
        return wallet.use(app.preview(wallet, call))


def accept_all_risks():
    """For tests of other features, which send every kind of call from one wallet."""
    return mock.patch.object(AcceptedRisks, "check")
