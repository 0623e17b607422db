"""Runs an app's methods as plain Python, with the meaning that their circuits have.

`app.PlainApp` is the way in. Simulations, the audit and the traces of calls all use it.
"""
