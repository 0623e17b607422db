"""A preview refuses a payment that the operators would not sign."""

import pytest
from sample_apps.signed_apps import Cheques

import grail
from grail.contract.datatypes.abi.parsing import parse_message_shape
from grail.contract.datatypes.signed import text
from grail.contract.datatypes.signed.keys import derive_storable_key
from grail.errors import InvalidInput, SpellIncorrect
from grail.protocol.charms.app import fe

pytestmark = pytest.mark.devnet


def test_a_preview_refuses_a_cheque_that_cannot_be_cashed():
    with grail.local(1, 1, proofs=False, automine=True) as net:
        alice, bob = net.wallet("alice"), net.wallet("bob")
        app = alice.deploy(Cheques(signer=alice.public_key(Cheques), token=net.zkbtc))
        shape = parse_message_shape(app.inner.description.get_method("cash").parameters["cheque"])
        key = derive_storable_key(alice.inner.account.derive_message_secret("Cheques"))
        scope = app.inner.contract.fe, fe(alice.inner.session.network.id)

        def preview(script):
            return app.preview(bob, app.cash(text.sign_message(key, shape, scope, [script, 5, 0])))

        assert preview(alice.script).paid == {"alice": {"sats": 1_005}}
        for script in (b"\x6a\x01a", b"\x52\x02ab", b"\x51\x20" + bytes(32)):
            with pytest.raises(InvalidInput, match=script[:8].hex()):
                preview(script)
        with pytest.raises(SpellIncorrect):
            preview(app.inner.get_chain_state().script)
