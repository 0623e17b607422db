"""Max: the largest amount that a call accepts, as in `market.borrow(account, usd, "max")`.

- `request`: the word "max" among a call's arguments.
- `search`: finds the number by trial runs. It is pure, and simulations use it too.
- `on_chain`: the trial runs on a chain.
"""
