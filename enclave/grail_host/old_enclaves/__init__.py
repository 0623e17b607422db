"""What a host does for an enclave of release 0.3, which a stored network runs until its upgrade.

The upgrade changes the roster, and such an enclave needs closing messages for that. Newer enclaves
need nothing of this folder.
"""
