"""Lets an app's author inspect a call: `print`, explained rejections, debuggers and traces."""
