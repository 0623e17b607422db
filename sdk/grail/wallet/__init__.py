"""A user's keys, coins and tokens, and the choice of coins for a payment."""
