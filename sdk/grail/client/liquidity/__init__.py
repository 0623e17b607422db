"""Adds, lists and removes liquidity in every pool that declares `LiquidityActions`.

Every amount comes from a trial run of the pool's own actions. No formula of a pool is here.

- `declarations`: finds a pool's declaration, also without its class.
- `terms`, `arguments`: a user's words, and the limits that a quote sets.
- `provider`, `runners`, `steps`: one wallet at one state of a pool, and its trial runs.
- `quoting`, `sizing`, `losses`: turn the words into a call, and measure what it would lose.
- `guards`, `limits`: reject a bad call, or one that is worse than its quote or its limits.
- `results`, `receipts`, `prices`: positions, quotes and receipts as users see them.
- `on_chain`, `calls`: a real network and its wallets. `grail.simulation.liquidity` is the other.
- `old_calls`: finds the payments that earlier releases have stored.
"""
