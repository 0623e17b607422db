"""Checks of a whole app class: its limits, its pitfalls, and that circuits and Python agree.

Start at `review`, which runs the checks of a class that compiles. `same_meaning` compares the
circuits with Python, and `pitfalls` warns of likely mistakes. docs/internals/compiler.md says which
check catches each kind of lost rule.
"""
