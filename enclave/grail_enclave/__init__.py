"""An operator's enclave: the code that attestation measures.

docs/reference/glossary.md explains the terms of the protocol.
"""

import grail as grail  # this import lets moved modules be imported by their old names
