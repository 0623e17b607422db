"""`grail.compare()`: plays one market on several exchanges in a simulation, and measures them."""
