"""Reads a simulation for its user: views, histories, markets, metrics and cards."""
