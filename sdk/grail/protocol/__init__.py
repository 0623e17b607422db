"""The formats and rules that wallets, hosts and enclaves share.

docs/internals/protocol.md defines them.
"""
