"""The types of an app's parameters, fields and results, as objects.

A description states each type as a text, and `parsing` makes an object of it. The object reads and
shows its values for Python, the shell, the JSON API and files, on a chain and in a simulation.

Types form a tree. Code that looks inside a value uses these three members, and has no walk of its
own over records:

- `type_.children`: the direct subtypes by name. A leaf type, such as `U64` or an enum, has none.
- `type_.iter_leaves(stored, path)`: each `Leaf(path, type, number)` of a stored value.
- `type_.build(get_leaf, path)`: the inverse, which asks `get_leaf(path, type)` for each leaf.

For `Job(worker=bob, pay=None, span=(3, 4))`, the leaves below the path `job` are:

    job.worker    Owner   bob's number
    job.pay?      bool    0               whether the `U64 | None` is set
    job.pay       U64     None            absent, which is not 0
    job.span[0]   U64     3
    job.span[1]   U64     4

Except in a list, all values of a type have the same paths, so the leaves of two values can be
zipped. Classify a leaf by `leaf.type.kind`: only "number" is a quantity, and an enum is "text".
"""
