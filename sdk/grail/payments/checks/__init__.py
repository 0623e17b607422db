"""Checks of the network that come before a wallet reserves a coin."""
