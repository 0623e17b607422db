"""Functions that mean the same in a circuit and in plain Python: `sha256`, `len`, `fixed_exp`."""
