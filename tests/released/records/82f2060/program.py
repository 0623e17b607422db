"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import io

import apps
import grail
import joblib

URI = "ipfs://a-text-that-is-longer-than-31-bytes"


def same(got, expected) -> None:
    assert got == expected, f"got {got!r}, expected {expected!r}"


def begin(net) -> None:
    """Deploy the apps, and use each once."""
    alice = net.wallet("alice")
    for name in ("USD", "GOLD", "OIL"):
        alice.issue(10**12, name)
    net.mine()
    factory = alice.deploy(apps.Factory(), name="FACTORY")
    board = alice.deploy(apps.Board(uri=URI), name="BOARD")
    tickets = alice.deploy(apps.Tickets, name="SHOW")
    net.mine()
    vault = net.app(alice.use(factory.create("USD")).returned, apps.Vault)
    net.mine()
    saver = alice.deploy(apps.Saver(usd="USD", strategy=vault), name="SAVER", once="saver")
    net.mine()
    same(alice.use(saver.save(500), once="first").returned, 1_000)
    same(alice.use(tickets.buy(5_000)).gets["SHOW.ticket"], 50)
    for key in (1, 2, 3):
        same(alice.use(board.put(key, 0b1011)).returned, (3, 244))
    alice.use(board.drop(2))


def go_on(net, token: str) -> None:
    """Use the apps of `begin` again. `token` has no vault yet."""
    net.mine()
    alice, saver, board = net.existing("alice"), net.app("SAVER", apps.Saver), net.app("BOARD", apps.Board)
    factory, tickets = net.app("FACTORY", apps.Factory), net.app("SHOW", apps.Tickets)
    again = alice.use(saver.save(500), once="first")
    same((again.earlier, again.returned), (True, 1_000))
    vault = net.app(factory.state.vaults[net.token("USD")], apps.Vault)
    same(alice.deploy(apps.Saver(usd="USD", strategy=vault), name="SAVER", once="saver").contract, saver.contract)
    same(alice.use(saver.save(100)).returned, 2 * vault.state.holds["USD"])
    supply = tickets.state.ticket_supply
    alice.use(tickets.buy(2_000))
    same(tickets.state.ticket_supply, supply + 20)
    same((board.state.uri, dict(board.state.scores)), (URI, {1: 3, 3: 3}))
    same(alice.use(board.put(9, 255)).gets["BOARD"], 1)  # in the place of the removed key
    alice.use(board.drop(9))
    child = net.app(alice.use(factory.create(token)).returned, apps.Vault)
    net.mine()
    same(alice.use(child.deposit(7)).gets[token], -7)
    net.mine()


def markets(sim) -> None:
    alice = sim.wallet("alice")
    deposit = alice.deposit(1_000_000)
    sim.mine(6)
    alice.peg_in(deposit)
    pool = alice.create_pool(sim.zkbtc, 100_000, "USD", 500_000, name="POOL").pool
    same(alice.swap(pool, "USD", 5_000).amount_out, 987)
    curve = alice.deploy(apps.Curve(token0="USD", token1="GOLD", fee=30), name="CURVE")
    same(curve.history().to_frame()["holds USD"].iloc[0].item(), 10**9)
    file = io.StringIO("open,close\n1,110\n1,100\n")
    result = grail.compare([curve], file, column=1, order="newest first", traders=None, progress=False)
    same([round(each, 6) for each in result.measured["CURVE"]["market"]], [1, 1.1])
    with joblib.parallel_config(n_jobs=1):
        study = grail.compare([curve], grail.random_walk(5), runs=3, progress=False)
    same(len(study.to_frame()), 3)
