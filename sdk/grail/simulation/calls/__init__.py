"""A simulated wallet's calls for pools, orders, zkBTC, `together` and watch-only wallets."""
