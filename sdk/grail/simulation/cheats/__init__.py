"""`sim.mint` and `sim.set`: changes that no transaction could make."""
