"""Introspection for the compiler: functions' source and bytecode, notebooks' cells and reloads."""
