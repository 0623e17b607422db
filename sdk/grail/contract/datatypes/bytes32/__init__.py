"""`Bytes32` and `sha256`. A field element has under 254 bits, so 32 bytes take two."""
