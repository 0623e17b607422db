"""The orders of an order desk (docs/how-to/orders.md).

- `terms`: a new order, from the user's arguments
- `limits`: a market order's limit, and the warnings about a new order
- `views`: a placed order, its status, and the request to cancel it
- `reader`: what a desk does on any network
- `on_chain`: reads orders from the ledger
- `listing`: the orders at a desk and at the earlier ones, with their quotes
- `chosen_desks`: this machine's desks for an exchange
- `deploying`, `fill_size`: check that an exchange can have a desk
- `async_desk`: the desk for async code
"""
