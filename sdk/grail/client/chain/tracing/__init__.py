"""`net.trace` on a chain: what the apps did in a transaction, a preview or a rejected call."""
