"""Gathers the facts of a simulated call for the checks in `grail.client.guards`."""
