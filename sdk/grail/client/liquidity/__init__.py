"""Adds, lists and removes liquidity in every pool that declares `LiquidityActions`.

Every amount comes from a trial run of the pool's own actions. No formula of a pool is here. Start
at `quoting`, which turns a provider's words into a call.
"""
