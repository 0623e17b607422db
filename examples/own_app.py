"""An app that you write yourself: a dispenser that gives anybody a few units at a time.

Runs on a network in this process: `python examples/own_app.py`. See docs/how-to/circuits.md.
"""

from __future__ import annotations

import grail
from grail.apps.token.transactions import fresh_input
from grail.contract.circuits.compiler import CompiledApp
from grail.contract.circuits.zkapp import Kind, Transaction, ZkApp, action
from grail.draft.assembled import Act
from grail.draft.draft import CARRIER, Draft
from grail.payments.receipt import Receipt
from grail.protocol.charms.app import App, Contract, identity_of
from grail.wallet.coins import select_units

BOX = Kind(0, (("token", "id"), ("each", "u64")))
TOKEN = BOX.token("token")


class Dispenser(ZkApp):
    """The state says which token, and how many units a step may take."""

    @action(0, gives={BOX: 1}, changes="n", tokens=(TOKEN,), fresh=True)
    def fill(self, tx: Transaction) -> None:
        """Put units under the operators' guard."""
        box = tx.port_out(BOX)
        tx.fresh.assert_true()
        box.sats.assert_at_least(330)
        box.id("token").assert_nonzero("a dispenser of nothing")
        box.uint("each").assert_at_least(1, "a dispenser that gives nothing")
        box.units(TOKEN).assert_at_least(box.uint("each"), "fewer units than one step takes")
        box.units().assert_equal(0)

    @action(1, takes={BOX: 1}, gives={BOX: 1}, tokens=(TOKEN,))
    def take(self, tx: Transaction) -> None:
        """Take some: at most `each`, and nothing else changes."""
        old, new = tx.port_in(BOX), tx.port_out(BOX)
        taken = old.units(TOKEN) - new.units(TOKEN)
        taken.assert_at_most(old.uint("each"), "more than one step may take")
        new.uint("each").assert_equal(old.uint("each"))
        new.id("token").assert_equal(old.id("token"))
        new.sats.assert_equal(old.sats)
        for box in (old, new):
            box.units().assert_equal(0)


class Careless(ZkApp):
    """The same, by an author who forgets what is left behind."""

    @action(0, takes={BOX: 1}, gives={BOX: 1}, tokens=(TOKEN,))
    def take(self, tx: Transaction) -> None:
        """Take some; but what does the new state say?"""
        old, new = tx.port_in(BOX), tx.port_out(BOX)
        (old.units(TOKEN) - new.units(TOKEN)).assert_at_most(old.uint("each"))
        new.sats.assert_equal(old.sats)


def publish(net: grail.Connection, wallet: grail.Wallet, draft: Draft) -> Receipt:
    """Pay the fee, make the proof, have operators sign where they must, and send it."""
    draft.fund(net.session.purse(wallet.script))
    built, owner = draft.assemble(), wallet.inner.account
    receipt = net.portal.call(net.session.complete, "dispenser", built, owner)
    net.mine()
    return receipt


def fill(
    net: grail.Connection, wallet: grail.Wallet, app: CompiledApp, token: App, units: int
) -> Contract:
    """A new dispenser of a token that gives five units at a time."""
    coins = net.session.usable(wallet.script)
    first = fresh_input(coins)  # its outpoint becomes the dispenser's id, so there is only one
    box = Contract(identity_of(first.outpoint), app.vk)
    state = [BOX.number, token.fe.to_bytes(32, "big"), 5]
    draft = Draft(net.session.context())
    draft.spend(first, *select_units(coins, token, units))
    draft.pay_guard(box, CARRIER, {box.nft: state, token: units})
    draft.keep_rest(wallet.script, CARRIER)
    draft.act(Act(box, app, "fill"))
    publish(net, wallet, draft)
    return box


def take(
    net: grail.Connection, wallet: grail.Wallet, app: CompiledApp, box: Contract, units: int
) -> Receipt:
    """Take units out of a dispenser."""
    [coin] = net.session.ledger.holders(box.nft)
    [(token, held)] = [(a, data) for a, data in coin.charms.items() if a != box.nft]
    draft = Draft(net.session.context())
    draft.spend_guarded(box, coin)
    draft.pay_guard(box, coin.sats, {**coin.charms, token: held - units})
    draft.keep_rest(wallet.script, CARRIER)
    draft.act(Act(box, app, "take"))
    return publish(net, wallet, draft)


def main() -> None:
    """Tell the story."""
    app = grail.compile_app(Dispenser)
    print(app.report())

    with grail.local() as net:
        net.learn(app.bundle)
        alice, bob = net.wallet("alice"), net.wallet("bob")
        token = alice.issue(1_000, "TOK").token
        net.mine()
        box = fill(net, alice, app, token, 100)
        print(take(net, bob, app, box, 5))
        print(bob.balance())
        try:
            take(net, bob, app, box, 6)
        except grail.GrailError as error:
            print("cannot be proven:", error)

    try:
        grail.compile_app(Careless)
    except grail.GrailError as error:
        print("does not compile:", error)


if __name__ == "__main__":
    main()
