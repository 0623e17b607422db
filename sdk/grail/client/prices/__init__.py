"""A wallet as an app's oracle: it sets a standing price, and each call gets a fresh signature.

- `declarations`: which parameters take which price, from `PriceOf`.
- `records`: standing prices, their changes, and the file that stores them.
- `signing`: the oracle's key, which derives from the wallet's.
- `feed`: sets, reads and signs the prices of one app, on chains and in simulations.
- `on_chain`: a feed's backend on a chain. `wallet_calls`: `wallet.set_price`.
- `trades`: the signed prices that an exchange's quotes and swaps take.
- `sharing`: the signed prices that students and visitors get.
"""
