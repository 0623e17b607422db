"""Sends the proving keys of a deployed app, lists them, and verifies them."""
