"""Reads the pools of a chain for their liquidity providers, and sends their calls."""
