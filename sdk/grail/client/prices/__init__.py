"""A wallet as an app's oracle: it sets a standing price, and each call gets a fresh signature.

Start at `feed`, which sets, reads and signs the prices of one app on any kind of network.
"""
