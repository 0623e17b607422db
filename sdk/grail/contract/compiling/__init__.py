"""Parts of the compiler: the bytes of circuits, the limits on their size, and reloaded classes."""
