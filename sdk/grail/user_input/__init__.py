"""Reads what people type, paste and save. No module here needs a network.

An error says what to write instead.
"""
