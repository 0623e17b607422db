"""Warns where an app computes something else than the same code would on Python's integers.

`source_paths` turns a method's source into lists of `operations`, and `finder` applies the rules.
They read source instead of traces, because a simulated deploy traces neither a large class nor one
that uses other apps. So every kind of deploy gives the same warnings, and no id can depend on them.
"""
