"""Max: the largest amount that a call accepts, as in `market.borrow(account, usd, "max")`.

- `request`: the word "max" among a call's arguments, and its number.
- `search`, `bisection`, `trials`: find the number by trial runs. They are pure, and simulations use
  them too.
- `on_chain`: the trial runs on a chain. `turns` lets other tasks run between them.
- `whole_balance`, `sweep`: "max" in a wallet's own calls, such as `transfer` and `pay`. These need
  no search. `earlier_amount` limits their repeats.
- `remainders`, `map_entries`: what those calls leave behind.
"""
