"""Any transaction of the chain, as users read it.

- `summaries` names a transaction's parties, and says what happened.
- `listing` lists the transactions of a wallet, a block or the mempool.
- `events` reads the events of its apps.
"""
