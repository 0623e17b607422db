"""The certificate authorities of emulated hardware do not expire.

Releases 0.3.0 and 0.4.0 made them valid for a year, and did not keep the keys that could renew
them. A network's configuration pins its root for ever. So verifiers ignore the end of these
authorities. Nothing here applies to AWS's root (docs/decisions/0126).
"""

from typing import Final

ROOT_NAME: Final = "grail-devnet.nitro-enclaves"
"""The common name of every root of emulated hardware. The root's pinned hash covers its name."""

NO_CHECK_TIME: Final = 0x200000
"""OpenSSL's X509_V_FLAG_NO_CHECK_TIME, for TLS with the emulated key service."""
