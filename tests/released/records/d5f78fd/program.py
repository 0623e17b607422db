"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import apps
import grail
from apps import Offer, Permit, Position, Side
from grail.errors import Unsatisfied


def same(got, expected) -> None:
    assert got == expected, f"got {got!r}, expected {expected!r}"


def caught(kind, call, *arguments, **options):
    try:
        call(*arguments, **options)
    except kind as error:
        return error
    raise AssertionError(f"no {kind.__name__}")


def start_keeper(net):
    """Erin pays Bob ten times the size of each trade."""
    erin = net.existing("erin")
    keeper = erin.keep()

    @keeper.on_event(net.app("DESK", apps.Desk), "Traded", confirmations=1)
    def reward(event, once):
        erin.pay(10 * event.size, net.existing("bob"), once=once)

    return keeper


def begin(net) -> None:
    """Deploy the apps. The keeper pays for one event, and stops before a second."""
    alice, bob, _ = (net.wallet(name) for name in ("alice", "bob", "erin"))
    desk = alice.deploy(apps.Desk(), name="DESK", once="desk")
    alice.deploy(apps.Permits(signer=alice.public_key(apps.Permits)), name="PERMITS")
    net.mine()
    before, keeper = bob.balance().sats, start_keeper(net)
    receipt = alice.use(desk.trade(Offer(Side.BUY, 400)), once="first")
    same((receipt.returned, receipt.retry_of), (20, ()))
    net.mine(2)
    same((bob.balance().sats - before, list(keeper.errors)), (4_000, []))
    keeper.stop()
    alice.use(desk.trade(Offer(Side.SELL, 100)))
    alice.use(desk.bid(5))


def go_on(net) -> None:
    """Use the apps of `begin` again. One event waits for the keeper, before and after."""
    net.mine()
    alice, bob = net.existing("alice"), net.existing("bob")
    desk, permits = net.app("DESK", apps.Desk), net.app("PERMITS", apps.Permits)
    same(alice.deploy(apps.Desk(), name="DESK", once="desk").contract, desk.contract)
    again = alice.use(desk.trade(Offer(Side.BUY, 400)), once="first")
    same((again.earlier, again.returned), (True, 20))

    before, keeper = bob.balance().sats, start_keeper(net)
    net.mine(2)
    same((bob.balance().sats - before, list(keeper.errors)), (1_000, []))
    keeper.stop()
    sold = desk.state.positions_of[alice].sold
    alice.use(desk.trade(Offer(Side.SELL, 100)))
    same(desk.state.positions_of[alice], Position(400, sold + 100))
    assert "bid more" in str(caught(Unsatisfied, bob.use, desk.bid(5)))

    nonce = permits.state.nonce
    offer = Offer(Side.SELL, 7 + nonce)
    bob.use(permits.submit(alice.sign(permits, Permit(offer, nonce))))
    same(permits.state.last, offer)
    repeated = permits.submit(alice.sign(permits, Permit(offer, nonce + 1)))
    assert "the same offer" in str(caught(Unsatisfied, bob.use, repeated))
    net.mine()


def begin_cheats(sim) -> None:
    alice = sim.wallet("alice")
    usd = alice.issue(1, "USD").token
    capped = alice.deploy(apps.Capped(asset=usd), name="CAPPED")
    sim.mint(usd, 999, alice)
    sim.set(capped, cap=500)
    alice.use(capped.deposit(400))


def go_on_with_cheats(sim) -> None:
    alice, capped = sim.existing("alice"), sim.app("CAPPED", apps.Capped)
    same(caught(grail.InvariantBroken, alice.use, capped.deposit(101)).invariant, "stays_below_the_cap")
    height = sim.height
    sim.travel(days=2)
    sim.mint("USD", 50, alice)
    same((sim.height - height, alice.balance().units("USD")), (288, 650))
