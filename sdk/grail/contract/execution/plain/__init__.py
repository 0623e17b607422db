"""Runs an app's methods as plain Python (concrete execution), with their circuits' semantics.

`app.PlainApp` is the way in. Simulations, the audit and the traces of calls all use it.
"""
