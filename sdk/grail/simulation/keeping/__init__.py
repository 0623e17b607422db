"""A keeper in a simulation."""
