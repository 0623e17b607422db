"""The code that talks to a chain, through a `Session`.

The modules here send a wallet's calls and read deployed apps. A folder is the chain's side of the
folder of the same name in `grail.client`. A rule that a simulation needs too does not belong here.
"""
