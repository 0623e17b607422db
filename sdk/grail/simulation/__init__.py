"""`grail.simulate()`: a network without chain, operators or circuits, whose apps run as Python."""
