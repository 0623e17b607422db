"""The host: an operator's untrusted process beside its enclave, with an HTTP API."""

import grail as grail  # this import lets moved modules be imported by their old names
