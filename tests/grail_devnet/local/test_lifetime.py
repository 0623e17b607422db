"""A local network ends once nothing can use it, and no earlier."""

import gc
import threading
import weakref

import pytest
from harness.waiting import until
from scenarios.keeper_world import Scene

import grail


def start(**options):
    """Return a connection, and a weak reference to its network."""
    net = grail.local(1, 1, proofs=False, **options)
    return net, weakref.ref(net.network)


def is_collected(reference):
    gc.collect()
    return reference() is None


@pytest.mark.parametrize("attested", [False, True])
def test_a_dropped_network_leaves_no_thread(attested):
    earlier_threads = {*threading.enumerate()}
    net, network = start(attested=attested)
    scene = Scene.on(net)
    with net.undo(), scene.rewarding():
        scene.ring(1_000)
        net.mine()
    net.network.kill("operator-01")
    net.network.restart("operator-01")
    scene.ring(2)
    del net, scene
    until(lambda: is_collected(network))
    until(lambda: {*threading.enumerate()} <= earlier_threads)


def test_a_wallet_and_an_app_work_without_their_connection():
    net, network = start()
    scene = Scene.on(net)
    fred, bell = scene.fred, scene.bell
    del net, scene
    assert not is_collected(network)
    assert fred.use(bell.ring(1)).signers == 1
    network().close()


@pytest.mark.parametrize("part", ["session", "portal"])
def test_each_part_of_a_connection_keeps_the_network(part):
    net, network = start()
    kept = getattr(net, part)
    del net
    assert not is_collected(network)
    del kept
    until(lambda: is_collected(network))


@pytest.mark.parametrize(
    "serve", [lambda net: net.wallet("erin").keep(), lambda net: net.page()], ids=["keeper", "page"]
)
def test_a_network_stays_while_it_serves(serve):
    net, network = start()
    serve(net)
    del net
    assert not is_collected(network)
    network().connections[0].close()
