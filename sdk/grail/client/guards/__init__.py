"""Rejects a call that would harm its sender, or warns of it, on chains and in simulations."""
