"""`grail.Exchange`, on which apps trade, and the adapters of exchanges that do not offer it."""
