"""A host that does not answer is never said to lack an app."""

import anyio
import pytest
from sample_apps.map_apps import Ledger, elsewhere

import grail
from grail.errors import Unavailable
from grail.payments import known_apps
from grail.protocol.requests import apps


@pytest.mark.parametrize("part", ["bundle", "description"])
def test_an_app_opens_as_soon_as_a_slow_host_answers(monkeypatch, part):
    with grail.local(1, 1, proofs=False, automine=True) as net:
        contract = net.wallet("alice").deploy(Ledger).contract
        transport = type(net.session.open_transport(net.session.scope().keys))
        post = transport.post

        async def pause(hosts, operator, path, body):
            if (path, body) == (apps.ASK, apps.ask(contract.vk, part)):
                await anyio.sleep_forever()
            return await post(hosts, operator, path, body)

        monkeypatch.setattr(transport, "post", pause)
        monkeypatch.setattr(known_apps, "HOST_TIMEOUT", 0.5)
        with elsewhere(net) as other:
            with pytest.raises(Unavailable) as caught:
                other.app(contract)
            monkeypatch.undo()
            assert caught.value.error_code == "hosts_silent"
            assert other.app(contract).contract == contract
