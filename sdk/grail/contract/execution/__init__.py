"""Runs one method: on a circuit's wires, with merged branches, or as plain Python.

Start at `branches`, which runs a method once for each execution path (`traced`), or with both sides
of its branches in one circuit (`merging`). Simulations and audits use `plain`.
"""
