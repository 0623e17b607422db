"""Quotes, prices and routes for every app that declares `Trades`."""
