"""Reads the maps, sets and lists that a deployer gives. No module here needs a network."""
