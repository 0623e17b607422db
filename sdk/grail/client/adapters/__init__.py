"""The adapters through which apps trade on an exchange, on any network."""
