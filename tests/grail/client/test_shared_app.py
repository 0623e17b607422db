"""What a student sees of an app that classmates use too."""

import pytest

import grail
from grail.errors import InsufficientFunds, QuorumNotReached, Refused, Superseded
from grail.payments.hints import CONFLICT_HINT
from grail.storage.store import WALLETS
from grail.wallet import class_names


class Jar(grail.PooledApp):
    tips: grail.Map[grail.Owner, grail.U64]

    @grail.action
    def put(self, tx, sats: grail.U64):
        tx.pay_in(grail.SATS, sats)
        self.tips[tx.sender] += sats


@pytest.fixture
def net():
    with grail.local(operators=4, quorum=3, proofs=False) as net:
        yield net


@pytest.fixture
def jar(net):
    return net.wallet("teacher").deploy(Jar, tips={})


def test_displays_name_a_classmate_and_values_keep_the_address(net, jar):
    ann = net.wallet("ann")
    ann.use(jar.put(2_000))
    store = net.session.store
    store.remove(f"{WALLETS}/ann.json")
    del net.labels.owners[ann.script]
    store.write(class_names.FILE, class_names.ClassNames({"@ann": ann.script}).serialize())
    net.labels.read_class()
    net.mine()
    history = jar.history()
    for view in (history, history[-1], jar.state, jar.state.tips):
        assert "@ann" in str(view)
        assert ann.address not in str(view)
    assert history[-1].as_dict()["sender"] == ann.address
    assert history[-1].wrote == {f"tips[{ann.address}]": 2_000}
    assert jar.state.as_dict()["tips"] == {ann.address: 2_000}


@pytest.mark.parametrize(("blocks", "error"), [(0, Refused), (1, Superseded)])
def test_a_retry_that_comes_second_advises_a_repeat_that_pays_once(
    net, jar, monkeypatch, blocks, error
):
    async def fail(*_):
        raise QuorumNotReached("QuorumNotReached", "an outage", replies={})

    ann = net.wallet("ann")
    ben = net.wallet("ben")
    with monkeypatch.context() as patch:
        patch.setattr(type(net.session), "sign", fail)
        with pytest.raises(QuorumNotReached):
            ben.use(jar.put(2_000))
    [pending] = net.session.outbox.find_pending(ben.script)
    ann.use(jar.put(3_000))
    if blocks:
        net.mine(blocks)
    with pytest.raises(error) as caught:
        ben.retry()
    assert caught.value.hint == CONFLICT_HINT
    assert pending.txid in ben.use(jar.put(2_000)).retry_of
    assert not ben.retry()
    assert jar.state.tips[ben] == 2_000


def test_unconfirmed_sats_need_a_block_and_not_the_faucet(net, jar):
    ann = net.wallet("ann")
    ann.pay(5_000, net.wallet("teacher"))
    with pytest.raises(InsufficientFunds) as caught:
        ann.use(jar.put(2_000))
    assert "faucet" not in caught.value.hint
    net.mine()
    ann.use(jar.put(2_000))
