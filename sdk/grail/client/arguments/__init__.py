"""Reads the arguments of a wallet's calls, on chains and in simulations."""
