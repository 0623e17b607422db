"""The public web UI, in which visitors sign with their own Bitcoin wallets.

A visitor proves that they have a key. They then get the ordinary views and routes, on a session
whose files have only their own watch-only wallet. So no route needs to check whose wallet it uses.

- `server`: starts it. `gate`: checks each request, and passes it to its visitor's site.
- `sign_in`, `bip322`: the proof of a key. `visitors`: who is connected.
- `session`, `store`: what a visitor shares with the author.
- `routes`, `views`, `faucet`: what a visitor may use. `limits`: how much of it.
"""
