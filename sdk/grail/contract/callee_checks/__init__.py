"""Checks a new app against the deployed apps that it uses. Start at `deploy`."""
