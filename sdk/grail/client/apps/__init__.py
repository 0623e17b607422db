"""Support for deployed apps: callees, children, own tokens, payees and signed messages."""
