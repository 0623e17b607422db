"""The orders of an order desk (docs/how-to/orders.md).

- `terms`: a new order, from the user's arguments
- `views`: a placed order, its status, and the request to cancel it
- `reader`: what a desk does on any network
- `on_chain`: reads orders from the ledger
- `deploying`: checks that an exchange can have a desk
- `async_desk`: the desk for async code, and this machine's choice of a desk for each exchange
"""
