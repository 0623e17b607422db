"""`Bytes32` and `sha256`. A field element has under 254 bits, so 32 bytes take two."""

from grail.runtime.old_names import old_names

old_names(__name__)
