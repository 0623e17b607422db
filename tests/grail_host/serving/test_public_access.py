"""Who may call which path of a public host, and what each caller's quota is."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import json
import re
import secrets
from dataclasses import replace
from pathlib import Path

import httpx
import msgspec
import pytest
from fakes.passkeys import Signer
from scenarios.host_world import TOKEN, served
from scenarios.public_host import ANN, BOB, EVE, NAME, process_of, settings_of
from scenarios.quorum import group_key

import grail
from grail.errors import InvalidInput
from grail.protocol.keystore.entry import Contents, Readers, written_entry
from grail.protocol.requests import frames, key_frames, link_frames
from grail.protocol.requests.frames import Frame
from grail_host.runtime.card_peers import CardPeer, CardPeers
from grail_host.runtime.enclave_client import EnclaveClient
from grail_host.runtime.settings import read_settings
from grail_host.serving import access_checks
from grail_host.serving.access_checks import Callers
from grail_host.serving.addresses import Proxies
from grail_host.serving.api import PUBLIC_FRAMES, SCARCE_FRAME_LIMIT, HostEndpoint
from grail_host.serving.enclave_turns import EnclaveTurns
from grail_host.serving.keystore_quota import ADDRESS_SHARE_DIVISOR, KeystoreQuota
from grail_host.serving.quota import Quota
from grail_host.serving.service import RELAYED_FRAMES

STATUS = Frame(frames.STATUS)
ONE, OTHER = "192.0.2.1", "192.0.2.2"


def token(network: bytes, caller=BOB, called=ANN) -> str:
    return (
        CardPeers(caller, network, list).build_host(CardPeer(called.public, "https://x", b"")).token
    )


class Called:
    """Ann's host without a port. Its quotas do not refill."""

    def __init__(self, world, folder, *, requests=1_000, size=10**9, more=lambda _: (), **public):
        peers = [CardPeer(BOB.public, "https://bob.invalid", b"")]
        process = process_of(world, folder, settings_of(world, folder, 1, **public), peers)
        process.api = replace(
            process.api,
            strangers=Quota(requests, size, lambda: 0.0),
            rations=Quota(SCARCE_FRAME_LIMIT, 1, lambda: 0.0),
            keystore=KeystoreQuota(ADDRESS_SHARE_DIVISOR * 1_000, lambda: 0.0),
        )
        self.app, self.bob = process.application(more(process)), token(world.network.id)
        self._world, self._folder, self._process = world, folder, process

    @contextlib.asynccontextmanager
    async def enclave(self):
        async with served(self._folder / "e.sock", self._world.enclave()):
            yield
            await self._process.enclave.aclose()

    async def call(self, method, path, body=b"", at=ONE, bearer="", **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        headers |= {"Content-Type": "application/cbor"}
        headers |= {"Authorization": f"Bearer {bearer}"} if bearer else {}
        transport = httpx.ASGITransport(self.app, client=(at, 1))
        request = httpx.Request(method, f"https://{NAME}{path}", content=body, headers=headers)
        answer = await transport.handle_async_request(request)
        await answer.aread()
        return answer

    async def ask(self, frame=STATUS, **how) -> int:
        return (await self.call("POST", f"/v1/{frame.kind}", frame.raw, **how)).status_code


def test_D23_strangers_reach_these_frames_and_no_others(world, tmp_path):
    host = Called(world, tmp_path)

    async def reached(**how):
        return {kind for kind in RELAYED_FRAMES if await host.ask(Frame(kind), **how) != 401}

    async def main():
        assert await reached() == {
            *("status", "roster/view", "attest", "ancestors", "body"),
            *("vote", "open", "promise", "ballot", "commit", "share"),
            *("keystore/put", "keystore/get", "keystore/ask", "keystore/open"),
        }
        assert await reached(bearer=host.bob) == await reached(bearer=TOKEN) == set(RELAYED_FRAMES)
        described = (await host.call("GET", "/openapi.json")).json()["paths"]
        for path, operations in described.items():
            for method, operation in operations.items():
                is_refused = (await host.call(method, path)).status_code == 401
                assert is_refused == ("security" in operation), path

    asyncio.run(main())


def test_every_frame_that_a_wallet_sends_is_public():
    """A wallet that loses a race needs `body`, which no test of the usual path would show."""
    kinds = {name: value for name, value in vars(frames).items() if value in frames.KINDS}
    made = re.compile(r"\bFrame\(\s*(?:frames\.)?([A-Z_]+)\b")
    builders = {
        name: made.findall(inspect.getsource(function))
        for module in (frames, key_frames, link_frames)
        for name, function in vars(module).items()
        if name.endswith("_frame") and inspect.isfunction(function)
    }
    sent = set()
    for folder in ("quorum", "payments", "client", "views", "page", "connection"):
        for path in (Path(grail.__file__).parent / folder).rglob("*.py"):
            text = path.read_text()
            built = (each for name in builders if f"{name}(" in text for each in builders[name])
            sent |= {kinds[name] for name in (*made.findall(text), *built)}
    assert frames.BODY in sent
    assert sent - PUBLIC_FRAMES == set()


def test_D23_a_new_path_is_for_peers_unless_it_says_otherwise(world, tmp_path):
    async def fine(_request):
        return b"{}"

    host = Called(world, tmp_path, more=lambda _: [HostEndpoint("GET", "/new", "new", "", fine)])
    for bearer, status in (("", 401), (host.bob, 200)):
        assert asyncio.run(host.call("GET", "/new", bearer=bearer)).status_code == status


def test_D23_a_token_serves_one_network_one_pair_of_hosts_and_one_direction(world):
    network = world.network.id
    peers = [CardPeer(each.public, "https://x", b"") for each in (ANN, BOB)]
    ann = CardPeers(ANN, network, lambda: peers)
    assert ann.identify_caller(token(network).encode()) == f"peer {BOB.public}"
    others = token(bytes(32)), token(network, ANN, BOB), token(network, BOB, EVE)
    for wrong in (*others, token(network, EVE), "", "é"):
        assert ann.identify_caller(wrong.encode()) == ""


def test_D25_a_member_gets_no_new_quota_by_a_new_card_key(world):
    def name(card):
        peers = [CardPeer(card.public, "https://x", b"", world.keys[0].public)]
        ann = CardPeers(ANN, world.network.id, lambda: peers)
        return ann.identify_caller(token(world.network.id, card).encode())

    assert name(BOB) == name(EVE) != ""


def test_D25_a_peer_has_one_quota_at_all_addresses_and_a_ration_of_documents(world, tmp_path):
    host, attest = Called(world, tmp_path), Frame(frames.ATTEST, bytes(32))

    async def main():
        async with host.enclave():
            said = [await host.ask(attest, at=f"192.0.2.{n}", bearer=host.bob) for n in range(3)]
            assert said == [200, 200, 429]
            assert await host.ask(attest) == 200  # a wallet still gets one
            said = [await host.ask(at=f"192.0.2.{n}", bearer=host.bob) for n in range(3, 5)]
            assert said == [200, 429]

    process = host._process
    quotas = {"quota": Quota(4, 10**9, lambda: 0.0), "rations": Quota(2, 1, lambda: 0.0)}
    process.api = replace(process.api, **quotas)
    host.app = process.application(())
    asyncio.run(main())


def test_a_host_calls_itself_at_loopback_and_a_bad_card_hides_no_other_peer(world):
    peers = [
        CardPeer(EVE.public, "http://eve.invalid", b"pinned, but without TLS"),
        CardPeer(ANN.public, f"https://{NAME}", b"ann's"),
        CardPeer(BOB.public, "https://bob.invalid", b"bob's"),
    ]
    ann = CardPeers(ANN, world.network.id, lambda: peers)
    own, bob = ann.list_hosts("https://127.0.0.1:8443")
    assert (own.url, own.certificate) == ("https://127.0.0.1:8443", b"ann's")
    assert ann.identify_caller(own.token.encode())
    assert (bob.url, bob.certificate) == ("https://bob.invalid", b"bob's")


def test_D2_an_empty_token_in_the_settings_admits_nobody(world, tmp_path):
    settings = msgspec.structs.replace(settings_of(world, tmp_path, 1), token="")
    host = Called(world, tmp_path)
    host.app = process_of(world, tmp_path, settings, []).application()
    assert asyncio.run(host.ask(Frame(frames.RECORD), Authorization="Bearer ")) == 401


@pytest.mark.parametrize(
    ("headers", "status"),
    [
        ({"Host": f"{NAME.upper()}:8443"}, 200),
        ({"Host": "[2001:db8::1]:443"}, 200),
        ({"Host": f"{NAME}.evil.example"}, 421),
        ({"Host": f"{NAME}:443@evil.example"}, 421),
        ({"Host": "192.0.2.1.nip.io"}, 421),
        ({"Host": ""}, 421),
        ({"Origin": "https://evil.example"}, 403),
    ],
)
def test_D1_D2_a_public_host_serves_its_own_name_and_no_website(world, tmp_path, headers, status):
    answer = asyncio.run(Called(world, tmp_path).call("GET", "/v1/status", **headers))
    assert answer.status_code == status


def test_D25_a_busy_address_uses_up_only_its_own_quota(world, tmp_path):
    host = Called(world, tmp_path, requests=2)

    async def main():
        async with host.enclave():
            assert [await host.ask() for _ in range(3)] == [200, 200, 429]
            assert await host.ask(at=f"::ffff:{ONE}") == 429
            assert await host.ask(X_Forwarded_For=OTHER) == 429
            assert await host.ask(bearer="a token that he made up") == 429
            assert await host.ask(Frame(frames.VOTE, b"")) != 429
            assert await host.ask(bearer=host.bob) == await host.ask(at=OTHER) == 200
            one_network = [await host.ask(at=f"2001:db8::{n}:1") for n in range(3)]
            assert one_network == [200, 200, 429]
            assert await host.ask(at="2001:db8:0:1::1") == 200

    asyncio.run(main())


def test_D25_behind_a_named_proxy_each_caller_has_his_quota(world, tmp_path):
    host = Called(world, tmp_path, requests=1, proxies=("10.0.0.0/24",))

    async def main():
        async with host.enclave():
            for caller, status in ((ONE, 200), (f"{OTHER}, {ONE}", 429), (OTHER, 200)):
                assert await host.ask(at="10.0.0.5", X_Forwarded_For=caller) == status

    asyncio.run(main())


@pytest.mark.parametrize(
    ("connected", "forwarded", "caller"),
    [
        (ONE, OTHER, ONE),
        ("10.0.0.5", "", "10.0.0.5"),
        ("10.0.0.5", f"{OTHER}, {ONE}, 10.0.0.6", ONE),
        ("10.0.0.5", f"{ONE}, unknown", "10.0.0.5"),
        ("::ffff:10.0.0.5", "2001:db8::1", "2001:db8::1"),
    ],
)
def test_D25_only_what_a_proxy_wrote_names_the_caller(connected, forwarded, caller):
    assert (
        Proxies.from_networks(["10.0.0.0/24"]).resolve_client_address(connected, forwarded)
        == caller
    )


def test_D25_answers_count_and_scarce_frames_are_rationed(world, tmp_path):
    async def large(_body):
        return bytes(60_000)

    def more(process):
        return [process.api.make_cbor_endpoint("large", "", large, callers=Callers.ANYBODY)]

    host = Called(world, tmp_path, size=100_000, more=more)

    async def main():
        assert [await host.ask(Frame("large")) for _ in range(3)] == [200, 200, 429]
        async with host.enclave():
            said = [
                await host.ask(Frame(frames.KEYSTORE_ASK), at=OTHER)
                for _ in range(SCARCE_FRAME_LIMIT + 1)
            ]
            assert said == [200] * SCARCE_FRAME_LIMIT + [429]
            assert await host.ask(at=OTHER) == 200

    asyncio.run(main())


def test_D25_requests_that_wait_are_limited_for_each_address_and_for_all(
    world, tmp_path, monkeypatch
):
    monkeypatch.setattr(access_checks, "MAX_REQUESTS_PER_ADDRESS", 2)
    monkeypatch.setattr(access_checks, "MAX_ANONYMOUS_REQUESTS", 3)
    entered, release = asyncio.Semaphore(0), asyncio.Event()

    async def slow(_body):
        entered.release()
        await release.wait()
        return b""

    def more(process):
        return [process.api.make_cbor_endpoint("slow", "", slow, callers=Callers.ANYBODY)]

    host, waiting = Called(world, tmp_path, more=more), []

    async def hold(address):
        waiting.append(asyncio.create_task(host.ask(Frame("slow"), at=address)))
        await entered.acquire()

    async def main():
        async with host.enclave():
            await hold(ONE)
            await hold(ONE)
            assert (await host.ask(), await host.ask(at=OTHER)) == (429, 200)
            await hold(OTHER)
            assert (await host.ask(at="192.0.2.3"), await host.ask(bearer=host.bob)) == (429, 200)
            release.set()
            await asyncio.gather(*waiting)
            assert await host.ask() == 200

    asyncio.run(main())


def test_S33_addresses_take_turns_at_the_enclave_and_peers_do_not_wait_for_them():
    order, release = [], asyncio.Event()

    class Slow(EnclaveClient):
        async def ask_raw(self, frame):
            order.append(frame)
            await release.wait()
            await asyncio.sleep(0)
            return b""

        async def aclose(self):
            pass

    async def main():
        turns, callers = EnclaveTurns(), "aaaabbbbc"
        asked = [turns.make_throttled_client(Slow(), each).ask_raw(each) for each in callers]
        done = asyncio.gather(*asked)
        await asyncio.sleep(0)
        assert order == ["a", "b"]  # two of the four connections stay free
        release.set()
        await done
        assert order[2] == "c"
        assert sorted(order) == list(callers)

    asyncio.run(main())


def test_D25_strangers_cannot_fill_the_keystore(world, tmp_path):
    host, readers = Called(world, tmp_path), Readers(Signer.of().passkey)

    def put():
        contents = Contents(secrets.token_bytes(32), "name", bytes(400), hardened=False)
        entry = written_entry(world.network.id, group_key(4, 3), contents, readers)
        assert 500 < len(entry.serialize()) <= 1_000
        return Frame(frames.KEYSTORE_PUT, entry.serialize())

    async def main():
        async with host.enclave():
            assert [await host.ask(put()) for _ in range(2)] == [200, 429]
            said = [
                await host.ask(put(), at=f"198.51.100.{n}")
                for n in range(2 * ADDRESS_SHARE_DIVISOR)
            ]
            assert ADDRESS_SHARE_DIVISOR - 1 <= said.count(200) == said.index(429)
            assert await host.ask(put(), bearer=TOKEN) == 200

    asyncio.run(main())


def test_D6_strangers_are_not_told_where_the_node_and_the_enclave_are(world, tmp_path):
    host = Called(world, tmp_path)  # its enclave is down

    async def main():
        for call in (("GET", "/v1/status"), ("POST", "/v1/status", STATUS.raw)):
            assert "has not started" in (await host.call(*call, bearer=TOKEN)).text
            assert "has not started" not in (await host.call(*call)).text

    asyncio.run(main())


@pytest.mark.parametrize(
    "changes",
    [
        {"key": "", "certificate": "", "address": "0.0.0.0"},
        {"key": ""},
        {"url": f"http://{NAME}"},
        {"url": NAME},
        {"url": "https://[::1"},
        {"url": "https://a..b"},
        {"address": NAME},
        {"proxies": ("the balancer",)},
        {"requests": 0},
    ],
)
def test_D4_public_settings_that_are_unsafe_or_mistyped_are_refused(world, tmp_path, changes):
    def read(**public):
        settings = msgspec.to_builtins(settings_of(world, tmp_path, 1, **public)) | {"token": ""}
        (tmp_path / "host.json").write_text(json.dumps(settings))
        return read_settings(tmp_path / "host.json")

    assert read().public.hostname == NAME
    with pytest.raises(InvalidInput, match=r"host\.json: public"):
        read(**changes)
