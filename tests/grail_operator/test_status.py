"""`status` says "signing" only if a user could get a signature from the operator now."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest
from scenarios.charter_world import card_of, charter_of, folder_of, key_of, notice_of
from scenarios.enclave_world import World
from scenarios.public_host import public_host

from grail.errors import Unavailable
from grail.protocol.requests.frames import STATUS, Frame, Reply, Status
from grail.protocol.roster.shown import RosterShown, Sight
from grail.quorum.transport import Host, HttpTransport
from grail_host.runtime.certificate import generate_tls_identity
from grail_operator import status
from grail_operator.board import Board, Known
from grail_operator.folder import HostErrorReport, OperatorFolder
from grail_operator.readiness import Probe, Readiness, probe_host
from grail_operator.status import StatusFacts, determine_stage

NAMES = "ann", "bob", "cat", "dan"
KEYS = {name: key_of(f"enclave of {name}") for name in NAMES}
DOWN = Probe(error="node down")


@pytest.fixture(scope="module")
def board():
    charter = charter_of(*map(card_of, NAMES))
    own, *others = (notice_of(charter, card_of(name), key) for name, key in KEYS.items())
    return Board(charter, own.card, Known(0, own=own, others=tuple(others)))


def facts_of(board, outside="", sights=None, **probes):
    """Ann's facts. Three of four must sign, and hosts are at block 100 unless `probes` differ."""
    keys = tuple(key.public for key in KEYS.values())
    seats = [SimpleNamespace(begun=True)]
    enclave = SimpleNamespace(
        key=keys[0], epoch=0, index=0, keys=keys, quorum=3, seats=seats, alarm=None, port=None
    )
    seen = (Sight(keys[0], 0, None), *(Sight(key, *(sights or (0, 0))) for key in keys[1:]))
    found = {key.public: probes.get(name, Probe(100)) for name, key in KEYS.items()}
    shown = RosterShown(3, None, bytes(32), (), seen)
    return StatusFacts(
        board, HostErrorReport(), enclave, shown, True, readiness=Readiness(found, 1, outside)
    )


@pytest.mark.parametrize(
    ("given", "name", "named"),
    [
        ({}, "signing", "4 of 4"),
        ({"bob": DOWN}, "signing", "3 of 4"),
        ({"bob": Probe(10**6)}, "signing", "4 of 4"),  # one host may lie, or mine alone
        ({"bob": DOWN, "cat": Probe(90)}, "alone", "bob: node down; cat: his node is 10 blocks"),
        ({"ann": Probe(90)}, "behind", "10 blocks"),
        ({"ann": Probe(error="wrong certificate")}, "unreachable", "wrong certificate"),
        ({"outside": "ConnectError"}, "unreachable", "https://ann.invalid"),
        ({"sights": (None, None)}, "alone", "bob: no heartbeat"),
        ({"sights": (None, 500, False, 100, False, None, True)}, "alone", "no heartbeat"),
        ({"sights": (None, 30_000, False, 100, False, None, True)}, "unheard", "backup"),
        ({"sights": (90_000, 30_000, False, 100, False, None, True)}, "alone", "no heartbeat"),
    ],
    ids=str,
)
def test_each_cause_has_its_stage_and_a_next_step(board, given, name, named):
    stage = determine_stage(facts_of(board, **given))
    assert stage.name == name
    assert named in f"{stage.text} {stage.hint}"
    assert bool(stage.hint) == stage.waits == (name != "signing")


def test_an_operator_whose_node_is_down_is_not_called_starting(board, tmp_path, monkeypatch):
    async def enclave_facts(*_):
        return facts_of(board)

    def node(_):
        raise Unavailable("node http://node.invalid: ConnectError")

    monkeypatch.setattr(status, "_fetch_enclave_facts", enclave_facts)
    monkeypatch.setattr(OperatorFolder, "make_node_client", node)
    folder = folder_of(tmp_path, "ann", board.charter)
    with folder.hold_lock():
        stage = asyncio.run(status.fetch_operator_status(folder)).stage
    assert stage.name == "no-node"
    assert "http://node.invalid" in stage.text


def test_a_probe_needs_the_hosts_certificate_and_its_node(tmp_path):
    async def down():
        error = Unavailable("node http://node.invalid: ConnectError")
        error.is_node = True  # as the node's transport marks it
        raise error

    async def main():
        async with public_host(world, tmp_path) as host:
            seen = host.seen_by()
            assert await probe_host(seen) == Probe(world.chain.height)
            other = replace(seen, certificate=generate_tls_identity().certificate)
            assert "certificate" in (await probe_host(other)).error
            host.process.node.getbestblockhash = down
            told = (await probe_host(seen)).error  # as a stranger
            assert "node" in told
            assert "enclave" not in told
            assert "node.invalid" not in told

    world = World.begun()
    asyncio.run(main())


def test_a_member_whose_enclave_has_no_share_is_not_ready(monkeypatch):
    well = Status.from_fields(World.begun().enclave().reply(Frame(STATUS).raw).unwrap())

    def trouble(**changes):
        async def ask(*_):
            return Reply(replace(well, **changes).fields())

        monkeypatch.setattr(HttpTransport, "ask", ask)
        return asyncio.run(probe_host(Host("http://bob.invalid"))).error

    assert not trouble()
    assert "share" in trouble(seats=(replace(well.seats[-1], begun=False),))
    assert "share" in trouble(seats=())
