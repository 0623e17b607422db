"""Introspection for the compiler: functions' source and bytecode, debuggers and reloads."""
