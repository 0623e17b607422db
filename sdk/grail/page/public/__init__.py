"""The public web UI, in which visitors sign with their own Bitcoin wallets, or use play wallets.

A visitor proves that they have a key. They then get the ordinary views and routes, on a session
whose files have only their own wallet. So no route needs to check whose wallet it uses.

Start at `gate`, which checks each request, and passes it to its visitor's site.
"""
