"""Reads what people type, paste and save. No module here needs a network.

An error says what to write instead. `number_formats` comes before `grail.display` in the layers,
and `amount_parser`, which knows the user's names for tokens, after `grail.wallet`.
"""
