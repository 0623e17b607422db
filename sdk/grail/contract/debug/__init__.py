"""Lets an app's author look into a call: `print`, explained refusals, debuggers and traces."""
