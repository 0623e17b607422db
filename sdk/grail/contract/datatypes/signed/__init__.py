"""Messages that a wallet signs off the chain, and that an action takes as an argument."""
