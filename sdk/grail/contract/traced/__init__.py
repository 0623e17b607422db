"""Runs an app's methods on the wires of a circuit, for the compiler."""
