"""Runs both sides of a branch in one circuit.

Start at `rewrite`, which turns a function's control flow into calls of `hooks`. Then `flow`
runs each side under a guard, and joins the sides again. docs/reference/limits.md states the rule,
under "Branches".
"""
