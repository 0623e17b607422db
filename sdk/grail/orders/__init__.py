"""`grail.OrderDesk`: market and limit orders, on a chain and in a simulation."""
