"""More than one own token: `option: Token = grail.OwnToken()`.

A contract has one token. So each further token belongs to a small app, its *minter*, which obeys
only its owner. A deploy makes the minters first, with the future address of the app as their
owner. That owner never changes, so nobody else can ever mint, not even the deployer.

A method changes only a field of its pool, such as `option_supply`. When it has ended, the call
makes the minter follow that field. So a method may mint and burn as often as it likes.
"""
