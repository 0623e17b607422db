"""Formulas over integers, and the queries to z3. Nothing here knows of apps."""
