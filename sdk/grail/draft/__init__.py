"""Builds transactions with tokens or apps: drafts, checks and proves them, and makes the PSBT."""
