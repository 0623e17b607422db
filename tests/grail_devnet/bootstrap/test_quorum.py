"""The quorum of a test network whose user gave none."""

import grail
from grail.apps.zkbtc.roster import check_provable
from grail.protocol.requests.configuration import check_quorum
from grail_devnet.bootstrap.quorum import choose_quorum


def test_each_size_gets_a_valid_quorum_and_released_defaults_stay():
    quorums = {size: choose_quorum(size, preferred=12) for size in range(1, 24)}
    for size, quorum in quorums.items():
        check_quorum(size, quorum)
        check_provable(size, quorum)
    assert {quorums[size] for size in range(12, 18)} == {12}
    assert (quorums[4], quorums[8], quorums[20]) == (3, 6, 15)


def test_a_local_network_derives_its_quorum():
    with grail.local(1, proofs=False) as net:
        assert net.session.configuration.quorum == 1
