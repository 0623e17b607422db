"""The bytes of a circuit, and the work of running it."""
