"""The formats and rules that wallets, hosts and enclaves share.

docs/reference/protocol.md defines them.
"""
