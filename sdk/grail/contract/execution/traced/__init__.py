"""Runs an app's methods on the wires of a circuit, for the compiler.

Start at `call`: a method gets its `TracedCall` as `tx`. A finished run becomes an action of a
`ZkApp` (`path_actions`), and data for the app's description (`path_data`).
"""
