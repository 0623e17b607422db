"""Cards: what a paying form would do now, and the request that is held to that.

- `offers`: each paying route's own part of a card, such as a swap's quote and its minimum.
- `dry_runs`: runs a route without sending.
- `consents`: what a card warns of, or asks its user to confirm.
- `endpoints`: completes an offer with the wallet's balance changes.
"""
