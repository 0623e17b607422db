"""Sends the steps of `sim.replay(net)` to a network."""
