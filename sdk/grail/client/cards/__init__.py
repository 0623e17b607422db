"""The cards that notebooks show for apps, wallets and networks.

- `app_card`, `wallet_card` and `network_card` lay them out, for chains and simulations alike.
- `chain_reading` gives a display a second to read the chain, and `chain_app` reads an app from it.
"""
