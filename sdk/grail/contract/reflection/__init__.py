"""What the compiler asks of Python itself: a function's source and code, debuggers, reloads."""
