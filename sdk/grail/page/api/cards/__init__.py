"""Cards: what a paying form would do now, and the request that is held to that.

- `offers`: each paying route's own part of a card, such as a swap's quote and its minimum.
- `endpoints`: runs the route without sending, and adds the wallet's balance changes.
"""
