"""Runs a wallet's handlers after each block: `wallet.keep()` and `grail keep`."""
