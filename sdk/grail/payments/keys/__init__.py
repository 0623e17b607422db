"""The keys of apps in a wallet: whether the network accepts them, and their files."""
