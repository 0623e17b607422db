"""Metrics and standing prices in an app's view.

`reading` gets the values, `cards` and `charts` render them, and `prices` has the oracle's card.
"""
