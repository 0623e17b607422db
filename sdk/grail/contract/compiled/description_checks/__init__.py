"""Checks of an app's description, which anybody may have written."""
