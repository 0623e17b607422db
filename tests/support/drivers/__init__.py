"""Ways to run the real thing: apps, circuits, the CLI, servers and released versions."""
