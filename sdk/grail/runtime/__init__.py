"""Small parts that every layer uses: caches, copies of objects, and the origin of code."""
