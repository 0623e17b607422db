"""Calls of several transactions, such as a large peg-out. Such a call is pending as a whole.

Each part is an ordinary payment of the outbox. A record lists the parts' transactions, so the paid
amount is read from the ledger, and stays right after a reorganisation.

To add such a call, send its parts inside `sending.open_parts`, and give it a row in
`client/chain/retrying.py`. Retry, Cancel, the pending list and all messages then know of it.
"""
