"""Coins with many tokens, as strangers can send them and as 0.4.0 made them of a wallet's change."""

from __future__ import annotations

import grail


def issue_many(net, wallet, count):
    """Issue tokens of one unit each."""
    for number in range(count):
        wallet.issue(1)
        if number % 20 == 19:
            net.mine()
    net.mine()


def put_in_one_coin(net, wallet, to=None):
    """Move all tokens of a wallet into one confirmed coin, which belongs to `to` or to itself."""
    draft = grail.Draft(net.session.context())
    draft.spend(*(coin for coin in wallet.coins() if coin.charms))
    draft.keep_rest((to or wallet).script, 1_000)
    draft.fund(net.session.purse(wallet.script))
    net.portal.call(net.session.complete, "gift", draft.assemble(), wallet.inner.account)
    net.mine()
