"""Two strangers found a network on regtest. tests/nightly/test_strangers.py has the large form."""

import pytest
from drivers.own_bitcoind import OwnBitcoind
from scenarios.founding_story import Chain, Story
from scenarios.operator_people import PersonHere, stopped_at_the_end

from grail.bitcoin.network import REGTEST
from grail.wallet.account import Account
from grail_devnet.backend.bitcoind_process import reserve_free_ports
from grail_devnet.bootstrap.faucet import MATURITY, Faucet

pytestmark = pytest.mark.devnet


def test_strangers_found_a_network_use_it_and_replace_a_member(tmp_path_factory):
    root = tmp_path_factory.mktemp("o")  # short, for the sockets
    with OwnBitcoind(root / "node", login="ann:secret") as bitcoind, reserve_free_ports(4) as ports:
        node = bitcoind.node
        faucet = Faucet(node.inner, Account.generate("miner", REGTEST))
        chain = Chain(
            [node],
            lambda blocks: node.portal.call(faucet.mine, blocks),
            lambda payments: node.portal.call(faucet.pay, payments),
        )
        chain.grows(MATURITY + 2)
        ann, bob, eve, uma = people = [
            PersonHere(
                name, root / name, bitcoind.url, bitcoind.cookie, f"https://127.0.0.1:{port}"
            )
            for name, port in zip(("ann", "bob", "eve", "uma"), ports, strict=True)
        ]
        for person in people:
            person.home.mkdir()
        story = Story(chain, [ann, bob], eve, uma)
        with stopped_at_the_end(people):
            story.exchange_cards()
            story.hold_the_ceremony()
            story.make_the_charter()
            story.found()
            story.join_and_trade()
            story.propose()
            story.agree([ann, bob])
            story.replace_the_last()
            story.peg_out()  # both ann and eve must sign
