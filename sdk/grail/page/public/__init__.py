"""The public web UI, in which visitors sign with their own Bitcoin wallets, or use play wallets.

A visitor proves that they have a key. They then get the ordinary views and routes, on a session
whose files have only their own wallet. So no route needs to check whose wallet it uses.

- `server`: starts it. `gate`: checks each request, and passes it to its visitor's site.
- `sign_in`, `bip322`: the proof of a key. `sign_in_routes`: how a wallet connects.
- `visitors`: who is connected.
- `session`, `store`: what a visitor shares with the author.
- `play_wallets`: keys that the server signs with. `waiting`: turns and timeouts.
- `routes`, `views`, `faucet`, `faucet_offer`: what a visitor may use. `limits`: how much of it.
- `room`: the join code and the limits of a server that is shared on the local network.
- `shared_link`: the port and the join code that a devnet keeps for the next start.
"""
