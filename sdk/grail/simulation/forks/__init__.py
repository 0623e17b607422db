"""`grail.simulate(fork=net)`: a simulation that starts with the state of a network.

Tokens, apps and owners keep their ids, so that hashes of them stay valid. The network's id is new,
so that the network rejects each price and message that is signed for the fork. Start at `loading`.
"""
