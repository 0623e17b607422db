"""The calls for the apps that every network has, zkBTC and the pool, and for exchanges."""
