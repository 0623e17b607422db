"""What a user does with the apps of apps.py. The other scripts of this folder share these steps."""

import apps
from apps import Loan, Option, Phase, Right, Terms, Tier
from grail.errors import Unsatisfied


def same(got, expected) -> None:
    assert got == expected, f"got {got!r}, expected {expected!r}"


def refused(words: str, wallet, call) -> None:
    try:
        wallet.use(call)
    except Unsatisfied as refusal:
        assert words in str(refusal), refusal
    else:
        raise AssertionError(f"not refused: {words}")


def start_keeper(net):
    """Erin pays Bob ten times each amount that is borrowed."""
    erin = net.existing("erin")
    keeper = erin.keep()

    @keeper.on_event(net.app("CREDIT", apps.Credit), "Borrowed", confirmations=1)
    def reward(event, once):
        erin.pay(10 * event.amount, net.existing("bob"), once=once)

    return keeper


def begin(net) -> None:
    """Deploy the apps, and use each. The keeper pays for one event, and stops before a second."""
    alice, bob, _ = (net.wallet(name) for name in ("alice", "bob", "erin"))
    credit = alice.deploy(apps.Credit(terms=Terms(5, Tier.GOLD)), name="CREDIT", once="credit")
    sale = alice.deploy(apps.Sale(admin=alice, rights=Right.BID | Right.CLOSE), name="SALE")
    shelf = alice.deploy(apps.Shelf(), name="SHELF")
    net.mine()
    before, keeper = bob.balance().sats, start_keeper(net)
    same(alice.use(credit.borrow(1, 300), once="first").returned, Loan(debt=300))
    net.mine(2)
    same((bob.balance().sats - before, list(keeper.errors)), (3_000, []))
    keeper.stop()
    alice.use(credit.borrow(2, 100))
    assert alice.use(sale.buy(Tier.GOLD)).returned is Phase.CLOSED
    same(alice.use(shelf.put(Terms(4, Tier.GOLD), Option.INSURED), once="terms").returned, 5)


def go_on(net) -> None:
    """Use the apps of `begin` again. One event waits for the keeper, before and after."""
    net.mine()
    alice, bob = net.existing("alice"), net.existing("bob")
    credit, sale, shelf = net.app("CREDIT", apps.Credit), net.app("SALE", apps.Sale), net.app("SHELF", apps.Shelf)
    same(alice.deploy(apps.Credit(terms=Terms(5, Tier.GOLD)), name="CREDIT", once="credit").contract, credit.contract)
    again = alice.use(credit.borrow(1, 300), once="first")
    same((again.earlier, again.returned.debt, credit.state.loans[1][alice]), (True, 300, Loan(debt=300)))
    refused("above your limit", alice, credit.borrow(1, 701))

    before, keeper = bob.balance().sats, start_keeper(net)
    net.mine(2)
    same((bob.balance().sats - before, list(keeper.errors)), (1_000, []))
    keeper.stop()
    mark = credit.history(0)
    alice.use(credit.borrow(2, 100))
    net.mine_to(net.height + 1)
    same([(event.amount, event.terms.rate) for call in credit.history(since=mark) for event in call.events], [(100, 5)])

    assert alice.use(shelf.put(Terms(4, Tier.GOLD), Option.INSURED), once="terms").earlier
    state = shelf.state
    same((state.terms[1], list(state.phases), list(state.limits)), (Terms(5, Tier.GOLD), [Phase.CLOSED, Phase.OPEN], [4]))
    same((state.options, state.caps[Tier.GOLD], len(state.caps)), (Option.INSURED, None, 1))

    [ticket] = sale.positions
    same((ticket.bid.sats, ticket.tier, sale.state.buyer, bool(sale.is_sold)), (5_030, Tier.GOLD, alice, True))
    refused("not for sale", alice, sale.buy("BASIC"))
    refused("only the admin may", bob, sale.reopen(ticket))
    alice.use(sale.reopen(ticket))
    net.mine()
    same((sale.state.phase, sale.state.buyer), (Phase.OPEN, None))
    alice.use(sale.buy("GOLD"))
    net.mine()
