"""Parts of the compiler: the bytes of circuits, and the limits on their size."""
