"""The types of an app's parameters, fields and results, as objects.

A description states each type as a text, and `parsing` makes an object of it. The object reads and
shows its values for Python, the shell, the JSON API and files, on a chain and in a simulation.
"""
