"""Well-known apps as a Python developer first writes them, each with a `story`. None is audited."""

SLOW_TO_COMPILE = ["comet", "dutch_orders", "perpetual", "yearn"]
