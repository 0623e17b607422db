"""Max: the largest amount that a call accepts, as in `market.borrow(account, usd, "max")`.

Start at `search`, which finds the number by trial runs on any kind of network.
"""
