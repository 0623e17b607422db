"""`grail page --public` on a real devnet."""

import pytest
from scenarios.public_world import VisitorClient, deploy_apps, serve_devnet

import grail

pytestmark = [pytest.mark.devnet, pytest.mark.nightly]

SWAP = {"give": "USD", "pools": ["POOL"], "amount": "2100 USD"}


@pytest.mark.usefixtures("interruptible_children")
def test_a_visitors_prepared_call_survives_a_restart_of_the_server(fresh_devnet):
    devnet = fresh_devnet(operators=1, quorum=1)
    with grail.connect(devnet.name) as net:
        net.faucet(net.wallet("alice"), 10_000_000)
        deploy_apps(net, confirm=net.mine)
        with serve_devnet(devnet.file) as page:
            visitor = VisitorClient(page).connect()
            VisitorClient(page).connect()  # this one leaves no files
            visitor.post("faucet")
            net.wallet("alice").transfer("USD", "3000 USD", visitor.address)
            net.mine()
            needed = visitor.prepare("swap", "key", **SWAP)
        folders = (devnet.file.folder / "visitors").iterdir()
        assert [folder.name for folder in folders] == [visitor.address]

        with serve_devnet(devnet.file) as page:
            visitor = VisitorClient(page, visitor.key).connect()
            assert visitor.post("faucet")["earlier"]
            txid = visitor.submit(needed)["txid"]
            assert visitor.post("swap", key="key", wallet="my-wallet", **SWAP)["txid"] == txid
            net.mine()
            loan = {"collateral": "1 GOLD", "amount": "800 USD"}
            visitor.submit(visitor.prepare("apps/LOANS/use/borrow", arguments=loan))
            assert visitor.read_holdings()["USD"] == 170_000
        imported = net.import_wallet("returned", visitor.key.descriptor)
        assert imported.address == visitor.address


def test_visitors_go_on_after_a_revert_has_removed_their_folders(fresh_devnet):
    devnet = fresh_devnet(operators=1, quorum=1)
    with grail.connect(devnet.name) as net:
        page = net.public_page(play_wallets=True, faucet=50_000)
        with net.undo():
            visitors = VisitorClient(page).play(), VisitorClient(page).connect()
            visitors[0].post("faucet")
            VisitorClient(page).play()  # this one still has no folder when the page closes
        for visitor in visitors:
            assert visitor.read_holdings() == {"sats": 0}
            visitor.post("faucet")
            assert visitor.read_holdings() == {"sats": 50_000}
