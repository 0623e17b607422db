"""Blockstream's Esplora HTTP API for a test network, so that ordinary Bitcoin wallets can sync.

- `server`: starts it, and checks who calls. `routes`: what each path answers.
- `submissions`: reads the transactions that clients post.
- `index`: transactions by txid, by outpoint and by script. `follower`: keeps it equal to the node.
- `formats`, `scripts`: Esplora's JSON.
"""
