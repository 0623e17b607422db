"""An app's metrics: the numbers that its author declares for displays.

Start at `source`, which displays ask, and which chains and simulations implement. `specs` reads a
class's declarations, and `runner` runs them on one of an app's `moments`.
"""
